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
  /** Uniform in [0, 1). */
  readonly random?: () => number;
  /**
   * What the jobs may take of this process's memory; default: a third of V8's heap limit, so that what a log holds beside them can be replayed
   * too. Above it the oldest finished jobs are forgotten, and where that is not enough, enqueue is refused (`storage_full`).
   */
  readonly maxMemoryBytes?: number;
}

const READ_PATIENCE_MS = 1000;
/** The most jobs that a list looks at before it lets other work run. */
const LIST_STEP = 5000;

/** A storage that one process has to itself: JobTable decides, the journal keeps each event that it returns. */
export class LocalStorageAdapter extends StorageAdapter implements JobExporter, JobImporter {
  readonly capabilities: StorageCapabilities;
  readonly #journal: Journal;
  readonly #clock: Clock;
  readonly #random: () => number;
  readonly #maxMemoryBytes: number;
  /** These belong to one opening. */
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
      giveBack: (lease) => this.#giveBack(lease),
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
      // The last room of a disk is for the ends of jobs.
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
    return this.#shown(() => record);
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
    return this.#shown(() => ({ jobs, nextCursor: cursor }));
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
    if (event === null) return this.#shown(() => record);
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
    if (event === null) return this.#shown(() => record);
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
    // The last room of a disk is for the ends of jobs, and for the end of a pause.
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
    // Asked every second: it must not cost a flush while nothing is due.
    return records.length === 0 && query.dueBy !== undefined ? Promise.resolve(records) : this.#shown(() => records);
  }

  protected override async doChangeSchedule(change: ScheduleChange): Promise<boolean> {
    this.#journal.assertAccepts(change.next === null ? 'settle' : 'enqueue');
    const event = this.#table.jobs.schedules.change(change);
    if (event !== null) await this.#journal.append(event).durable();
    return event !== null;
  }

  /** After a replay the monotonic time goes on from where the storage was closed. */
  #now(): Now {
    const mono = this.#monoOffset === null ? this.#table.jobs.latestMono : this.#clock.monoMs() + this.#monoOffset;
    return { wall: this.#clock.wallMs(), mono };
  }

  /** Writes the new jobs of a plan, shows them once they are durable, and answers. */
  #store<T>(plan: Pick<EnqueuePlan, 'fresh'>, answer: () => T): Promise<T> {
    if (plan.fresh.length === 0) return this.#shown(answer);
    const refuse = (error: unknown): never => {
      this.#table.abandon(plan);
      throw error;
    };
    let receipt: WriteReceipt;
    try {
      receipt = this.#journal.appendJobs(plan.fresh);
    } catch (error) {
      return refuse(error);
    }
    return receipt.durable().then(() => {
      this.#table.commit(plan);
      this.#claims.wake();
      return answer();
    }, refuse);
  }

  /** Jobs of other calls that are still being written are not counted: the journal bounds them. */
  #makeRoomFor(plan: EnqueuePlan): void {
    let room = this.#maxMemoryBytes;
    for (const { payload } of plan.fresh) room -= payload.length;
    const { memoryBytes, finishedBytes } = this.#table.jobs;
    if (plan.fresh.length === 0 || memoryBytes <= room) return;
    if (memoryBytes - finishedBytes <= room) return this.#shrinkTo(room);
    this.#table.abandon(plan);
    const mib = Math.round(this.#maxMemoryBytes / 2 ** 20);
    throw new OrchdError('storage_full', `the jobs fill the ${mib} MiB of memory that they may take`);
  }

  #shrinkTo(memoryBytes: number): void {
    while (this.#table.jobs.memoryBytes > memoryBytes) {
      const event = this.#table.shrinkTo(memoryBytes);
      if (event === null) return;
      this.#journal.append(event);
    }
  }

  #giveBack(lease: Lease): void {
    if (this.#table.leaseState(lease) !== 'lost') this.#settle(lease, (now) => this.#table.release(lease, 0, now));
  }

  #settle(lease: Lease, decide: (now: Now) => SettleEvent | null): Pick<WriteReceipt, 'durable'> {
    this.#journal.assertAccepts('settle');
    const event = decide(this.#now());
    if (event === null) return { durable: async () => void (await this.#journal.flushed()) };
    const receipt = this.#journal.append(event);
    this.#shrinkTo(this.#maxMemoryBytes);
    if (event.to === 'ready') this.#claims.wake();
    else if (event.to === 'delayed') this.#claims.lookWhenDue();
    else this.emit({ type: 'ended', id: lease.id });
    if (event.verb !== 'ack' || event.to !== 'cancelled') return receipt;
    const refuse = (): never => {
      throw new OrchdError('lease_lost', `the cancellation of job ${lease.id} was requested; it is cancelled now`);
    };
    return { durable: () => receipt.durable().then(refuse) };
  }

  /** Shows a snapshot once all of it is durable (R14); rejects `storage_slow` after a second. */
  #shown<T>(show: () => T): Promise<T> {
    const flushed = this.#journal.flushed();
    if (flushed === null) return Promise.resolve(show());
    return new Promise((resolve, reject) => {
      const stopTimer = this.#clock.setTimer(READ_PATIENCE_MS, () =>
        reject(new OrchdError('storage_slow', `the storage needed more than ${READ_PATIENCE_MS} ms for a flush`)),
      );
      flushed.then(() => resolve(show()), reject).finally(stopTimer);
    });
  }
}
