import type { JobOptions } from './job-entry.js';

/** Indexed by priority. */
type LastOptions = (JobOptions | undefined)[];

const MAX_TYPES = 1000;

/**
 * Caches the latest options of each queue, type and priority, so that the next job with equal options can share them. A lookup by a single
 * string key would make large enqueues and replays a fifth slower.
 */
export class KnownOptions {
  readonly #queues = new Map<string, Map<string, LastOptions>>();
  #types = 0;

  of({ queue, type, priority, maxAttempts, maxRequeues, timeoutMs, backoff }: JobOptions): JobOptions {
    const known = this.#queues.get(queue)?.get(type) ?? this.#remember(queue, type);
    const last = known[priority];
    if (
      last?.maxAttempts === maxAttempts &&
      last.maxRequeues === maxRequeues &&
      last.timeoutMs === timeoutMs &&
      last.backoff.baseMs === backoff.baseMs &&
      last.backoff.capMs === backoff.capMs
    ) {
      return last;
    }
    return (known[priority] = { queue, type, priority, maxAttempts, maxRequeues, timeoutMs, backoff });
  }

  #remember(queue: string, type: string): LastOptions {
    if (this.#types++ === MAX_TYPES) {
      this.#queues.clear();
      this.#types = 1;
    }
    const options: LastOptions = new Array<JobOptions | undefined>(10);
    const types = this.#queues.get(queue) ?? new Map<string, LastOptions>();
    this.#queues.set(queue, types.set(type, options));
    return options;
  }
}
