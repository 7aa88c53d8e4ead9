import { randomBytes } from 'node:crypto';
import { setTimeout } from 'node:timers/promises';
import { hasCode, OrchdError, StorageAdapter, systemClock } from '../../contract/index.js';
import type {
  Backlog,
  CheckedJob,
  ClaimRequest,
  Clock,
  Durability,
  EnqueueOutcome,
  ExtendOutcome,
  ExtendRequest,
  ImportOutcome,
  JobCounts,
  JobError,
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
  SavedPage,
  SavedQuery,
  ScheduleChange,
  ScheduleQuery,
  ScheduleRecord,
  StorageCapabilities,
  StorageHealth,
  Transaction,
} from '../../contract/index.js';
import { REQUEUE_MESSAGES } from '../../contract/requeue-messages.js';
import { PendingClaims, type ClaimReply } from '../../shared/pending-claims.js';
import { ApplicationTransaction } from './application-transaction.js';
import { ClaimCalls } from './claim-calls.js';
import { composedField } from './composed-rows.js';
import { DeliveryCalls, type Settle } from './delivery-calls.js';
import { Enqueuer } from './enqueuer.js';
import { composedMovedField, importJobs } from './import-calls.js';
import { JobCounter } from './job-counter.js';
import { listJobs } from './job-lister.js';
import { JobNotifier } from './job-notifier.js';
import { LockWaits } from './lock-waits.js';
import { prepareSchema, type PreparedServer } from './migrations.js';
import { OperatorCalls } from './operator-calls.js';
import { PostgresConnections } from './postgres-connections.js';
import { checkOptions, type CheckedOptions, type PostgresStorageOptions, type Warn } from './postgres-options.js';
import { Reconciler } from './reconciler.js';
import { SavedCalls, stepRow } from './saved-calls.js';
import { SchemaState } from './schema-state.js';
import { isTransient, leaseLost } from './server-errors.js';
import { ServerWatch } from './server-watch.js';
import { WAIT } from './sql/claim.js';
import { REAP } from './sql/settle.js';
import { unusedParameterWarnings } from './url-parameters.js';

const RETRY_OPEN_MS = 250;

/**
 * Stores jobs in a PostgreSQL table that any number of processes can share. Each state transition is one statement in `sql/`. The guarantees
 * are described in `docs/postgres.md`.
 *
 * `open()` waits for an unreachable server until `close()` is called. It rejects with `storage_unavailable` if the server is unsupported or
 * rejects the login.
 */
export class PostgresStorageAdapter extends StorageAdapter implements JobImporter {
  readonly #clock: Clock;
  readonly #options: CheckedOptions;
  readonly #warn: Warn;
  readonly #process = randomBytes(8).toString('hex');
  readonly #schema: SchemaState;
  readonly #watch: ServerWatch;
  readonly #notifier: JobNotifier;
  /** The epoch of each job that this process holds, by id. Cancellations are only emitted for these leases. */
  readonly #leases = new Map<string, number>();
  #connections!: PostgresConnections;
  #pending!: PendingClaims;
  #counter!: JobCounter;
  #enqueuer!: Enqueuer;
  #claims!: ClaimCalls;
  #deliveries!: DeliveryCalls;
  #operator!: OperatorCalls;
  #saved!: SavedCalls;
  #reconciler!: Reconciler;
  #durability: Durability = 'unknown';

