import { randomBytes } from 'node:crypto';
import { hasCode, InvalidArgumentError, LIMITS, OrchdError, StorageAdapter, systemClock } from '../../contract/index.js';
import type { Backlog, CheckedJob, ClaimRequest, Clock, EnqueueOutcome, ExtendOutcome, ExtendRequest } from '../../contract/index.js';
import type { ImportOutcome, JobCounts, JobError, JobImporter, JobPage, JobRecord, JobState, Lease } from '../../contract/index.js';
import type { ListQuery, MovedJob, NackDisposition, PrunePolicy, QueueCounts, QueueStates, RequeueReason } from '../../contract/index.js';
import type { SavedPage, SavedQuery, ScheduleChange, ScheduleQuery, ScheduleRecord } from '../../contract/index.js';
import type { StorageCapabilities, StorageHealth } from '../../contract/index.js';
import { PendingClaims, type ClaimReply } from '../../shared/pending-claims.js';
import type { ClaimStep, ClaimStepReply } from './claim-calls.js';
import { CommandBatcher, ConcurrencyLimiter, MAX_WEIGHT } from './command-batcher.js';
import { RedisConnections } from './connection/redis-connections.js';
import { replyCode } from './connection/reply-errors.js';
import { ackOp, extendOp, nackOp, progressOp, releaseOp, requeueOp, saveOp, waitForChildrenOp } from './delivery-ops.js';
import { DeliveryReply, leaseLost, weighOp, type DeliveryOp } from './delivery-ops.js';
import { decodeReply, weighCall, type EnqueueCall, type EnqueueReply } from './enqueue-calls.js';
import { HeldLeases } from './held-leases.js';
import { IndexRepair } from './index-repair.js';
import { listJobs } from './job-lister.js';
import { JobNotifier } from './job-notifier.js';
import { KeyNames } from './key-names.js';
import { LastKnown } from './last-known.js';
import { ReadCalls } from './read-calls.js';
import { Reaper } from './reaper.js';
import { DEFAULT_PREFIX, type RedisStorageOptions } from './redis-options.js';
import { applyScheduleChange, findSchedules } from './schedule-calls.js';
import { ScriptCalls, type JobAction } from './script-calls.js';

/** New jobs are rejected while earlier ones have waited this long to be sent. A dozen concurrent large batches stay below it. */
const MAX_ENQUEUE_WAIT_MS = 5000;
/** A read fails with `storage_slow` if Redis has not replied within this time (R14). */
const READ_TIMEOUT_MS = 1000;
/** The number of jobs that one script call deletes. */
const PRUNE_STEP = 250;

/**
 * Stores jobs in Redis, where any number of processes can share them. Every state transition is one atomic Lua script. `docs/storage.md`
 * describes the guarantees, and KEYS.md the stored format.
 *
 * If Redis is unreachable, `open()` waits for it until `close()` is called. It rejects with `storage_unavailable` if the server is too old
 * or evicts keys.
 */
export class RedisStorageAdapter extends StorageAdapter implements JobImporter {
  readonly #clock: Clock;
  readonly #random: () => number;
  readonly #connections: RedisConnections;
  readonly #calls: ScriptCalls;
  readonly #reads: ReadCalls;
  /** Limits concurrent listings, because their replies can be large and all other replies queue behind them. */
  readonly #largeReads: ReadCalls;
  readonly #enqueues: CommandBatcher<EnqueueCall, EnqueueReply>;
  readonly #claims: CommandBatcher<ClaimStep, ClaimStepReply>;
  readonly #deliveries: CommandBatcher<DeliveryOp, number>;
  readonly #pending: PendingClaims;
  readonly #notifier: JobNotifier;
  readonly #held: HeldLeases;
  readonly #repair: IndexRepair;
  readonly #reaper: Reaper;
  readonly #counts: LastKnown<JobCounts>;
  readonly #queues: LastKnown<QueueCounts[]>;
  readonly #backlog: LastKnown<Backlog[]>;

