import type { HandlerOptions } from '../handler/handler.js';
import type { JobDefaults, JobRequest } from '../job/job-request.js';
import type { Warnings } from '../mistakes/warnings.js';

/** Warns about the parts of a valid request that probably do not do what its author expects. */
export function warnOfRequest(warnings: Warnings, request: JobRequest, options: HandlerOptions): void {
  if (request.backoff && options.backoff?.delayMs !== undefined) {
    warnings.warn(`the backoff of a '${request.type}' job has no effect, because its handler sets backoff.delayMs`);
  }
  if (request.debounce !== undefined && request.group !== undefined) {
    warnings.warn(
      `debounced '${request.type}' jobs have their own group, so two jobs with one key can overlap, unless that group has a limit of 1 and ` +
        'the handler does not wait for children',
    );
  }
}

/** Warns about the parts of a handler's backoff that have no effect. */
export function warnOfBackoff(warnings: Warnings, type: string, { backoff }: HandlerOptions, defaults: JobDefaults): void {
  const capMs = backoff?.capMs ?? defaults.backoff.capMs;
  if (backoff?.baseMs !== undefined && backoff.baseMs > capMs) {
    warnings.warn(`backoff.baseMs of '${type}' (${backoff.baseMs}) has no effect, because the cap is ${capMs}: raise backoff.capMs`);
  }
}
