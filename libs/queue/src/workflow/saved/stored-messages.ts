// orchd reads facts from these error messages after they have been stored, so their wording is a format and must not change (FORMAT.md).

const EXPIRED = /^expired: it had not started \d+ ms after it was due \(expireAfterMs\)$/;
const FAILED_STEP = /^step '(.*?)' failed after \d+ attempts?/;
const REPLAY_NOTE = /\nThe .* was only replayed, because the job has already acted on it\.[^]*/;

/** An expiry has no error code of its own, so it is recognized by this message. */
export function expiredMessage(waitedMs: number): string {
  return `expired: it had not started ${waitedMs} ms after it was due (expireAfterMs)`;
}

/**
 * Browsers cannot import the queue, so libs/api has two more readers for the dashboard and the CLI: `dashboard/components/format.ts` and
 * `src/display/timeline-wording.ts`.
 */
export function isExpiredMessage(message: string): boolean {
  return EXPIRED.test(message);
}

export function failedStepMessage(step: string, attempts: number): string {
  return `step '${step}' failed after ${attempts} attempt${attempts === 1 ? '' : 's'}`;
}

export function failedStepIn(message: string): string | undefined {
  return FAILED_STEP.exec(message)?.[1];
}

/** The settler appends this note to the last error of a job, followed by the repairs. */
export function replayedMessage(failure: string): string {
  return `The ${failure} was only replayed, because the job has already acted on it.`;
}

export function withoutReplayNote(message: string): string {
  return message.replace(REPLAY_NOTE, '');
}

export function abortedMessage(reason: string): string {
  return `the delivery was aborted: ${reason}`;
}

/** The text can be anywhere in the message, because handlers and libraries wrap the reason of a signal in their own errors. */
export function mentionsCancellation(message: string): boolean {
  return message.includes(abortedMessage('cancelled'));
}
