import { randomBytes } from 'node:crypto';
import { hasCode, InvalidArgumentError, LIMITS, OrchdError, StorageAdapter, systemClock, tooManySchedules } from '../../contract/index.js';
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
  JobState,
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
  Transaction,
} from '../../contract/index.js';
import { PendingClaims, type ClaimReply } from '../../shared/pending-claims.js';
import { ApplicationTransaction } from './application-transaction.js';
import { ClaimCalls } from './claim-calls.js';
import { DeliveryCalls, type Settle } from './delivery-calls.js';
import { Enqueuer } from './enqueuer.js';
import { importJobs } from './import-calls.js';
import { JobCounter } from './job-counter.js';
import { listJobs } from './job-lister.js';
import { JobNotifier } from './job-notifier.js';
import { LockWaits } from './lock-waits.js';
import { prepareSchema } from './migrations.js';
import { PostgresConnections, type ConnectionOptions } from './postgres-connections.js';
import {
  checkConnections,
  checkNotify,
  checkPostgresUrl,
  checkSchema,
  DEFAULT_URL,
  notifyIn,
  type PostgresStorageOptions,
} from './postgres-options.js';
import { decodeJob, decodeText, encodeText, type JobRow } from './row-codec.js';
import { probe, ServerWatch } from './server-watch.js';
import { isPassing } from './server-errors.js';
import { WAIT } from './sql/claim.js';
import { GET } from './sql/look.js';
import { CANCEL, FORGET, PAUSE, PRUNE, PROMOTE_ONE, REDRIVE, RESUME } from './sql/operate.js';
import { CHANGE_SCHEDULE, FIND_SCHEDULES } from './sql/schedules.js';
import { REAP } from './sql/settle.js';
import type { Statement } from './sql/statement.js';

const RETRY_OPEN_MS = 250;
const LOOKUP_CONNECTIONS = 2;
const REASONS: Readonly<Record<RequeueReason, string>> = {
  hung: 'the worker showed no sign of life',
  lease_expired: 'the lease ended: the worker, or its process, is gone',
};

/**
 * Jobs in a table of PostgreSQL, shared by any number of processes. The rules are in sql/: each transition is one statement, which is a
 * transaction of its own. `docs/postgres.md` says what it promises.
 *
 * open() waits for a server that is not there, until close(); it rejects `storage_unavailable` for one that is unfit or refuses the user.
 */
export class PostgresStorageAdapter extends StorageAdapter implements JobImporter {
  readonly #clock: Clock;
  readonly #options: ConnectionOptions;
  readonly #process = randomBytes(8).toString('hex');
  readonly #watch: ServerWatch;
  readonly #notifier: JobNotifier;
  readonly #notify: boolean;
  readonly #warn: PostgresStorageOptions['warn'];
  /** The leases that this process holds, for the events about them: epochs by job. */
  readonly #leases = new Map<string, number>();
  #pending!: PendingClaims;
  #connections!: PostgresConnections;
  /** For lists, counts and pruning. */
  #lookups!: PostgresConnections;
  #counter!: JobCounter;
  #locks!: LockWaits;
  #enqueuer!: Enqueuer;
  #claims!: ClaimCalls;
  #deliveries!: DeliveryCalls;
  #durability: Durability = 'unknown';

