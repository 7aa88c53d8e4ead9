import { BroadcastListeners, LIMITS, OrchdError, StorageAdapter, systemClock } from '../contract/index.js';
import type { Backlog, BroadcastListener, CheckedJob, ClaimRequest, Clock, EnqueueOutcome, ExtendOutcome } from '../contract/index.js';
import type { ExtendRequest, ImportOutcome, JobCounts, JobError, JobExport, JobExporter, JobImporter } from '../contract/index.js';
import type { JobPage, JobRecord, JobState, JobUpdate, Lease, ListQuery, MovedJob, NackDisposition } from '../contract/index.js';
import type { PrunePolicy, QueueCounts, QueueStates, RecordChange, RecordQuery, RequeueReason, SavedPage } from '../contract/index.js';
import type { SavedQuery, ScheduleChange, ScheduleQuery, ScheduleRecord, SharedRecord } from '../contract/index.js';
import type {
  CheckedSignalQuery,
  CombinedWait,
  GroupList,
  GroupOverride,
  MovedGroupHold,
  NewSignal,
  PendingJobs,
  SignalWait,
} from '../contract/index.js';
import type { StorageCapabilities, StorageHealth, StoredSignal, Transaction, StorageExport } from '../contract/index.js';
import { exportJobs, JobTable, type Now, type SettleEvent } from '../job-table/index.js';
import { LocalEnqueuer } from './enqueuer.js';
import { JobReader } from './job-reader.js';
import type { Journal, WriteReceipt } from './journal.js';
import { LocalRecords } from './local-records.js';
import { Operator } from './operator.js';
import { LocalPendingClaims } from './pending-claims.js';
import { StoredLeases, type StoredLease } from './stored-leases.js';
import { SuspensionMeter } from './suspension.js';
import { oldGenerationBytes } from './old-generation.js';

export interface LocalStorageOptions {
  /** The source of time. Default: the system clock. */
  readonly clock?: Clock;
  /** Returns a uniform value in [0, 1). Default: `Math.random`. */
  readonly random?: () => number;
  /**
   * How much memory the jobs may use. Above the limit, the oldest finished jobs are deleted. If that is not enough, enqueues are rejected
   * with `storage_full`. Default: a third of V8's heap limit, which leaves room to replay a log that also holds deleted jobs.
   * Payloads and results that the write-ahead log keeps on disk count too, and so does a sixteenth of its large steps and
   * of the large results that parents keep of deleted children.
   */
  readonly maxMemoryBytes?: number;
  /** @internal Returns true if the caller requeues the jobs of dead processes. Otherwise `open` requeues all leases that never expire. */
  readonly watchesProcesses?: () => boolean;
}

interface Settled extends Pick<WriteReceipt, 'durable'> {
  /** A release or requeue waits for this, because a stored lease would otherwise come back if this process were killed. */
  handedBack?(): Promise<void>;
}

/** A storage that belongs to a single process. JobTable makes the decisions, and the journal stores the resulting events. */
export class LocalStorageAdapter extends StorageAdapter implements JobExporter, JobImporter {
  readonly capabilities: StorageCapabilities;
  readonly #journal: Journal;
  readonly #clock: Clock;
  readonly #random: () => number;
  readonly #maxMemoryBytes: number;
  readonly #watchesProcesses: (() => boolean) | undefined;
  /** These are replaced by each `open`. */
  #table!: JobTable;
  #claims!: LocalPendingClaims;
  #enqueuer!: LocalEnqueuer;
  #reader!: JobReader;
  #operator!: Operator;
  #records!: LocalRecords;
  #listeners!: BroadcastListeners;
  #leases!: StoredLeases;
  #suspension!: SuspensionMeter;
  /** Null until the journal is open. */
  #monoOffset: number | null = null;

