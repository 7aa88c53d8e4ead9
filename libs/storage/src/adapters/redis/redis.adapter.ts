import { randomBytes } from 'node:crypto';
import { hasCode, InvalidArgumentError, LIMITS, OrchdError, StorageAdapter, systemClock } from '../../contract/index.js';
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
} from '../../contract/index.js';
import { PendingClaims, type ClaimReply } from '../../shared/pending-claims.js';
import { CommandBatcher, ConcurrencyLimiter, MAX_WEIGHT } from './command-batcher.js';
import { RedisConnections } from './connection/redis-connections.js';
import { replyCode } from './connection/reply-errors.js';
import {
  ackOp,
  CANCEL_REQUESTED,
  extendOp,
  LOST,
  nackOp,
  progressOp,
  releaseOp,
  requeueOp,
  weighOp,
  type DeliveryOp,
} from './delivery-ops.js';
import { decodeReply, weighCall, type EnqueueCall, type EnqueueReply } from './enqueue-calls.js';
import { HeldLeases } from './held-leases.js';
import { IndexRepair } from './index-repair.js';
import { listJobs } from './job-lister.js';
import { JobNotifier } from './job-notifier.js';
import { KeyNames } from './key-names.js';
import { Reaper } from './reaper.js';
import { RecentAnswer } from './recent-answer.js';
import { DEFAULT_PREFIX, type RedisStorageOptions } from './redis-options.js';
import { applyScheduleChange, findSchedules } from './schedule-calls.js';
import { ScriptCalls, type HandOut, type HandOutReply, type Operated } from './script-calls.js';

/** New jobs are refused while others have waited for longer to be sent; a dozen large batches at a time are no reason to. */
const ENQUEUE_PATIENCE_MS = 5000;
/** A read that Redis has not answered by then is refused: a look at jobs does not wait longer (R14). */
const READ_PATIENCE_MS = 1000;
/** Jobs that one script call goes through. */
const PRUNE_STEP = 250;

/**
 * Jobs in Redis Streams, shared by any number of processes: the rules are Lua scripts, each transition is one of them, and the hash of a
 * job is the only truth about it. KEYS.md describes what stands in Redis; `docs/storage.md` what it promises.
 *
 * open() waits for a Redis that is not there, until close(); it rejects `storage_unavailable` for one that is unfit (too old, evicting).
 */