  constructor(options: RedisStorageOptions = {}) {
    super();
    const { clock = systemClock, random = Math.random, warn = () => undefined } = options;
    this.#clock = clock;
    this.#random = random;
    const names = new KeyNames(options.prefix ?? DEFAULT_PREFIX);
    const processId = randomBytes(6).toString('hex');
    const held = (this.#held = new HeldLeases(clock));
    const repair = (): void => this.#repair.request();
    this.#connections = new RedisConnections({
      options,
      names,
      processId,
      clock,
      random,
      held,
      warn,
      repair,
      onReady: () => this.#pending.wakeAll(),
      onControlPosition: (entry) => this.#notifier.setControlPosition(entry),
    });
    const { commands, blocking } = this.#connections;
    this.#repair = new IndexRepair({ client: commands, names, processId, held, clock });

    const run: typeof commands.run = (script, args) =>
      commands.run(script, args).catch((error: unknown) => {
        // A script that failed partway may have left a job out of its indexes.
        if (hasCode(error, 'outcome_unknown') && replyCode(error.cause) !== '') repair();
        if (hasCode(error, 'storage_unavailable')) this.#connections.probeNow();
        throw error;
      });
    this.#calls = new ScriptCalls({ run }, processId);
    this.#reads = new ReadCalls({ run });
    const lists = new ConcurrencyLimiter(() => false);
    this.#largeReads = new ReadCalls({ run: (script, args) => lists.run(() => commands.run(script, args)) });
    this.#counts = new LastKnown(clock, () => this.#withReadTimeout(this.#reads.counts()));
    this.#queues = new LastKnown(clock, () => this.#withReadTimeout(this.#reads.queues()));
    this.#backlog = new LastKnown(clock, () => this.#withReadTimeout(this.#largeReads.backlog()));

