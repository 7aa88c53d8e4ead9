import { hasCode, type QuietOption, type ScheduleChange, type StorageAdapter } from '@orchd/storage/core';
import type { CallName } from '@orchd/storage/internal';
import { setImmediate } from 'node:timers/promises';
import { isJob, type AuditTrail } from '../access/audit-trail.js';

interface Batch {
  readonly calls: unknown[];
  readonly recorded: Promise<void>;
}

/** Records the operator calls of one connection. Equal actions that finish together are recorded together, because a bulk action is many calls. */
export class StreamAudit {
  readonly #batches = new Map<string, Batch>();
  /** A batch collects calls until the previous one has been recorded. */
  #lastRecorded: Promise<void> = Promise.resolve();
  #running = 0;

  constructor(
    private readonly trail: AuditTrail,
    private readonly who: string,
    private readonly storage: StorageAdapter,
  ) {}

  /** Runs a call, and records it before it returns if it may have changed something. */
  async run(name: CallName, args: readonly unknown[], run: () => Promise<unknown>): Promise<unknown> {
    // These calls do not return their job. The concurrent calls of a bulk action share an entry without a job, so they need no lookup.
    const needsLookup = (name === 'deleteJob' || (args[1] as Partial<QuietOption> | undefined)?.quiet === true) && this.#running === 0;
    this.#running++;
    try {
      // The call must not wait for the lookup, or the client's later calls would overtake it.
      const [found, result] = await Promise.all([needsLookup ? this.storage.get(args[0] as string).catch(() => null) : null, run()]);
      if (result !== false && result !== 0) await this.#record(name, args, found ?? result);
      return result;
    } catch (error) {
      if (hasCode(error, 'outcome_unknown')) await this.#record(name, args, null, error.code);
      throw error;
    } finally {
      this.#running--;
    }
  }

  #record(name: CallName, args: readonly unknown[], subject: unknown, error?: string): Promise<void> {
    const key = `${name} ${error}`;
    let batch = this.#batches.get(key);
    if (batch === undefined) {
      const calls: unknown[] = [];
      const recorded = Promise.all([this.#lastRecorded, setImmediate()]).then(() => {
        this.#batches.delete(key);
        const count = error === undefined ? calls.length : null;
        return this.trail.record({
          who: this.who,
          action: name,
          call: `storage.${name}`,
          input: { calls },
          job: calls.length === 1 && isJob(subject) ? subject : undefined,
          count,
          ...(error && { error }),
        });
      });
      this.#lastRecorded = recorded;
      this.#batches.set(key, (batch = { calls, recorded }));
    }
    batch.calls.push(describe(name, args));
    return batch.recorded;
  }
}

/** The text of a schedule contains a payload, so it is left out. */
function describe(name: CallName, args: readonly unknown[]): unknown {
  if (args.length === 2 && name === 'cancel') return [args[0], { ...(args[1] as object), quiet: undefined }];
  if (name !== 'changeSchedule') return args.length === 1 || name === 'redrive' || name === 'promote' ? args[0] : args;
  const change = args[0] as ScheduleChange;
  return { name: change.name, deleted: change.next === null };
}
