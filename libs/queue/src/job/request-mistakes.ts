import { rejectTimestamp } from '../mistakes/timestamps.js';
import { checkMembers } from './composition.js';
import type { JobRequest } from './job-request.js';

/** Throws `invalid_argument` for the options of a new request that the storage would accept, but that cannot mean what they say. */
export function rejectMistakes({ delayMs, timeoutMs, backoff, debounce, unique, childrenTimeoutMs }: Partial<JobRequest>): void {
  if (backoff != null) checkMembers('backoff', backoff, ['baseMs', 'capMs']);
  rejectTimestamp('delayMs', delayMs, 'To run the job at that time, use runAt');
  rejectTimestamp('timeoutMs', timeoutMs);
  rejectTimestamp('backoff.baseMs', backoff?.baseMs);
  rejectTimestamp('backoff.capMs', backoff?.capMs);
  rejectTimestamp('debounce.ms', debounce?.ms);
  rejectTimestamp('debounce.maxMs', debounce?.maxMs);
  rejectTimestamp('unique.replace.maxDelayMs', unique?.replace?.maxDelayMs);
  rejectTimestamp('childrenTimeoutMs', childrenTimeoutMs);
}