    const limiter = new ConcurrencyLimiter(() => this.#connections.durability === 'fsync');
    this.#enqueues = new CommandBatcher({
      limiter,
      send: (calls) => this.#calls.enqueue(calls),
      weigh: weighCall,
      maxWaitMs: MAX_ENQUEUE_WAIT_MS,
    });
    this.#deliveries = new CommandBatcher({ limiter, send: (ops) => this.#calls.deliver(ops), weigh: weighOp });
    this.#claims = new CommandBatcher({ limiter, send: (ops) => this.#calls.claim(ops, repair), weigh: ({ limit }) => limit });
    this.#pending = new PendingClaims({
      clock,
      ask: (request) => this.#claimNow(request),
      // If the release fails, the job is released after the next reconnect, or reaped.
      giveBack: (jobs) => Promise.all(jobs.map((job) => this.doRelease(job, 0).catch(() => held.ended(job)))),
      announce: () => Promise.resolve(), // Every process already watches the streams.
    });
    this.#notifier = new JobNotifier({
      blocking,
      commands,
      names,
      clock,
      onJobs: (queue) => this.#pending.wake(queue),
      onAnyQueue: () => this.#pending.wakeAll(),
      onCancelRequested: (lease) => held.has(lease) && this.emit({ type: 'cancel_requested', lease }),
    });
    this.#reaper = new Reaper({
      calls: this.#calls,
      held,
      clock,
      random,
      onClockJump: (byMs) => {
        warn('the Redis clock jumped', { by_ms: byMs });
        if (byMs < 0) this.#repair.shortenDelays().catch(() => undefined);
      },
    });
  }

  get capabilities(): StorageCapabilities {
    return {
      kind: 'redis',
      durability: this.#connections.durability,
      shared: true,
      persistent: true,
      types: true,
      newestFirst: true,
      lastEndedFirst: true,
      promotes: true,
      earlierErrors: true,
      meta: true,
      schedules: true,
      steps: true,
      groups: true,
      unique: true,
      children: true,
    };
  }

  health(): StorageHealth {
    const { lifecycle } = this;
    const rest = { replay: null, figures: {} };
    if (lifecycle === 'opening') return { state: lifecycle, writable: false, reason: this.#connections.openingStatus, ...rest };
    if (lifecycle !== 'open') return { state: lifecycle, writable: false, reason: `the storage is ${lifecycle}`, ...rest };
    const unwritable = this.#connections.unwritable();
    return { state: unwritable?.full ? 'full' : 'open', writable: unwritable === null, reason: unwritable?.reason ?? null, ...rest };
  }

  importJobs(jobs: readonly MovedJob[], epochFloor: number): Promise<ImportOutcome[]> {
    return this.call(() => this.#calls.importJobs(jobs, epochFloor));
  }

  /** Closes the storage. If `open()` is still waiting for Redis, it rejects. */
  override close(): Promise<void> {
    this.#connections.stopWaiting();
    return super.close();
  }

  protected override async doOpen(): Promise<void> {
    await this.#connections.open();
    await this.#reaper.observeClock();
    this.#repair.start();
    this.#pending.open();
    this.#notifier.start();
  }

  protected override async doClose(): Promise<void> {
    this.#pending.close();
    await Promise.all([this.#enqueues.idle(), this.#claims.idle(), this.#deliveries.idle(), this.#notifier.stop()]);
    await this.#repair.stop();
    await this.#connections.close();
    this.#held.clear();
  }

  protected override async doEnqueue(jobs: readonly CheckedJob[]): Promise<EnqueueOutcome[]> {
    return decodeReply(jobs, await this.#enqueues.push(jobs));
  }

  protected override doClaim(request: ClaimRequest): Promise<JobRecord[]> {
    return this.#pending.claim(request);
  }

  /** Splits a large claim into steps so that no script blocks Redis. It stops at the first step that finds fewer jobs than requested. */
  async #claimNow(request: ClaimRequest): Promise<ClaimReply> {
    const jobs: JobRecord[] = [];
    for (;;) {
      const limit = Math.min(MAX_WEIGHT, request.limit - jobs.length);
      const sentAtMs = this.#clock.monoMs();
      let reply: ClaimStepReply;
      try {
        reply = await this.#claims.push({ ...request, limit, promote: jobs.length === 0 });
      } catch (error) {
        if (jobs.length > 0) return { jobs, lookAgainInMs: null };
        throw error;
      }
      if (reply === null) continue;
      const limitedQueue = request.maxActive === undefined ? undefined : request.queue;
      for (const job of reply.jobs) this.#held.add(job, request.leaseMs, sentAtMs, limitedQueue);
      jobs.push(...reply.jobs);
      if (jobs.length === 0 && request.waitMs) this.#notifier.watch(request.queue, reply.ends);
      if (reply.jobs.length < limit || jobs.length === request.limit) return { jobs, lookAgainInMs: reply.lookAgainInMs };
    }
  }

  protected override async doExtend(requests: readonly ExtendRequest[], leaseMs: number): Promise<ExtendOutcome[]> {
    const sentAtMs = this.#clock.monoMs();
    const replies = requests.map((request) => {
      const progress = progressOp(request);
      if (progress !== null) this.#deliveries.push(progress).catch(() => undefined); // The extend in the same batch reports any failure.
      return this.#deliveries.push(extendOp(request.lease, leaseMs));
    });
    const outcomes = await Promise.all(replies);
    return outcomes.map((outcome, i) => {
      const { lease } = requests[i]!;
      if (outcome === DeliveryReply.lost) {
        this.#held.ended(lease);
        return 'lost';
      }
      this.#held.extended(lease, leaseMs, sentAtMs);
      return outcome === DeliveryReply.cancelRequested ? 'cancel_requested' : 'held';
    });
  }

  protected override doAck(lease: Lease, result: string | null): Promise<void> {
    return this.#settle(lease, ackOp(lease, result));
  }

  protected override doNack(lease: Lease, error: JobError, disposition: NackDisposition): Promise<void> {
    return this.#settle(lease, nackOp(lease, error, disposition));
  }

  protected override doRelease(lease: Lease, inMs: number): Promise<void> {
    return this.#settle(lease, releaseOp(lease, inMs));
  }

  protected override doWaitForChildren(lease: Lease, timeoutMs: number): Promise<void> {
    return this.#settle(lease, waitForChildrenOp(lease, timeoutMs));
  }

  protected override async doSave(lease: Lease, name: string, text: string): Promise<void> {
    if ((await this.#deliveries.push(saveOp(lease, name, text))) === DeliveryReply.lost) throw leaseLost(lease);
  }

  protected override doRequeue(lease: Lease, reason: RequeueReason, message = ''): Promise<void> {
    return this.#settle(lease, requeueOp(lease, reason, this.#random(), message));
  }

  protected override doReap(limit: number): Promise<number> {
    this.#held.sweep();
    return this.#reaper.reap(limit);
  }

  protected override doGet(id: string): Promise<JobRecord | null> {
    return this.#withReadTimeout(this.#reads.getWithChildren(id));
  }

  protected override doGetByKey(type: string, key: string): Promise<JobRecord | null> {
    return this.#withReadTimeout(this.#reads.getByKey(type, key));
  }

  protected override doSaved(id: string, query: Required<SavedQuery>): Promise<SavedPage> {
    return this.#largeReads.saved(id, query);
  }

  protected override doList(query: ListQuery): Promise<JobPage> {
    return listJobs(this.#largeReads, query, this.#clock);
  }

  protected override doCounts(): Promise<JobCounts> {
    return this.#counts.get();
  }

  protected override doQueues(): Promise<QueueCounts[]> {
    return this.#queues.get();
  }

  protected override doQueueStates(): Promise<QueueStates> {
    return this.#largeReads.queueStates();
  }

  protected override doBacklog(): Promise<Backlog[]> {
    return this.#backlog.get();
  }

  protected override async doPause(queue: string, paused: boolean): Promise<void> {
    const succeeded = await this.#calls.pause(queue, paused);
    this.#queues.invalidate();
    if (succeeded) return;
    throw new InvalidArgumentError('queue', `cannot be paused: the limit of ${LIMITS.pausedQueues} paused queues has been reached`);
  }

  protected override doCancel(id: string): Promise<JobRecord> {
    return this.#act('cancel', id);
  }

  protected override doPromote(id: string): Promise<JobRecord> {
    return this.#act('promote', id);
  }

  protected override doRedrive(id: string): Promise<JobRecord> {
    return this.#act('redrive', id);
  }

  protected override doForget(id: string): Promise<JobRecord> {
    return this.#act('forget', id);
  }

  protected override async doPrune(policy: PrunePolicy): Promise<number> {
    let total = 0;
    while (total < LIMITS.prune) {
      const step = Math.min(PRUNE_STEP, LIMITS.prune - total);
      const deleted = await this.#calls.prune(policy, step);
      total += deleted;
      if (deleted < step) break;
    }
    return total;
  }

  protected override doSchedules(query: ScheduleQuery): Promise<ScheduleRecord[]> {
    return findSchedules({ run: (script, args) => this.#withReadTimeout(this.#connections.commands.run(script, args)) }, query);
  }

  protected override doChangeSchedule(change: ScheduleChange): Promise<boolean> {
    return applyScheduleChange(this.#connections.commands, change);
  }

  async #act(action: JobAction, id: string): Promise<JobRecord> {
    const reply = await this.#calls.act(action, id);
    if (action === 'cancel' || action === 'forget') this.emit({ type: 'ended', id });
    if (typeof reply === 'object') return reply;
    throw reply === 'missing' ? new OrchdError('not_found', `there is no job ${id}`) : wrongState(action, id, reply);
  }

  async #settle(lease: Lease, op: DeliveryOp): Promise<void> {
    const reply = await this.#deliveries.push(op);
    const limitedQueue = this.#held.ended(lease);
    if (limitedQueue !== undefined) this.#pending.wake(limitedQueue);
    this.emit({ type: 'ended', id: lease.id });
    if (reply === DeliveryReply.lost) throw leaseLost(lease);
  }

  #withReadTimeout<T>(reading: Promise<T>): Promise<T> {
    return new Promise((resolve, reject) => {
      const slow = (): void => reject(new OrchdError('storage_slow', `Redis did not reply within ${READ_TIMEOUT_MS} ms`));
      // If this process was blocked, the reply may already have arrived. setImmediate lets it be read first.
      const cancel = this.#clock.setTimer(READ_TIMEOUT_MS, () => setImmediate(slow));
      reading.then(resolve, reject).finally(cancel);
    });
  }
}

function wrongState(action: JobAction, id: string, state: JobState): OrchdError {
  if (action === 'redrive') return new OrchdError('not_dead', `job ${id} is ${state}, not dead`);
  if (action === 'forget') return new OrchdError('not_finished', `job ${id} is ${state}`);
  return new OrchdError('already_finished', `job ${id} is already ${state}`);
}

/** Creates an unopened Redis storage, for use as `StorageModule.forRoot({ adapter: redisStreams({ url }) })`. */
export function redisStreams(options: RedisStorageOptions = {}): RedisStorageAdapter {
  return new RedisStorageAdapter(options);
}