  /** Throws `invalid_argument` for a bad option. It does not connect until `open()` is called. */
  constructor(options: PostgresStorageOptions = {}) {
    super();
    this.#clock = options.clock ?? systemClock;
    this.#options = checkOptions(options);
    this.#warn = options.warn ?? (() => undefined);
    this.#schema = new SchemaState(this.#options, this.#warn);
    this.#watch = new ServerWatch(this.#clock, this.#warn, (probe) => {
      this.#schema.observe(probe);
      // This covers hints whose writer has died, and those that no claim has found.
      if (probe.hint_age !== null) void this.#reconciler.reconcile();
    });
    this.#notifier = new JobNotifier({
      database: this.#options,
      clock: this.#clock,
      onJobs: (queue) => this.#pending.wake(queue),
      onReconnect: () => this.#pending.wakeAll(),
      onCancelRequested: (lease) => {
        if (this.#leases.get(lease.id) === lease.epoch) this.emit({ type: 'cancel_requested', lease });
      },
    });
  }

  get capabilities(): StorageCapabilities {
    return {
      kind: 'postgres',
      durability: this.#durability,
      shared: true,
      persistent: true,
      transactions: true,
      types: true,
      newestFirst: true,
      lastEndedFirst: true,
      promotes: true,
      earlierErrors: true,
      meta: true,
      schedules: true,
      groups: true,
      unique: true,
      children: true,
      steps: true,
    };
  }

  health(): StorageHealth {
    return this.#watch.health(this.lifecycle);
  }

  protected override async doOpen(): Promise<void> {
    const { url, notify } = this.#options;
    for (const message of unusedParameterWarnings(url)) this.#warn(message, {});
    const { durability, sharesSessions, format, mayUpgrade } = await this.#waitForServer();
    await this.#schema.open(format, mayUpgrade);
    if (sharesSessions && notify) this.#warn('a pooler in transaction mode does not forward notifications, so workers poll for jobs', {});
    this.#durability = durability;
    this.#connections = new PostgresConnections({ ...this.#options, sharesSessions, isSchemaCurrent: () => this.#schema.isCurrent });
    const { run } = this.#connections;
    const locks = new LockWaits(this.#clock);
    this.#pending = new PendingClaims({
      clock: this.#clock,
      ask: (request) => this.#claimNow(request),
      giveBack: (jobs) => Promise.all(jobs.map((job) => this.doRelease(job, 0))), // If a release fails, the lease expires instead.
      announce: notify && !sharesSessions ? (queue, forMs) => run(WAIT, [queue, this.#process, forMs]) : null,
    });
    this.#counter = new JobCounter(run, this.#clock);
    this.#reconciler = new Reconciler(run, (queue) => this.#pending.wake(queue), this.#warn);
    const { reconcile } = this.#reconciler;
    this.#claims = new ClaimCalls(this.#connections, reconcile);
    this.#enqueuer = new Enqueuer(run, locks, reconcile);
    this.#deliveries = new DeliveryCalls(run, locks, reconcile);
    this.#operator = new OperatorCalls(run, locks, reconcile);
    this.#saved = new SavedCalls(run, locks);
    // The pool connects first. If the server has only one connection left, calls need it more than the listener does.
    await this.#watch.start(run, this.#process);
    await this.#reconciler.idle();
    if (!sharesSessions) await this.#notifier.start();
    this.#pending.open();
  }

  async #waitForServer(): Promise<PreparedServer> {
    for (;;) {
      try {
        return await prepareSchema(this.#options);
      } catch (error) {
        if (!isTransient(error) || this.isClosing) throw error;
        this.#watch.failed(error, { isOpening: true });
      }
      // Unlike the clock's timers, this one keeps the process alive while it waits.
      await setTimeout(RETRY_OPEN_MS);
      if (this.isClosing) throw new OrchdError('storage_unavailable', 'the storage was closed while it was waiting for PostgreSQL');
    }
  }

  protected override async doClose(): Promise<void> {
    this.#watch.stop();
    this.#pending.close();
    await Promise.all([this.#enqueuer.idle(), this.#deliveries.idle(), this.#saved.idle(), this.#notifier.stop(), this.#schema.close()]);
    await this.#reconciler.idle();
    await this.#connections.close();
    this.#leases.clear();
  }

  protected override async doEnqueue(jobs: readonly CheckedJob[], transaction?: Transaction): Promise<EnqueueOutcome[]> {
    const field = jobs.map(composedField).find((name) => name !== undefined);
    const prepare = (): Promise<void> => this.#prepareFor(field);
    if (transaction !== undefined) return [...(await new ApplicationTransaction(transaction, this.#schema).enqueue(jobs, prepare))];
    if (field !== undefined) await prepare();
    try {
      return [...(await this.#enqueuer.enqueue(jobs))];
    } catch (error) {
      if (hasCode(error, 'storage_full')) this.#watch.failed(error);
      throw error;
    }
  }

  importJobs(jobs: readonly MovedJob[], epochFloor: number): Promise<ImportOutcome[]> {
    return this.call(async () => {
      const field = composedMovedField(jobs);
      await this.#prepareFor(field);
      const outcomes = await importJobs(this.#connections.run, jobs, epochFloor);
      if (field !== undefined) await this.#reconciler.reconcile();
      return outcomes;
    });
  }

  /** `field` is an option of the call that needs version 2 of the schema, if the call has one. */
  async #prepareFor(field: string | undefined): Promise<void> {
    if (field !== undefined) await this.#schema.prepareFor(field, this.#connections.run);
  }

  protected override doClaim(request: ClaimRequest): Promise<JobRecord[]> {
    return this.#pending.claim(request);
  }

  async #claimNow(request: ClaimRequest): Promise<ClaimReply> {
    const reply = await this.#claims.claim(request);
    for (const { id, epoch } of reply.jobs) this.#leases.set(id, epoch);
    return reply;
  }

  protected override async doExtend(requests: readonly ExtendRequest[], leaseMs: number): Promise<ExtendOutcome[]> {
    const outcomes = await this.#deliveries.extend(requests, leaseMs);
    for (const [i, { lease }] of requests.entries()) if (outcomes[i] === 'lost') this.#leaseEnded(lease);
    return outcomes;
  }

  protected override async doAck(lease: Lease, result: string | null, transaction?: Transaction): Promise<void> {
    if (transaction !== undefined) {
      const isHeld = await new ApplicationTransaction(transaction, this.#schema).ack(lease, result);
      // The row lock now blocks cancellations. After a rollback, the next renewal reports them instead.
      this.#leaseEnded(lease);
      if (isHeld) return;
      throw leaseLost(lease);
    }
    return this.#endDelivery(lease, this.#deliveries.ack(lease, result));
  }

  protected override doNack(lease: Lease, error: JobError, disposition: NackDisposition): Promise<void> {
    const how = 'dead' in disposition ? { dead: true } : { delayMs: disposition.retryInMs };
    return this.#settle({ lease, verb: 'nack', error, ...how, sameCall: [error.code, error.message, how] });
  }

  protected override doRelease(lease: Lease, inMs: number): Promise<void> {
    return this.#settle({ lease, verb: 'release', delayMs: inMs, sameCall: [inMs] });
  }

  protected override async doWaitForChildren(lease: Lease, timeoutMs: number): Promise<void> {
    await this.#prepareFor('forChildren');
    return this.#settle({ lease, verb: 'release', delayMs: timeoutMs, forChildren: true, sameCall: [timeoutMs, 'children'] });
  }

  protected override doRequeue(lease: Lease, reason: RequeueReason, message = REQUEUE_MESSAGES[reason]): Promise<void> {
    return this.#settle({ lease, verb: 'requeue', error: { code: reason, message }, sameCall: [reason] });
  }

  #settle(settle: Settle): Promise<void> {
    return this.#endDelivery(settle.lease, this.#deliveries.settle(settle));
  }

  async #endDelivery(lease: Lease, settled: Promise<boolean>): Promise<void> {
    const isDone = await settled;
    this.#leaseEnded(lease);
    this.#claims.wakeQueuesAtLimit((queue) => this.#pending.wake(queue));
    this.emit({ type: 'ended', id: lease.id });
    if (!isDone) throw leaseLost(lease);
  }

  #leaseEnded({ id, epoch }: Lease): void {
    if (this.#leases.get(id) === epoch) this.#leases.delete(id);
  }

  protected override async doReap(limit: number): Promise<number> {
    const jobs = await this.#connections.run<{ id: string; is_composed: boolean }>(REAP, [limit, REQUEUE_MESSAGES.lease_expired]);
    if (jobs.some(({ is_composed }) => is_composed)) await this.#reconciler.reconcile();
    for (const { id } of jobs) this.emit({ type: 'ended', id });
    return jobs.length;
  }

  protected override doGet(id: string): Promise<JobRecord | null> {
    return this.#operator.get(id);
  }

  protected override async doGetByKey(type: string, key: string): Promise<JobRecord | null> {
    return (await this.#schema.checkIsCurrent(this.#connections.run)) ? this.#operator.getByKey(type, key) : null;
  }

  protected override async doSave(lease: Lease, name: string, text: string, transaction?: Transaction): Promise<void> {
    const step = stepRow(lease, name, text);
    const prepare = (): Promise<void> => this.#prepareFor('name');
    const saving =
      transaction === undefined
        ? prepare().then(() => this.#saved.save(step))
        : new ApplicationTransaction(transaction, this.#schema).save(step, prepare);
    if (!(await saving)) throw leaseLost(lease);
  }

  protected override async doSaved(id: string, query: Required<SavedQuery>): Promise<SavedPage> {
    return (await this.#schema.checkIsCurrent(this.#connections.run)) ? this.#saved.list(id, query) : { values: [], nextCursor: null };
  }

  protected override doList(query: ListQuery): Promise<JobPage> {
    return listJobs(this.#connections, query);
  }

  protected override doCounts(): Promise<JobCounts> {
    return this.#counter.counts();
  }

  protected override doQueues(): Promise<QueueCounts[]> {
    return this.#counter.queues();
  }

  protected override doQueueStates(): Promise<QueueStates> {
    return this.#counter.queueStates();
  }

  protected override doBacklog(): Promise<Backlog[]> {
    return this.#counter.backlog();
  }

  protected override doPause(queue: string, paused: boolean): Promise<void> {
    return paused ? this.#operator.pause(queue) : this.#operator.resume(queue);
  }

  protected override async doCancel(id: string): Promise<JobRecord> {
    const job = await this.#operator.cancel(id);
    this.emit({ type: 'ended', id });
    return job;
  }

  protected override doPromote(id: string): Promise<JobRecord> {
    return this.#operator.promote(id);
  }

  protected override doRedrive(id: string): Promise<JobRecord> {
    return this.#operator.redrive(id);
  }

  protected override async doForget(id: string): Promise<JobRecord> {
    const job = await this.#operator.forget(id);
    this.emit({ type: 'ended', id });
    return job;
  }

  protected override doPrune(policy: PrunePolicy): Promise<number> {
    return this.#operator.prune(policy);
  }

  protected override doSchedules(query: ScheduleQuery): Promise<ScheduleRecord[]> {
    return this.#operator.schedules(query);
  }

  protected override doChangeSchedule(change: ScheduleChange): Promise<boolean> {
    return this.#operator.changeSchedule(change);
  }
}

/** Creates an unopened adapter, for `StorageModule.forRoot({ adapter: postgres({ url }) })`. Throws `invalid_argument` for a bad option. */
export function postgres(options: PostgresStorageOptions = {}): PostgresStorageAdapter {
  return new PostgresStorageAdapter(options);
}
