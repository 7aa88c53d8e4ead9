import { jobIsRunning, LIMITS } from '../contract/index.js';
import { assertInStates } from '../shared-rules/expected-states.js';
import { NO_RETRY_SIGNAL } from '../contract/signals.js';
import type {
  GroupOverride,
  JobRecord,
  JobState,
  JobUpdate,
  MovedGroupHold,
  NewSignal,
  PrunePolicy,
  ScheduleChange,
  StorageEvent,
} from '../contract/index.js';
import type { JobEvent, JobTable, Now } from '../job-table/index.js';
import type { Journal, WriteReceipt } from './journal.js';

export interface OperatorOptions {
  readonly table: JobTable;
  readonly journal: Journal;
  readonly now: () => Now;
  /** Runs the table's reconciler and appends its events. Returns the receipt of the last one. */
  readonly reconcile: () => WriteReceipt | null;
  /** Throws `storage_full` if the jobs cannot grow by this many bytes. */
  readonly makeRoom: (bytes: number) => void;
  /** Resolves with the result once everything appended so far is durable. */
  readonly whenDurable: <T>(result: T) => Promise<T>;
  /** Makes waiting claims check for jobs again. */
  readonly wake: () => void;
  readonly emit: (event: StorageEvent) => void;
}

/** Carries out the changes that need no lease, such as cancelling a job or pausing a queue. */
export class Operator {
  constructor(private readonly options: OperatorOptions) {}

  async cancel(id: string, force?: boolean, dead?: boolean, states?: readonly JobState[]): Promise<JobRecord> {
    const { table, journal, now, whenDurable, emit } = this.options;
    journal.assertAccepts('settle');
    assertInStates(table.jobs.get(id), states);
    if (dead && table.jobs.get(id)?.state === 'dead') return this.#cancelDead(id, force);
    const event = table.cancel(id, now(), force);
    const record = table.jobs.get(id)!.toRecord();
    if (event === null) return whenDurable(record);
    if (record.cleanUp === 'started') {
      const receipt = journal.atomically(() => {
        const requested = journal.append(event);
        return this.#promote(id) ?? requested;
      });
      return this.#changed(id, receipt);
    }
    const durable = this.#append(event).durable();
    emit(record.state === 'active' ? { type: 'cancel_requested', lease: { id, epoch: record.epoch } } : { type: 'ended', id });
    await durable;
    return record;
  }

  async promote(id: string): Promise<JobRecord> {
    const { table, journal, whenDurable } = this.options;
    journal.assertAccepts('settle');
    const receipt = this.#promote(id);
    return receipt === null ? whenDurable(table.jobs.get(id)!.toRecord()) : this.#changed(id, receipt);
  }

  async redrive(id: string, states?: readonly JobState[]): Promise<JobRecord> {
    const { table, journal, now } = this.options;
    journal.assertAccepts('enqueue');
    assertInStates(table.jobs.get(id), states);
    const receipt = journal.atomically(() => {
      const retried = this.#append(table.redrive(id, now()));
      const mark = table.markRetry(id, now());
      return mark === null ? retried : journal.append(mark);
    });
    return this.#changed(id, receipt);
  }

  async update(id: string, update: JobUpdate): Promise<JobRecord> {
    const { table, journal, now, makeRoom } = this.options;
    journal.assertAccepts('enqueue');
    const growth = (update.payload?.length ?? 0) - (table.jobs.get(id)?.payload.length ?? Infinity);
    if (growth > 0) makeRoom(growth);
    return this.#changed(id, this.#append(table.update(id, update, now())));
  }

  async forget(id: string): Promise<JobRecord> {
    const { table, journal, emit } = this.options;
    journal.assertAccepts('settle');
    const record = table.jobs.get(id)?.toRecord();
    const durable = journal.append(table.forget(id)).durable();
    emit({ type: 'ended', id });
    await durable;
    return record!;
  }

  async delete(id: string, states: readonly JobState[]): Promise<boolean> {
    const { table, journal, now, whenDurable, emit } = this.options;
    journal.assertAccepts('settle');
    const entry = table.jobs.get(id);
    if (entry === undefined || !states.includes(entry.state)) return whenDurable(false);
    if (entry.state === 'active') throw jobIsRunning(id);
    const receipt = journal.atomically(() => {
      if (entry.state === 'ready' || entry.state === 'delayed') this.#append(table.cancel(id, now(), true)!);
      return journal.append(table.forget(id));
    });
    emit({ type: 'ended', id });
    await receipt.durable();
    return true;
  }