  constructor(options: PostgresStorageOptions = {}) {
    super();
    this.#clock = options.clock ?? systemClock;
    this.#options = {
      url: checkPostgresUrl(options.url ?? DEFAULT_URL),
      schema: checkSchema(options.schema ?? 'orchd'),
      connections: checkConnections(options.connections ?? 10),
    };
    this.#watch = new ServerWatch(this.#clock, options.warn ?? (() => undefined));
    this.#notify = checkNotify(options.notify ?? notifyIn(this.#options.url));
    this.#warn = options.warn;
    this.#notifier = new JobNotifier({
      ...this.#options,
      clock: this.#clock,
      jobsCame: (queue) => this.#pending.wake(queue),
      listensAgain: () => this.#pending.wakeAll(),
      cancelRequested: (lease) => this.#leases.get(lease.id) === lease.epoch && this.emit({ type: 'cancel_requested', lease }),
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
    };
  }

  health(): StorageHealth {
    return this.#watch.health(this.lifecycle);
  }

  protected override async doOpen(): Promise<void> {
    const facts = await this.#prepare();
    this.#durability = !facts.fsync ? 'os' : facts.replicated ? 'replicated' : 'fsync';
    const { sharesSessions } = facts;
    if (sharesSessions && this.#notify) this.#warn?.('a pooler in transaction mode passes on no notifications: workers poll for jobs', {});
    this.#pending = new PendingClaims({
      clock: this.#clock,
      ask: (request) => this.#ask(request),
      giveBack: (jobs) => Promise.all(jobs.map((job) => this.doRelease(job, 0))), // where that fails, their leases end
      announce: this.#notify && !sharesSessions ? (queue, forMs) => this.#connections.run(WAIT, [queue, this.#process, forMs]) : null,
    });
    this.#connections = new PostgresConnections({ ...this.#options, sharesSessions });
    this.#lookups = new PostgresConnections({ ...this.#options, sharesSessions, connections: LOOKUP_CONNECTIONS, plansEachTime: true });
    this.#counter = new JobCounter(this.#lookups.run, this.#clock);
    this.#claims = new ClaimCalls(this.#connections);
    this.#locks = new LockWaits(this.#clock);
    this.#enqueuer = new Enqueuer(this.#connections.run, this.#locks);
    this.#deliveries = new DeliveryCalls(this.#connections.run, this.#locks);
    try {
      if (!sharesSessions) await this.#notifier.start();
    } catch (error) {
      await this.#closeConnections();
      throw error;
    }
    this.#watch.start(() => probe(this.#connections.run, this.#process));
    this.#pending.open();
  }

  async #prepare(): ReturnType<typeof prepareSchema> {
    for (;;) {
      try {
        return await prepareSchema(this.#options);
      } catch (error) {
        if (!isPassing(error) || this.isClosing) throw error;
        this.#watch.failed(error, { isOpening: true });
      }
      await new Promise<void>((resolve) => void this.#clock.setTimer(RETRY_OPEN_MS, resolve));
      if (this.isClosing) throw new OrchdError('storage_unavailable', 'closed before PostgreSQL was there');
    }
  }

  protected override async doClose(): Promise<void> {
    this.#watch.stop();
    this.#pending.close();
    await Promise.all([this.#enqueuer.idle(), this.#deliveries.idle(), this.#notifier.stop()]);
    await this.#closeConnections();
    this.#leases.clear();
  }

  async #closeConnections(): Promise<void> {
    await Promise.all([this.#connections.close(), this.#lookups.close()]);
  }

  protected override async doEnqueue(jobs: readonly CheckedJob[], transaction?: Transaction): Promise<EnqueueOutcome[]> {
    if (transaction !== undefined) return [...(await new ApplicationTransaction(transaction, this.#options.schema).enqueue(jobs))];
    try {
      return [...(await this.#enqueuer.enqueue(jobs))];
    } catch (error) {
      if (hasCode(error, 'storage_full')) this.#watch.failed(error);
      throw error;
    }
  }

  importJobs(jobs: readonly MovedJob[], epochFloor: number): Promise<ImportOutcome[]> {
    return this.call(() => importJobs(this.#connections.run, jobs, epochFloor));
  }

  protected override doClaim(request: ClaimRequest): Promise<JobRecord[]> {
    return this.#pending.claim(request);
  }

  async #ask(request: ClaimRequest): Promise<ClaimReply> {
    const reply = await this.#claims.claim(request);
    for (const { id, epoch } of reply.jobs) this.#leases.set(id, epoch);
    return reply;
  }

  protected override async doExtend(requests: readonly ExtendRequest[], leaseMs: number): Promise<ExtendOutcome[]> {
    const outcomes = await Promise.all(requests.map((request) => this.#deliveries.extend(request, leaseMs)));
    outcomes.forEach((outcome, i) => outcome === 'lost' && this.#leaseEnded(requests[i]!.lease));
    return outcomes;
  }

  protected override async doAck(lease: Lease, result: string | null, transaction?: Transaction): Promise<void> {
    if (transaction !== undefined) {
      const isHeld = await new ApplicationTransaction(transaction, this.#options.schema).ack(lease, result);
      this.#leaseEnded(lease); // or nearly so: a cancellation is refused from now on, or comes with the next extend
      if (isHeld) return;
      throw leaseLost(lease);
    }
    return this.#end(lease, this.#deliveries.ack(lease, result));
  }

  protected override doNack(lease: Lease, error: JobError, disposition: NackDisposition): Promise<void> {
    const how = 'dead' in disposition ? { dead: true } : { delayMs: disposition.retryInMs };
    return this.#settle({ lease, verb: 'nack', error, ...how, sameCall: [error.code, error.message, how] });
  }

  protected override doRelease(lease: Lease, inMs: number): Promise<void> {
    return this.#settle({ lease, verb: 'release', delayMs: inMs, sameCall: [inMs] });
  }

  protected override doRequeue(lease: Lease, reason: RequeueReason, message = REASONS[reason]): Promise<void> {
    return this.#settle({ lease, verb: 'requeue', error: { code: reason, message }, sameCall: [reason] });
  }

  #settle(settle: Settle): Promise<void> {
    return this.#end(settle.lease, this.#deliveries.settle(settle));
  }

  async #end(lease: Lease, settled: Promise<boolean>): Promise<void> {
    const isDone = await settled;
    this.#leaseEnded(lease);
    this.emit({ type: 'ended', id: lease.id });
    if (!isDone) throw leaseLost(lease);
  }

  #leaseEnded({ id, epoch }: Lease): void {
    if (this.#leases.get(id) === epoch) this.#leases.delete(id);
  }

  protected override async doReap(limit: number): Promise<number> {
    const jobs = await this.#connections.run<{ id: string }>(REAP, [limit, REASONS.lease_expired]);
    for (const { id } of jobs) this.emit({ type: 'ended', id });
    return jobs.length;
  }

  protected override async doGet(id: string): Promise<JobRecord | null> {
    const [row] = await this.#connections.run<JobRow>(GET, [id]);
    return row === undefined ? null : decodeJob(row);
  }

  protected override doList(query: ListQuery): Promise<JobPage> {
    return listJobs(this.#lookups, query);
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

  protected override async doPause(queue: string, paused: boolean): Promise<void> {
    if (!paused) return void (await this.#connections.run(RESUME, [queue]));
    const [answer] = await this.#connections.run<{ paused: boolean }>(PAUSE, [queue]);
    if (answer!.paused) return;
    throw new InvalidArgumentError('queue', `cannot be paused: ${LIMITS.pausedQueues} queues are paused already, which is the limit`);
  }

  protected override async doCancel(id: string): Promise<JobRecord> {
    const refusal = (state: JobState) => new OrchdError('already_finished', `job ${id} is already ${state}`);
    const job = await this.#locks.run((lockTimeout) => this.#operate(CANCEL, id, refusal, lockTimeout));
    this.emit({ type: 'ended', id });
    return job;
  }

  protected override async doPromote(id: string): Promise<JobRecord> {
    const [row] = await this.#connections.run<JobRow>(PROMOTE_ONE, [id]);
    const job = row === undefined ? await this.doGet(id) : decodeJob(row);
    if (job === null) throw new OrchdError('not_found', `there is no job ${id}`);
    if (job.finishedAt !== null) throw new OrchdError('already_finished', `job ${id} is already ${job.state}`);
    return job;
  }

  protected override doRedrive(id: string): Promise<JobRecord> {
    return this.#operate(REDRIVE, id, (state) => new OrchdError('not_dead', `job ${id} is ${state}, not dead`));
  }

  protected override async doForget(id: string): Promise<JobRecord> {
    const job = await this.#operate(FORGET, id, (state) => new OrchdError('not_finished', `job ${id} is ${state}`));
    this.emit({ type: 'ended', id });
    return job;
  }

  /** A statement that changes one job and shows it, or does nothing where its state forbids that. */
  async #operate(statement: Statement, id: string, refusal: (state: JobState) => OrchdError, ...values: string[]): Promise<JobRecord> {
    const [row] = await this.#connections.run<JobRow>(statement, [id, ...values]);
    if (row !== undefined) return decodeJob(row);
    const job = await this.doGet(id);
    throw job === null ? new OrchdError('not_found', `there is no job ${id}`) : refusal(job.state);
  }

  protected override async doPrune({ keepFinishedMs, keepFinished, keepDeadMs }: PrunePolicy): Promise<number> {
    return (await this.#lookups.run(PRUNE, [keepFinishedMs, keepFinished, keepDeadMs])).length;
  }

  protected override async doSchedules({ name, dueBy }: ScheduleQuery): Promise<ScheduleRecord[]> {
    const rows = await this.#lookups.run<ScheduleRecord>(FIND_SCHEDULES, [name ?? null, dueBy ?? null]);
    return rows.map((row) => ({ ...row, text: decodeText(row.text) }));
  }

  protected override async doChangeSchedule({ name, expected, next }: ScheduleChange): Promise<boolean> {
    const values = [name, expected && encodeText(expected), next && encodeText(next.text), next?.dueAt ?? null];
    const [answer] = await this.#connections.run<{ changed: boolean; too_many: boolean }>(CHANGE_SCHEDULE, values);
    if (answer!.too_many) throw tooManySchedules();
    return answer!.changed;
  }
}

function leaseLost({ id, epoch }: Lease): OrchdError {
  return new OrchdError('lease_lost', `the lease of job ${id} with epoch ${epoch} has ended`);
}

/** The adapter in one word, for `StorageModule.forRoot({ adapter: postgres({ url }) })`. Not opened. */
export function postgres(options: PostgresStorageOptions = {}): PostgresStorageAdapter {
  return new PostgresStorageAdapter(options);
}
