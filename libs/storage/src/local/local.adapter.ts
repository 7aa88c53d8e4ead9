import { setImmediate } from 'node:timers/promises';
import { getHeapStatistics } from 'node:v8';
import { OrchdError, StorageAdapter, systemClock } from '../contract/index.js';
import type {
  Backlog,
  CheckedJob,
  ClaimRequest,
  Clock,
  EnqueueOutcome,
  ExtendOutcome,
  ExtendRequest,
  ImportOutcome,
  JobCounts,
  JobError,
  JobExport,
  JobExporter,
  JobImporter,
  JobPage,
  JobRecord,
  Lease,
  ListQuery,
  MovedJob,
  NackDisposition,
  PrunePolicy,
  QueueCounts,
  QueueStates,
  RequeueReason,
  ScheduleChange,
  ScheduleQuery,
  ScheduleRecord,
  StorageCapabilities,
  StorageHealth,
} from '../contract/index.js';
import { JobTable, outcomesOf, type EnqueuePlan, type Now, type SettleEvent } from '../job-table/index.js';
import type { Journal, WriteReceipt } from './journal.js';
import { PendingClaims } from './pending-claims.js';
import { PendingEnqueues } from './pending-enqueues.js';

export interface LocalStorageOptions {
  readonly clock?: Clock;
  /** Returns a uniform value in [0, 1). Default: `Math.random`. */
  readonly random?: () => number;
  /**
   * How much memory the jobs may use. Above the limit, the oldest finished jobs are deleted. If that is not enough, enqueues are rejected
   * with `storage_full`. Default: a third of V8's heap limit, which leaves room to replay a log that also holds deleted jobs.
   */
  readonly maxMemoryBytes?: number;
}

const READ_TIMEOUT_MS = 1000;
/** How many jobs a list examines before yielding to the event loop. */
const LIST_STEP = 5000;

/** A storage that belongs to a single process. JobTable makes the decisions, and the journal stores the resulting events. */
export class LocalStorageAdapter extends StorageAdapter implements JobExporter, JobImporter {
  readonly capabilities: StorageCapabilities;
  readonly #journal: Journal;
  readonly #clock: Clock;
  readonly #random: () => number;
  readonly #maxMemoryBytes: number;
  /** These are replaced by each `open`. */
  #table!: JobTable;
  #claims!: PendingClaims;
  #enqueues!: PendingEnqueues;
  /** Null until the journal is open. */
  #monoOffset: number | null = null;

  constructor(journal: Journal, options: LocalStorageOptions) {
    super();
    this.capabilities = journal.capabilities;
    this.#journal = journal;
    this.#clock = options.clock ?? systemClock;
    this.#random = options.random ?? Math.random;
    this.#maxMemoryBytes = options.maxMemoryBytes ?? getHeapStatistics().heap_size_limit / 3;
  }

  health(): StorageHealth {
    return this.#journal.health(this.lifecycle);
  }

  exportJobs(): JobExport {
    if (this.lifecycle !== 'open') throw new OrchdError('not_open', `the storage is ${this.lifecycle}`);
    return this.#table.exportJobs(this.#now());
  }

  importJobs(jobs: readonly MovedJob[], epochFloor: number): Promise<ImportOutcome[]> {
    return this.call(async () => {
      this.#journal.assertAccepts('enqueue');
      const plan = this.#table.prepareImport(jobs, this.#now());
      if (epochFloor > this.#table.jobs.epochFloor) {
        this.#table.jobs.raiseEpochFloor(epochFloor);
        this.#journal.append(this.#table.jobs.clock(this.#now().mono));
      }
      return this.#store(plan, () => [...plan.outcomes]);
    });
  }

