import { keptLogLines } from '../contract/checks/arguments.js';
import { EMPTIED_PAYLOAD, fitsSavedValue, LIMITS, type JobState, type RecordedError } from '../contract/index.js';
import { ownString } from '../runtime/own-string.js';
import type { JobEntry } from './job-entry.js';
import type { CancelEvent, ClaimEvent, Now, ProgressEvent, SettleEvent } from './job-event.js';

const EARLIER_MESSAGE = 300;

/* These functions apply each event to the fields of a job. `StateIndex` maintains the job's state and position. */

export function applyStart(entry: JobEntry, epoch: number, { at, holder, owner }: ClaimEvent): void {
  const detail = entry.ensureDetail();
  entry.epoch = epoch;
  detail.starts++;
  detail.startedAt = at;
  detail.progress = null;
  detail.holder = holder ?? null;
  detail.owner = owner ?? null;
  detail.mark = null;
}

/** A delivery that ends as `cancelled` counts only as a start (R2). One that gives way to a clean-up uses no attempt (R41). */
export function applySettle(entry: JobEntry, event: SettleEvent): void {
  const detail = entry.ensureDetail();
  detail.mark = event.digest === null ? null : { epoch: event.epoch, verb: event.verb, digest: event.digest };
  detail.holder = detail.owner = null;
  entry.epoch = event.nextEpoch;
  const cleanUp = entry.keys?.cleanUp;
  if (event.to !== 'cancelled') {
    if (event.verb === 'requeue') detail.requeues++;
    else if (event.verb === 'release' || cleanUp === 'requested') detail.releases++;
    else if (event.verb === 'nack') detail.attempts++;
  }
  if (cleanUp === 'requested') entry.keys!.cleanUp = 'started';
  else if (cleanUp === 'started' && event.to === 'cancelled') entry.keys!.cleanUp = 'done';
  if (event.error !== null && detail.error !== null) detail.earlierErrors = withEarlier(detail.earlierErrors ?? [], detail.error);
  if (event.error !== null) detail.error = { ...event.error, at: event.at };
  detail.result = event.result;
  if (isFinal(event.to)) applyFinish(entry, event);
  if (event.to === 'delayed') {
    entry.runAt = event.at + event.delayMs;
    entry.setTimer(event.mono + event.delayMs, event.delayMs, false, event.forChildren, event.awaitedSignal);
  }
}

export function applyCancel(entry: JobEntry, event: CancelEvent): void {
  const detail = entry.ensureDetail();
  detail.mark = null;
  if (entry.keys?.cleanUp !== undefined) entry.keys.cleanUp = 'skipped';
  // The job has been made due, so a retry must not wait for its old run time (R28).
  if (entry.state === 'ready' || entry.waitsFor === 'group') entry.runAt = Math.min(entry.runAt, event.at);
  if (entry.state === 'active') detail.cancelRequested = true;
  else applyFinish(entry, event);
}

export function applyCleanUpRequest(entry: JobEntry): void {
  Object.assign(entry.ensureDetail(), { mark: null, cancelRequested: true });
  entry.keys ??= { dedupeKey: null, fingerprint: null };
  entry.keys.cleanUp = entry.state === 'active' ? 'requested' : 'started';
}

/** Checks whether the job has been cancelled, and still has to clean up (R41). */
export function owesCleanUp({ keys }: JobEntry): boolean {
  return keys?.cleanUp === 'requested' || keys?.cleanUp === 'started';
}

export function applyRedrive(entry: JobEntry): void {
  const detail = entry.ensureDetail();
  detail.starts = detail.attempts = detail.requeues = detail.releases = 0;
  detail.mark = null;
  detail.finishedAt = null;
  detail.cancelRequested = owesCleanUp(entry);
}

/** A result that is too large for a child's outcome stays, because the parent reads it from the child (R27). */
export function applyEmptying(entry: JobEntry): void {
  const detail = entry.ensureDetail();
  entry.payload = EMPTIED_PAYLOAD;
  entry.keys!.emptied = true;
  if (entry.keys!.parentLink === undefined || fitsSavedValue(entry.result ?? '')) detail.result = null;
  detail.progress = null;
  detail.log = [];
}

/** Checks whether the job has reached the state in which its options remove it, and has not been emptied yet (R27). */
export function awaitsRemoval({ state, keys }: JobEntry): boolean {
  if (keys === null || keys.emptied || keys.cleanUp !== undefined) return false;
  return state === 'done' ? keys.removeOnDone === true : state === 'dead' && keys.removeOnDead === true;
}

export function applyProgress(entry: JobEntry, event: ProgressEvent): void {
  const detail = entry.ensureDetail();
  detail.progress = event.progress;
  detail.log = event.log;
}

/**
 * Sets the due time after a replay (R9). A timestamp is unchanged. The rest of a delay is never longer than the whole delay, however the
 * wall clock has moved. Overdue jobs remain overdue by the same amount, which preserves their order.
 */
export function restartDelay(entry: JobEntry, now: Now): void {
  const timer = entry.timer!;
  timer.dueAt = timer.isInstant ? entry.runAt : now.mono + Math.min(entry.runAt - now.wall, timer.delayMs);
}

export function waiting(delayMs: number): JobState {
  return delayMs > 0 ? 'delayed' : 'ready';
}

export function isFinal(state: JobState): boolean {
  return state === 'done' || state === 'dead' || state === 'cancelled';
}

/** Checks whether the job's timer is the timeout of a wait for its children or for a signal. */
export function isWaiting({ waitsFor }: JobEntry): boolean {
  return waitsFor === 'children' || waitsFor === 'signal';
}

export function isPrunable({ state }: JobEntry): boolean {
  return state === 'done' || state === 'cancelled';
}

function applyFinish(entry: JobEntry, moment: { at: number; mono: number }): void {
  const detail = entry.ensureDetail();
  detail.finishedAt = moment.at;
  detail.finishedMono = moment.mono;
}

/** Returns the latest log lines, each truncated to the limit. */
export function mergeLog(kept: readonly string[], added: readonly string[]): readonly string[] {
  return added.length === 0 ? kept : [...kept, ...keptLogLines(added).map(ownString)].slice(-LIMITS.logLines);
}

/** Earlier errors keep only the start of their message. */
function withEarlier(errors: readonly RecordedError[], last: RecordedError): readonly RecordedError[] {
  return [...errors, { ...last, message: ownString(last.message.slice(0, EARLIER_MESSAGE).toWellFormed()) }].slice(-LIMITS.earlierErrors);
}