export class RedisStorageAdapter extends StorageAdapter implements JobImporter {
  readonly #clock: Clock;
  readonly #random: () => number;
  readonly #connections: RedisConnections;
  readonly #calls: ScriptCalls;
  /** For lists, few at a time: their answers may be long, and all others wait behind them. */
  readonly #listCalls: ScriptCalls;
  readonly #enqueues: CommandBatcher<EnqueueCall, EnqueueReply>;
  readonly #handOuts: CommandBatcher<HandOut, HandOutReply>;
  readonly #deliveries: CommandBatcher<DeliveryOp, number>;
  readonly #pending: PendingClaims;
  readonly #notifier: JobNotifier;
  readonly #held: HeldLeases;
  readonly #repair: IndexRepair;
  readonly #reaper: Reaper;
  readonly #counts: RecentAnswer<JobCounts>;
  readonly #queues: RecentAnswer<QueueCounts[]>;
  readonly #backlog: RecentAnswer<Backlog[]>;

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
      ready: () => this.#pending.wakeAll(),
      controlEnds: (at) => this.#notifier.controlEnds(at),
    });
    const { commands, blocking } = this.#connections;
    this.#repair = new IndexRepair({ client: commands, names, processId, held, clock });

    const run: typeof commands.run = (script, args) =>
      commands.run(script, args).catch((error: unknown) => {
        // A script that ended in the middle may have left a job out of its indexes.
        if (hasCode(error, 'outcome_unknown') && replyCode(error.cause) !== '') repair();
        if (hasCode(error, 'storage_unavailable')) this.#connections.refused();
        throw error;
      });
    this.#calls = new ScriptCalls({ run }, processId);
    const lists = new ConcurrencyLimiter(() => false);
    this.#listCalls = new ScriptCalls({ run: (script, args) => lists.run(() => commands.run(script, args)) }, processId);
    this.#counts = new RecentAnswer(clock, () => this.#patiently(this.#calls.counts()));
    this.#queues = new RecentAnswer(clock, () => this.#patiently(this.#calls.queues()));
    this.#backlog = new RecentAnswer(clock, () => this.#patiently(this.#listCalls.backlog()));

    const limiter = new ConcurrencyLimiter(() => this.#connections.durability === 'fsync');
    this.#enqueues = new CommandBatcher({
      limiter,
      send: (calls) => this.#calls.enqueue(calls),
      weigh: weighCall,
      patienceMs: ENQUEUE_PATIENCE_MS,
    });
    this.#deliveries = new CommandBatcher({ limiter, send: (ops) => this.#calls.deliver(ops), weigh: weighOp });
    this.#handOuts = new CommandBatcher({ limiter, send: (ops) => this.#calls.claim(ops, repair), weigh: ({ limit }) => limit });
    this.#pending = new PendingClaims({
      clock,
      ask: (request) => this.#ask(request),
      // Where that fails the job is given back when Redis is found again, or reaped.
      giveBack: (jobs) => Promise.all(jobs.map((job) => this.doRelease(job, 0).catch(() => held.ended(job)))),
      announce: () => Promise.resolve(), // every process is told of all new jobs
    });
    this.#notifier = new JobNotifier({
      blocking,
      commands,
      names,
      clock,
      jobsCame: (queue) => this.#pending.wake(queue),
      jobsMayHaveCome: () => this.#pending.wakeAll(),
      cancelRequested: (lease) => held.has(lease) && this.emit({ type: 'cancel_requested', lease }),
    });
    this.#reaper = new Reaper({
      calls: this.#calls,
      held,
      clock,
      random,
      clockWasSet: (byMs) => {
        warn('the clock of Redis was set', { by_ms: byMs });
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
    };
  }

  health(): StorageHealth {
    const { lifecycle } = this;
    const rest = { replay: null, figures: {} };
    if (lifecycle === 'opening') return { state: lifecycle, writable: false, reason: this.#connections.waitsFor, ...rest };
    if (lifecycle !== 'open') return { state: lifecycle, writable: false, reason: `the storage is ${lifecycle}`, ...rest };
    const unwritable = this.#connections.unwritable();
    return { state: unwritable?.full ? 'full' : 'open', writable: unwritable === null, reason: unwritable?.reason ?? null, ...rest };
  }

  importJobs(jobs: readonly MovedJob[], epochFloor: number): Promise<ImportOutcome[]> {
    return this.call(() => this.#calls.importJobs(jobs, epochFloor));
  }

  /** Ends a wait for Redis too; then open() rejects. */
  override close(): Promise<void> {
    this.#connections.stopWaiting();
    return super.close();
  }

  protected override async doOpen(): Promise<void> {
    await this.#connections.open();
    await this.#reaper.begin();
    this.#repair.start();
    this.#pending.open();
    this.#notifier.start();
  }

  protected override async doClose(): Promise<void> {
    this.#pending.close();
    await Promise.all([this.#enqueues.idle(), this.#handOuts.idle(), this.#deliveries.idle(), this.#notifier.stop()]);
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

  /** A large claim is several hand-outs, so that none holds Redis up; it ends with the first that finds less than it asked for. */
  async #ask(request: ClaimRequest): Promise<ClaimReply> {
    const jobs: JobRecord[] = [];
    for (;;) {
      const limit = Math.min(MAX_WEIGHT, request.limit - jobs.length);
      const sentAtMs = this.#clock.monoMs();
      let reply: HandOutReply;
      try {
        reply = await this.#handOuts.push({ ...request, limit, promote: jobs.length === 0 });
      } catch (error) {
        if (jobs.length > 0) return { jobs, lookAgainInMs: null };
        throw error;
      }
      if (reply === null) continue;
      for (const job of reply.jobs) this.#held.add(job, request.leaseMs, sentAtMs);
      jobs.push(...reply.jobs);
      if (jobs.length === 0 && request.waitMs) this.#notifier.watch(request.queue, reply.ends);
      if (reply.jobs.length < limit || jobs.length === request.limit) return { jobs, lookAgainInMs: reply.lookAgainInMs };
    }
  }

  protected override async doExtend(requests: readonly ExtendRequest[], leaseMs: number): Promise<ExtendOutcome[]> {
    const sentAtMs = this.#clock.monoMs();
    const replies = requests.map((request) => {
      const progress = progressOp(request);
      if (progress !== null) this.#deliveries.push(progress).catch(() => undefined); // it goes with the extend, which tells what went wrong
      return this.#deliveries.push(extendOp(request.lease, leaseMs));
    });
    const outcomes = await Promise.all(replies);
    return outcomes.map((outcome, i) => {
      const { lease } = requests[i]!;
      if (outcome === LOST) {
        this.#held.ended(lease);
        return 'lost';
      }
      this.#held.extended(lease, leaseMs, sentAtMs);
      return outcome === CANCEL_REQUESTED ? 'cancel_requested' : 'held';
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

  protected override doRequeue(lease: Lease, reason: RequeueReason, message = ''): Promise<void> {
    return this.#settle(lease, requeueOp(lease, reason, this.#random(), message));
  }

  protected override doReap(limit: number): Promise<number> {
    this.#held.sweep();
    return this.#reaper.reap(limit);
  }

  protected override async doGet(id: string): Promise<JobRecord | null> {
    const [job] = await this.#patiently(this.#calls.get([id]));
    return job!;
  }

  protected override doList(query: ListQuery): Promise<JobPage> {
    return listJobs(this.#listCalls, query, this.#clock);
  }

  protected override doCounts(): Promise<JobCounts> {
    return this.#counts.get();
  }

  protected override doQueues(): Promise<QueueCounts[]> {
    return this.#queues.get();
  }

  protected override doQueueStates(): Promise<QueueStates> {
    return this.#listCalls.queueStates();
  }

  protected override doBacklog(): Promise<Backlog[]> {
    return this.#backlog.get();
  }

  protected override async doPause(queue: string, paused: boolean): Promise<void> {
    const isDone = await this.#calls.pause(queue, paused);
    this.#queues.forget();
    if (isDone) return;
    throw new InvalidArgumentError('queue', `cannot be paused: ${LIMITS.pausedQueues} queues are paused already, which is the limit`);
  }

  protected override async doCancel(id: string): Promise<JobRecord> {
    const job = this.#ended(id, await this.#calls.cancel(id));
    if (typeof job === 'object') return job;
    throw new OrchdError('already_finished', `job ${id} is already ${job}`);
  }

  protected override async doPromote(id: string): Promise<JobRecord> {
    const job = found(id, await this.#calls.promote(id));
    if (typeof job === 'object') return job;
    throw new OrchdError('already_finished', `job ${id} is already ${job}`);
  }

  protected override async doRedrive(id: string): Promise<JobRecord> {
    const job = found(id, await this.#calls.redrive(id));
    if (typeof job === 'object') return job;
    throw new OrchdError('not_dead', `job ${id} is ${job}, not dead`);
  }

  protected override async doForget(id: string): Promise<JobRecord> {
    const job = this.#ended(id, await this.#calls.forget(id));
    if (typeof job === 'object') return job;
    throw new OrchdError('not_finished', `job ${id} is ${job}`);
  }

  protected override async doPrune(policy: PrunePolicy): Promise<number> {
    let total = 0;
    while (total < LIMITS.prune) {
      const step = Math.min(PRUNE_STEP, LIMITS.prune - total);
      const gone = await this.#calls.prune(policy, step);
      total += gone;
      if (gone < step) break;
    }
    return total;
  }

  protected override doSchedules(query: ScheduleQuery): Promise<ScheduleRecord[]> {
    return findSchedules({ run: (script, args) => this.#patiently(this.#connections.commands.run(script, args)) }, query);
  }

  protected override doChangeSchedule(change: ScheduleChange): Promise<boolean> {
    return applyScheduleChange(this.#connections.commands, change);
  }

  #ended(id: string, operated: Operated): Exclude<Operated, 'missing'> {
    this.emit({ type: 'ended', id });
    return found(id, operated);
  }

  async #settle(lease: Lease, op: DeliveryOp): Promise<void> {
    const reply = await this.#deliveries.push(op);
    this.#held.ended(lease);
    this.emit({ type: 'ended', id: lease.id });
    if (reply === LOST) throw new OrchdError('lease_lost', `the lease of job ${lease.id} with epoch ${lease.epoch} has ended`);
  }

  #patiently<T>(reading: Promise<T>): Promise<T> {
    return new Promise((resolve, reject) => {
      const slow = (): void => reject(new OrchdError('storage_slow', `Redis needed more than ${READ_PATIENCE_MS} ms for an answer`));
      // Where this process was late itself, the answer may be there and is read first.
      const cancel = this.#clock.setTimer(READ_PATIENCE_MS, () => void setImmediate(slow));
      reading.then(resolve, reject).finally(cancel);
    });
  }
}

function found(id: string, operated: Operated): Exclude<Operated, 'missing'> {
  if (operated === 'missing') throw new OrchdError('not_found', `there is no job ${id}`);
  return operated;
}

/** The adapter in one word, for `StorageModule.forRoot({ adapter: redisStreams({ url }) })`. Not opened. */
export function redisStreams(options: RedisStorageOptions = {}): RedisStorageAdapter {
  return new RedisStorageAdapter(options);
}