  protected override async doOpen(): Promise<void> {
    const table = new JobTable({ random: this.#random });
    this.#table = table;
    this.#enqueues = new PendingEnqueues(table);
    this.#claims = new PendingClaims({
      table,
      journal: this.#journal,
      clock: this.#clock,
      now: () => this.#now(),
      release: (lease) => this.#releaseIfHeld(lease),
    });
    this.#monoOffset = null;
    await this.#journal.open(table, {
      preamble: () => table.jobs.preamble(this.#now().mono),
      isClosing: () => this.isClosing,
      onSpace: () => this.#claims.wake(),
      onFailure: (error) => this.emit({ type: 'failed', error }),
    });
    this.#monoOffset = table.jobs.latestMono - this.#clock.monoMs();
    for (const event of table.endReplay(this.#now())) this.#journal.append(event);
  }

  protected override doClose(): Promise<void> {
    this.#claims.close();
    if (this.#journal.accepts('settle')) this.#journal.append(this.#table.jobs.clock(this.#now().mono));
    return this.#journal.close();
  }

  protected override doEnqueue(jobs: readonly CheckedJob[]): Promise<EnqueueOutcome[]> {
    this.#journal.assertAccepts('enqueue');
    const plan = this.#table.prepare(jobs, this.#now());
    this.#makeRoomFor(plan);
    return this.#enqueues.follow(plan, () => this.#store(plan, () => outcomesOf(plan)));
  }

  protected override doClaim(request: ClaimRequest): Promise<JobRecord[]> {
    return this.#claims.claim(request);
  }

  protected override async doExtend(requests: readonly ExtendRequest[]): Promise<ExtendOutcome[]> {
    return requests.map(({ lease, progress, log = [] }) => {
      const outcome = this.#table.leaseState(lease);
      if (outcome === 'lost' || (progress === undefined && log.length === 0)) return outcome;
      const event = this.#table.report(lease.id, progress, log);
      // The last space on a disk is reserved for finishing jobs.
      if (this.#journal.accepts('enqueue')) this.#journal.append(event);
      return outcome;
    });
  }

  protected override doAck(lease: Lease, result: string | null): Promise<void> {
    return this.#settle(lease, (now) => this.#table.ack(lease, result, now)).durable();
  }

  protected override doNack(lease: Lease, error: JobError, disposition: NackDisposition): Promise<void> {
    return this.#settle(lease, (now) => this.#table.nack(lease, error, disposition, now)).durable();
  }

  protected override async doRelease(lease: Lease, inMs: number): Promise<void> {
    this.#settle(lease, (now) => this.#table.release(lease, inMs, now));
  }

  protected override async doRequeue(lease: Lease, reason: RequeueReason, message?: string): Promise<void> {
    this.#settle(lease, (now) => this.#table.requeue(lease, reason, now, message));
  }

  protected override async doReap(): Promise<number> {
    return 0;
  }

  protected override async doGet(id: string): Promise<JobRecord | null> {
    const record = this.#table.jobs.get(id)?.toRecord() ?? null;
    return this.#whenDurable(() => record);
  }

  protected override async doList(query: ListQuery): Promise<JobPage> {
    const limit = query.limit ?? 100;
    const jobs: JobRecord[] = [];
    const untilMs = this.#clock.monoMs() + (query.patienceMs ?? Infinity);
    let cursor = query.cursor ?? null;
    for (;;) {
      const { matches, rest } = this.#table.jobs.scan(query, cursor, limit - jobs.length, LIST_STEP);
      for (const entry of matches) jobs.push(entry.toRecord());
      cursor = rest;
      if (rest === null || jobs.length === limit || this.#clock.monoMs() >= untilMs) break;
      await setImmediate();
    }
    return this.#whenDurable(() => ({ jobs, nextCursor: cursor }));
  }

  protected override async doCounts(): Promise<JobCounts> {
    return this.#table.counts();
  }

  protected override async doQueues(): Promise<QueueCounts[]> {
    return this.#table.queues();
  }

  protected override async doQueueStates(): Promise<QueueStates> {
    return this.#table.queueStates();
  }

  protected override async doBacklog(): Promise<Backlog[]> {
    return this.#table.jobs.states.backlog();
  }

  protected override async doCancel(id: string): Promise<JobRecord> {
    this.#journal.assertAccepts('settle');
    const event = this.#table.cancel(id, this.#now());
    const record = this.#table.jobs.get(id)!.toRecord();
    if (event === null) return this.#whenDurable(() => record);
    const durable = this.#journal.append(event).durable();
    if (record.state === 'active') this.emit({ type: 'cancel_requested', lease: { id, epoch: record.epoch } });
    else this.emit({ type: 'ended', id });
    await durable;
    return record;
  }

  protected override async doPromote(id: string): Promise<JobRecord> {
    this.#journal.assertAccepts('settle');
    const event = this.#table.promoteOne(id);
    const record = this.#table.jobs.get(id)!.toRecord();
    if (event === null) return this.#whenDurable(() => record);
    const receipt = this.#journal.append(event);
    this.#claims.wake();
    await receipt.durable();
    return record;
  }

  protected override async doRedrive(id: string): Promise<JobRecord> {
    this.#journal.assertAccepts('enqueue');
    const event = this.#table.redrive(id, this.#now());
    const record = this.#table.jobs.get(id)!.toRecord();
    const receipt = this.#journal.append(event);
    this.#claims.wake();
    await receipt.durable();
    return record;
  }

  protected override async doPause(queue: string, paused: boolean): Promise<void> {
    // The last space on a disk is reserved for finishing jobs and resuming queues.
    this.#journal.assertAccepts(paused ? 'enqueue' : 'settle');
    const event = this.#table.pause(queue, paused);
    if (!paused) this.#claims.wake();
    await (event === null ? this.#journal.flushed() : this.#journal.append(event).durable());
  }

  protected override async doForget(id: string): Promise<JobRecord> {
    this.#journal.assertAccepts('settle');
    const record = this.#table.jobs.get(id)?.toRecord();
    const durable = this.#journal.append(this.#table.forget(id)).durable();
    this.emit({ type: 'ended', id });
    await durable;
    return record!;
  }

  protected override async doPrune(policy: PrunePolicy): Promise<number> {
    this.#journal.assertAccepts('settle');
    const event = this.#table.prune(policy, this.#now());
    if (event === null) return 0;
    this.#journal.append(event);
    return event.ids.length;
  }

  protected override doSchedules(query: ScheduleQuery): Promise<ScheduleRecord[]> {
    const records = this.#table.jobs.schedules.find(query);
    // The scheduler polls every second, which must not cause a flush while nothing is due.
    return records.length === 0 && query.dueBy !== undefined ? Promise.resolve(records) : this.#whenDurable(() => records);
  }

  protected override async doChangeSchedule(change: ScheduleChange): Promise<boolean> {
    this.#journal.assertAccepts(change.next === null ? 'settle' : 'enqueue');
    const event = this.#table.jobs.schedules.change(change);
    if (event !== null) await this.#journal.append(event).durable();
    return event !== null;
  }

  /** After a replay, the monotonic time continues from where the storage was closed. */
  #now(): Now {
    const mono = this.#monoOffset === null ? this.#table.jobs.latestMono : this.#clock.monoMs() + this.#monoOffset;
    return { wall: this.#clock.wallMs(), mono };
  }

  /** Writes the new jobs of a plan, and inserts them once they are durable. */
  #store<T>(plan: Pick<EnqueuePlan, 'fresh'>, answer: () => T): Promise<T> {
    if (plan.fresh.length === 0) return this.#whenDurable(answer);
    const reject = (error: unknown): never => {
      this.#table.abandon(plan);
      throw error;
    };
    let receipt: WriteReceipt;
    try {
      receipt = this.#journal.appendJobs(plan.fresh);
    } catch (error) {
      return reject(error);
    }
    return receipt.durable().then(() => {
      this.#table.commit(plan);
      this.#claims.wake();
      return answer();
    }, reject);
  }

  /** Jobs that other calls are still writing are not counted, because the journal limits their size. */
  #makeRoomFor(plan: EnqueuePlan): void {
    let room = this.#maxMemoryBytes;
    for (const { payload } of plan.fresh) room -= payload.length;
    const { memoryBytes, finishedBytes } = this.#table.jobs;
    if (plan.fresh.length === 0 || memoryBytes <= room) return;
    if (memoryBytes - finishedBytes <= room) return this.#shrinkTo(room);
    this.#table.abandon(plan);
    const mib = Math.round(this.#maxMemoryBytes / 2 ** 20);
    throw new OrchdError('storage_full', `the jobs have reached their memory limit of ${mib} MiB`);
  }

  #shrinkTo(memoryBytes: number): void {
    while (this.#table.jobs.memoryBytes > memoryBytes) {
      const event = this.#table.shrinkTo(memoryBytes);
      if (event === null) return;
      this.#journal.append(event);
    }
  }

  #releaseIfHeld(lease: Lease): void {
    if (this.#table.leaseState(lease) !== 'lost') this.#settle(lease, (now) => this.#table.release(lease, 0, now));
  }

  #settle(lease: Lease, decide: (now: Now) => SettleEvent | null): Pick<WriteReceipt, 'durable'> {
    this.#journal.assertAccepts('settle');
    const event = decide(this.#now());
    if (event === null) return { durable: () => this.#journal.flushed() ?? Promise.resolve() };
    const receipt = this.#journal.append(event);
    this.#shrinkTo(this.#maxMemoryBytes);
    if (event.to === 'ready') this.#claims.wake();
    else if (event.to === 'delayed') this.#claims.wakeWhenDue();
    else this.emit({ type: 'ended', id: lease.id });
    if (event.verb !== 'ack' || event.to !== 'cancelled') return receipt;
    const reject = (): never => {
      throw new OrchdError('lease_lost', `job ${lease.id} was cancelled while it was running`);
    };
    return { durable: () => receipt.durable().then(reject) };
  }

  /** Resolves with a snapshot once all of it is durable (R14). Rejects with `storage_slow` after a second. */
  #whenDurable<T>(snapshot: () => T): Promise<T> {
    const flushed = this.#journal.flushed();
    if (flushed === null) return Promise.resolve(snapshot());
    return new Promise((resolve, reject) => {
      const stopTimer = this.#clock.setTimer(READ_TIMEOUT_MS, () =>
        reject(new OrchdError('storage_slow', `a flush took longer than ${READ_TIMEOUT_MS} ms`)),
      );
      flushed.then(() => resolve(snapshot()), reject).finally(stopTimer);
    });
  }
}