  constructor(journal: Journal, options: LocalStorageOptions) {
    super();
    this.capabilities = journal.capabilities;
    this.#journal = journal;
    this.#clock = options.clock ?? systemClock;
    this.#random = options.random ?? Math.random;
    this.#maxMemoryBytes = options.maxMemoryBytes ?? oldGenerationBytes() / 3;
    this.#watchesProcesses = options.watchesProcesses;
  }

  health(): StorageHealth {
    const health = this.#journal.health(this.lifecycle);
    return this.lifecycle === 'open' ? { ...health, figures: { ...health.figures, ...this.#enqueuer.figures } } : health;
  }

  exportJobs(): JobExport {
    if (this.lifecycle !== 'open') throw new OrchdError('not_open', `the storage is ${this.lifecycle}`);
    // A lease cannot be moved.
    for (const lease of this.#leases.all()) this.#settle(lease, (now) => this.#table.requeue(lease, 'lease_expired', now));
    return exportJobs(this.#table.jobs, this.#now());
  }

  protected override async doExportAll(): Promise<StorageExport> {
    return { ...this.exportJobs(), records: this.#records.durable() };
  }

  /** @internal Returns the leases that other processes hold. */
  storedLeases(): StoredLease[] {
    return this.#leases.all();
  }

  importJobs(jobs: readonly MovedJob[], epochFloor: number): Promise<ImportOutcome[]> {
    return this.call(async () => {
      this.#journal.assertAccepts('enqueue');
      return this.#enqueuer.import(jobs, epochFloor);
    });
  }

  importGroupHolds(holds: readonly MovedGroupHold[]): Promise<void> {
    return this.call(() => this.#operator.importGroupHolds(holds));
  }

  protected override async doOpen(): Promise<void> {
    const table = new JobTable({ random: this.#random });
    const shared = { table, journal: this.#journal, now: () => this.#now(), reconcile: () => this.#reconcile() };
    this.#table = table;
    this.#reader = new JobReader(table, this.#journal, this.#clock);
    this.#listeners = new BroadcastListeners();
    const whenDurable = <T>(result: T): Promise<T> => this.#reader.whenDurable(result);
    this.#leases = new StoredLeases(this.#clock, (leases) => this.#reap(leases));
    this.#claims = new LocalPendingClaims({
      ...shared,
      leases: this.#leases,
      clock: this.#clock,
      release: (lease) => {
        if (this.#table.leaseState(lease) !== 'lost') this.#settle(lease, (now) => this.#table.release(lease, 0, now));
      },
    });
    this.#enqueuer = new LocalEnqueuer({
      ...shared,
      maxMemoryBytes: this.#maxMemoryBytes,
      whenDurable,
      onInserted: () => this.#wake(),
    });
    this.#operator = new Operator({
      ...shared,
      whenDurable,
      makeRoom: (bytes) => this.#enqueuer.makeRoom(bytes),
      wake: () => this.#wake(),
      emit: (event) => this.emit(event),
    });
    this.#monoOffset = null;
    await this.#journal.open(table, {
      preamble: () => table.jobs.preamble(this.#now().mono),
      isClosing: () => this.isClosing,
      onSpace: () => this.#wake(),
      onFailure: (error) => this.emit({ type: 'failed', error }),
    });
    this.#records = new LocalRecords(this.#journal, this.#clock);
    table.onLostJobDied = (job) => void this.postDeathNotices([job]);
    table.canMoveResults = () => !this.#journal.isFull;
    table.onResultMoved = (event) => this.#journal.append(event);
    this.#suspension = new SuspensionMeter();
    this.#monoOffset = table.jobs.latestMono - this.#clock.monoMs();
    for (const event of table.endReplay(this.#now())) this.#journal.append(event);
    if (table.counts().active > 0) for (const entry of table.jobs.all()) if (entry.state === 'active') this.#leases.start(entry);
    if (!this.#watchesProcesses?.()) this.#reap(this.#leases.all().filter(({ holder: [, leaseMs] }) => leaseMs === 0));
  }

  protected override doClose(): Promise<void> {
    this.#leases.close();
    this.#claims.close();
    this.#records.close();
    if (this.#journal.capabilities.persistent && this.#journal.accepts('settle')) {
      this.#journal.append(this.#table.jobs.clock(this.#now().mono));
    }
    return this.#journal.close();
  }

  protected override doEnqueue(jobs: readonly CheckedJob[]): Promise<EnqueueOutcome[]> {
    this.#journal.assertAccepts('enqueue');
    return this.#enqueuer.enqueue(jobs, this.#now());
  }

  protected override async doReadyDueJobs(): Promise<void> {
    this.#claims.readyDueJobs();
  }

  protected override doClaim(request: ClaimRequest): Promise<JobRecord[]> {
    return this.#claims.claim(request);
  }

  protected override async doExtend(requests: readonly ExtendRequest[], leaseMs?: number): Promise<ExtendOutcome[]> {
    return requests.map(({ lease, progress, log = [] }) => {
      const outcome = this.#table.leaseState(lease);
      if (outcome === 'lost') return outcome;
      const changed = leaseMs === undefined ? null : this.#leases.extend(lease.id, leaseMs);
      if (changed !== null && this.#journal.accepts('settle')) this.#journal.append(changed);
      if (progress === undefined && log.length === 0) return outcome;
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

  protected override doAckAndRemove(lease: Lease, result: string | null): Promise<void> {
    return this.#settleAndRemove(lease, (now) => this.#table.ack(lease, result, now));
  }

  protected override doNackAndRemove(lease: Lease, error: JobError, disposition: NackDisposition): Promise<void> {
    return this.#settleAndRemove(lease, (now) => this.#table.nack(lease, error, disposition, now));
  }

  protected override async doRelease(lease: Lease, inMs: number, forOthers?: boolean): Promise<void> {
    const method = forOthers ? 'waitForOthers' : 'release';
    await this.#settle(lease, (now) => this.#table[method](lease, inMs, now)).handedBack?.();
  }

  protected override async doWaitForChildren(lease: Lease, timeoutMs: number): Promise<void> {
    await this.#settle(lease, (now) => this.#table.waitForChildren(lease, timeoutMs, now)).handedBack?.();
  }

  protected override doWaitForSignal(lease: Lease, { name, seen }: SignalWait, timeoutMs: number): Promise<void> {
    return this.#waitForSignals(lease, { names: [name], seen, forChildren: false }, timeoutMs);
  }

  protected override doWaitForAny(lease: Lease, wait: CombinedWait, timeoutMs: number): Promise<void> {
    return this.#waitForSignals(lease, wait, timeoutMs);
  }

  async #waitForSignals(lease: Lease, wait: CombinedWait, timeoutMs: number): Promise<void> {
    const decide = (now: Now): SettleEvent | null => this.#table.waitForSignals(lease, wait, timeoutMs, now);
    await this.#journal.atomically(() => this.#settle(lease, decide)).handedBack?.();
  }

  protected override async doHoldGroup(lease: Lease, forMs: number): Promise<void> {
    await this.#journal.atomically(() => this.#settle(lease, (now) => this.#table.holdGroup(lease, forMs, now))).handedBack?.();
  }

  protected override async doRefund(lease: Lease, claimedWithRate: boolean): Promise<void> {
    this.#journal.assertAccepts('settle');
    if (this.#table.leaseState(lease) === 'lost') return;
    const { jobs } = this.#table;
    const entry = jobs.get(lease.id)!;
    if (claimedWithRate) this.#claims.refund(entry);
    const event = jobs.states.groups.refund(entry, this.#now());
    if (event !== null) this.#journal.append(event);
    this.#reconcile();
    this.#wake();
  }

  protected override async doRequeue(lease: Lease, reason: RequeueReason, message?: string): Promise<void> {
    await this.#settle(lease, (now) => this.#table.requeue(lease, reason, now, message)).handedBack?.();
  }

  protected override async doReap(limit: number = LIMITS.claim): Promise<number> {
    return this.#reap(this.#leases.expired().slice(0, limit));
  }

  protected override doGet(id: string): Promise<JobRecord | null> {
    return this.#reader.get(id);
  }

  protected override doGetByKey(type: string, key: string): Promise<JobRecord | null> {
    return this.#reader.getByKey(type, key);
  }

  protected override async doSave(lease: Lease, name: string, text: string, _transaction?: Transaction, note?: string): Promise<void> {
    // Like a result, a step records work that has been done, so it may use the last space on a disk.
    this.#journal.assertAccepts('settle');
    await this.#journal.append(this.#table.save(lease, name, text, note)).durable();
    // A large value has left memory by now, so it does not displace finished jobs.
    if (this.lifecycle === 'open' && this.#journal.accepts('settle')) this.#enqueuer.shrinkTo();
  }

  protected override doSaved(id: string, query: Required<SavedQuery>): Promise<SavedPage> {
    return this.#reader.saved(id, query);
  }

  protected override doSignal(id: string, signal: NewSignal): Promise<boolean> {
    return this.#operator.signal(id, signal);
  }

  protected override doBareJobs(candidates: readonly [id: string, dedupeKey: string][]): Promise<string[]> {
    return this.#reader.bareJobs(candidates);
  }

  protected override doSignals(id: string, query: CheckedSignalQuery): Promise<StoredSignal[]> {
    return this.#reader.signals(id, query);
  }

  protected override async doGroups(queue: string, limit: number, key?: string, pausedFirst = false): Promise<GroupList> {
    return this.#table.jobs.states.groups.list(queue, { limit, key, pausedFirst }, this.#now());
  }

  protected override doList(query: ListQuery): Promise<JobPage> {
    return this.#reader.list(query);
  }

  protected override async doWallTime(): Promise<number> {
    return this.#clock.wallMs();
  }

  protected override async doCounts(): Promise<JobCounts> {
    return this.#table.counts();
  }

  protected override async doQueues(): Promise<QueueCounts[]> {
    return this.#table.queues(this.#now());
  }

  protected override async doIsPaused(queue: string): Promise<boolean> {
    return this.#table.jobs.pauses.restMs(queue, this.#now()) > 0;
  }

  protected override async doQueueStates(): Promise<QueueStates> {
    return this.#table.queueStates();
  }

  protected override async doBacklog(): Promise<Backlog[]> {
    return this.#table.jobs.states.backlog();
  }

  protected override async doPendingJobs(withinMs: number): Promise<PendingJobs> {
    return this.#table.jobs.states.pending(this.#now(), withinMs);
  }

  protected override doCancel(id: string, force?: boolean, dead?: boolean, states?: readonly JobState[]): Promise<JobRecord> {
    return this.#operator.cancel(id, force, dead, states);
  }

  protected override doPromote(id: string): Promise<JobRecord> {
    return this.#operator.promote(id);
  }

  protected override doRedrive(id: string, states?: readonly JobState[]): Promise<JobRecord> {
    return this.#operator.redrive(id, states);
  }

  protected override doUpdateJob(id: string, update: JobUpdate): Promise<JobRecord> {
    return this.#operator.update(id, update);
  }

  protected override doForget(id: string): Promise<JobRecord> {
    return this.#operator.forget(id);
  }

  protected override doDeleteJob(id: string, states: readonly JobState[]): Promise<boolean> {
    return this.#operator.delete(id, states);
  }

  protected override doPrune(policy: PrunePolicy): Promise<number> {
    return this.#operator.prune(policy);
  }

  protected override doPause(queue: string, paused: boolean): Promise<void> {
    return this.#operator.pause(queue, paused ? Infinity : 0);
  }

  protected override doPauseFor(queue: string, forMs: number): Promise<void> {
    return this.#operator.pause(queue, forMs);
  }

  protected override doPauseGroup(queue: string, key: string, forMs: number | null): Promise<void> {
    return this.#operator.pauseGroup(queue, key, forMs);
  }

  protected override doOverrideGroup(queue: string, key: string, override: GroupOverride | null): Promise<void> {
    return this.#operator.overrideGroup(queue, key, override);
  }

  protected override doSchedules(query: ScheduleQuery): Promise<ScheduleRecord[]> {
    return this.#reader.schedules(query);
  }

  protected override doChangeSchedule(change: ScheduleChange): Promise<boolean> {
    return this.#operator.changeSchedule(change);
  }

  protected override async doListRecords(kind: string, query: Required<RecordQuery>): Promise<SharedRecord[]> {
    return this.#records.list(kind, query);
  }

  protected override doChangeRecord(change: RecordChange): Promise<boolean> {
    return this.#records.change(change);
  }

  protected override async doBroadcast(channel: string, text: string): Promise<void> {
    this.#listeners.deliver(channel, text);
  }

  protected override async doOnBroadcast(channel: string, listener: BroadcastListener): Promise<() => void> {
    return this.#listeners.add(channel, listener);
  }

  #now(): Now {
    const mono = this.#clock.monoMs();
    const wall = this.#clock.wallMs();
    if (this.#monoOffset === null) return { wall, mono: this.#table?.jobs.latestMono ?? 0 };
    this.#monoOffset += this.#suspension.takeMs(wall, mono);
    return { wall, mono: mono + this.#monoOffset };
  }

  #wake(): void {
    this.#claims.wake();
  }

  /** Returns the receipt of the last event, or null if there was none. If the journal has closed or failed, the next `open` reconciles. */
  #reconcile(): WriteReceipt | null {
    const { reconciler } = this.#table;
    if (!reconciler.hasWork || !this.#journal.accepts('settle')) return null;
    let receipt: WriteReceipt | null = null;
    for (const event of reconciler.run(this.#now())) receipt = this.#journal.append(event);
    if (receipt !== null) this.#wake();
    return receipt;
  }

  #reap(leases: readonly Lease[]): number {
    if (leases.length === 0 || !this.#journal.accepts('settle')) return 0;
    for (const lease of leases) this.#settle(lease, (now) => this.#table.reap(lease, now));
    return leases.length;
  }

  #settle(lease: Lease, decide: (now: Now) => SettleEvent | null): Settled {
    this.#journal.assertAccepts('settle');
    const event = decide(this.#now());
    if (event === null) {
      const durable = (): Promise<void> => this.#journal.flushed() ?? Promise.resolve();
      return { durable, handedBack: durable };
    }
    const wasStored = this.#leases.remove(lease.id);
    const appended = this.#journal.append(event);
    const receipt = this.#reconcile() ?? appended;
    this.#enqueuer.shrinkTo();
    this.#claims.onSettled();
    if (event.to === 'ready') this.#wake();
    else if (event.to === 'delayed') this.#claims.wakeWhenDue();
    else this.emit({ type: 'ended', id: lease.id });
    if (wasStored && event.verb !== 'ack') return { durable: () => receipt.durable(), handedBack: () => receipt.written() };
    if (event.verb !== 'ack' || event.digest !== null) return receipt;
    const reject = (): never => {
      throw new OrchdError('lease_lost', `job ${lease.id} was cancelled while it was running`);
    };
    return { durable: () => receipt.durable().then(reject) };
  }

  /** A job's own removal options need no atomic write, because the next start would remove the job. This request would be lost. */
  async #settleAndRemove(lease: Lease, decide: (now: Now) => SettleEvent | null): Promise<void> {
    const { jobs } = this.#table;
    const decideAndRemove = (now: Now): SettleEvent | null => {
      const event = decide(now);
      const entry = jobs.get(lease.id)!;
      if ((event?.to === 'done' || event?.to === 'dead') && entry.keys?.cleanUp === undefined) jobs.toRemove.add(entry);
      return event;
    };
    return this.#journal.atomically(() => this.#settle(lease, decideAndRemove)).durable();
  }
}