  async prune(policy: PrunePolicy): Promise<number> {
    const { table, journal, now, reconcile } = this.options;
    journal.assertAccepts('settle');
    // Claims do this too, but a storage without workers must also drop the expired times of groups.
    table.jobs.states.groups.advance(now());
    reconcile();
    let deleted = 0;
    do {
      const event = table.prune(policy, now(), LIMITS.prune - deleted);
      if (event === null) break;
      const receipt = journal.append(event);
      deleted += event.ids.length;
      if (!event.isCut) break;
      // Moved results must not pile up in memory.
      await receipt.written();
    } while (deleted < LIMITS.prune && journal.accepts('settle'));
    return deleted;
  }

  /** @param forMs Infinity pauses the queue until it is resumed, and 0 resumes it. */
  async pause(queue: string, forMs: number): Promise<void> {
    const { table, journal, now, wake } = this.options;
    // The last space on a disk is reserved for finishing jobs and resuming queues.
    journal.assertAccepts(forMs > 0 ? 'enqueue' : 'settle');
    const event = forMs > 0 ? table.jobs.pauses.pause(queue, forMs, now()) : table.jobs.pauses.resume(queue);
    if (forMs === 0) wake();
    await (event === null ? journal.flushed() : journal.append(event).durable());
  }

  /** @param forMs Null resumes the group. */
  async pauseGroup(queue: string, key: string, forMs: number | null): Promise<void> {
    const { table, journal, now, wake } = this.options;
    const { groups } = table.jobs.states;
    journal.assertAccepts(forMs === null ? 'settle' : 'enqueue');
    const event =
      forMs === null ? groups.resume(queue, key) : groups.hold(queue, key, { reason: 'paused', restMs: forMs, keepMs: 0 }, now());
    wake();
    await (event === null ? journal.flushed() : this.#append(event).durable());
  }

  async overrideGroup(queue: string, key: string, override: GroupOverride | null): Promise<void> {
    const { table, journal, reconcile, whenDurable, wake } = this.options;
    journal.assertAccepts(override === null ? 'settle' : 'enqueue');
    const { groups } = table.jobs.states;
    if (override === null && groups.overrideOf(queue, key) === undefined) return whenDurable(undefined);
    const events = groups.override({ kind: 'groupOverride', queue, key, override });
    const [receipt] = journal.atomically(() => events.map((event) => journal.append(event)));
    const durable = (reconcile() ?? receipt!).durable();
    wake();
    await durable;
  }

  async importGroupHolds(holds: readonly MovedGroupHold[]): Promise<void> {
    const { table, journal, wake } = this.options;
    journal.assertAccepts('enqueue');
    const now = this.options.now();
    for (const { queue, key, reason, until, expiresAt } of holds) {
      const event = table.jobs.states.groups.hold(queue, key, { reason, restMs: until - now.wall, keepMs: expiresAt - until }, now);
      if (event !== null) this.#append(event);
    }
    wake();
    await journal.flushed();
  }

  async signal(id: string, signal: NewSignal): Promise<boolean> {
    const { table, journal, now, makeRoom, whenDurable } = this.options;
    journal.assertAccepts('enqueue');
    const event = table.prepareSignal(id, signal, now());
    if (event === null) return whenDurable(false);
    if (signal.name !== NO_RETRY_SIGNAL) makeRoom(signal.text.length);
    await journal.atomically(() => this.#append(table.commitSignal(event, now()))).durable();
    return true;
  }

  async changeSchedule(change: ScheduleChange): Promise<boolean> {
    const { table, journal } = this.options;
    journal.assertAccepts(change.next === null ? 'settle' : 'enqueue');
    const event = table.jobs.schedules.change(change);
    if (event !== null) await journal.append(event).durable();
    return event !== null;
  }

  #cancelDead(id: string, force?: boolean): Promise<JobRecord> {
    const { table, journal, now } = this.options;
    const event = table.cancelDead(id, now(), force);
    const receipt = journal.atomically(() => {
      const cancelled = this.#append(event);
      const mark = event.entry.state === 'cancelled' ? null : table.markRetry(id, now());
      return mark === null ? cancelled : journal.append(mark);
    });
    return this.#changed(id, receipt);
  }

  /** Returns null if nothing has changed. */
  #promote(id: string): WriteReceipt | null {
    const event = this.options.table.promoteOne(id, this.options.now());
    return event === null ? this.options.reconcile() : this.#append(event);
  }

  /** Appends an event and its consequences. The receipt covers all of them. */
  #append(event: JobEvent): WriteReceipt {
    const receipt = this.options.journal.append(event);
    return this.options.reconcile() ?? receipt;
  }

  /** Resolves with the job as it is now, once its change is durable. The change may have made it ready, or due at another time. */
  async #changed(id: string, receipt: WriteReceipt): Promise<JobRecord> {
    const record = this.options.table.jobs.get(id)!.toRecord();
    this.options.wake();
    await receipt.durable();
    return record;
  }
}
