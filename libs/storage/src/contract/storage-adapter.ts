import {
  checkClaim,
  checkEnqueue,
  checkError,
  checkExtend,
  checkId,
  checkLease,
  checkList,
  checkNack,
  checkPrune,
  checkQueue,
  checkReason,
  checkScheduleChange,
  checkScheduleQuery,
  checkText,
} from './arguments.js';
import { checkDuration, checkLimit } from './arguments.js';
import { sumBacklogs, type Backlog } from './backlog.js';
import { MAX_TIMER_MS } from './clock.js';
import { InvalidArgumentError, OrchdError } from './errors.js';
import { JOB_STATES, LIMITS, type JobError, type JobRecord, type Lease } from './job-record.js';
import { sumQueueStates, type QueueStates } from './queue-states.js';
import type {
  CheckedJob,
  ClaimRequest,
  EnqueueOutcome,
  ExtendOutcome,
  ExtendRequest,
  JobCounts,
  JobPage,
  ListQuery,
  NackDisposition,
  NewJob,
  PrunePolicy,
  QueueCounts,
  RequeueReason,
  ScheduleChange,
  ScheduleQuery,
  ScheduleRecord,
  StorageCapabilities,
  StorageEvent,
  StorageHealth,
  StorageState,
  Transaction,
  TransactionOption,
} from './storage-types.js';

/**
 * The contract that every storage fulfils, and its injection token. Each public method checks its arguments and calls the protected method
 * with the same name behind `do`, which an adapter implements. Opening and closing are handled here. The rules R1-R16 for all adapters are in
 * docs/semantics.md.
 *
 * Every promise may reject with an {@link OrchdError}. `invalid_argument`, `not_open`, `storage_unavailable`, `storage_full` and
 * `storage_busy`: nothing was done, and nothing will be. `outcome_unknown`: the answer was lost, repeat the call with the same id or key.
 * Each method names its further codes.
 */
export abstract class StorageAdapter {
  abstract readonly capabilities: StorageCapabilities;

  #state: StorageState = 'closed';
  #opening: Promise<void> | null = null;
  #closing: Promise<void> | null = null;
  readonly #listeners = new Set<(event: StorageEvent) => void>();

  /**
   * Resolves when jobs can be enqueued and claimed, and keeps the process alive until then. Idempotent. Rejects `storage_locked`,
   * `storage_damaged`, `storage_migrated`, `storage_unavailable`.
   */
  open(): Promise<void> {
    if (this.#closing) return this.#closing.then(() => this.open());
    this.#opening ??= this.#open();
    return this.#opening;
  }

  /** Resolves when everything acknowledged is durable and every resource is free. Idempotent; may be called before and during `open`. */
  close(): Promise<void> {
    if (!this.#opening) return this.#closing ?? Promise.resolve();
    this.#closing ??= this.#close(this.#opening);
    return this.#closing;
  }

  /** A cheap snapshot, never a blocking call. */
  abstract health(): StorageHealth;

  /**
   * Resolves when all of the jobs, in the given order, are durable in the declared class; all or none (R12). Rejects `conflict`. The field of
   * a bad job is `jobs[i].field`, and only `field` when there is one job.
   *
   * With a `transaction` the jobs exist once it commits, and never if it rolls back. After a refusal the transaction can go on.
   */
  enqueue(jobs: readonly NewJob[], { transaction }: TransactionOption = {}): Promise<EnqueueOutcome[]> {
    return this.call(() => {
      this.#checkTransaction(transaction);
      const checked = checkEnqueue(jobs);
      if (checked.some(({ meta }) => meta !== undefined) && !this.capabilities.meta)
        throw new InvalidArgumentError('meta', `the storage ${this.capabilities.kind} keeps none: put it into the payload`);
      return this.doEnqueue(checked, transaction);
    });
  }

  /**
   * Takes ready jobs, highest priority first: at most `limit`, and fewer if they are large. Waits up to `waitMs` for the first one; then, or
   * after an abort, resolves with []. The claim survives kill -9 of this process, if the durability class does.
   */
  claim(request: ClaimRequest): Promise<JobRecord[]> {
    return this.call(() => (checkClaim(request), this.doClaim(request)));
  }

  /** Prolongs leases, one outcome per request, in order. Progress and log lines are kept un-synced. */
  extend(requests: readonly ExtendRequest[], leaseMs: number): Promise<ExtendOutcome[]> {
    return this.call(() => (checkExtend(requests, leaseMs), this.doExtend(requests, leaseMs)));
  }

  /**
   * The delivery succeeded. Resolves when durable. Rejects `lease_lost`. The same call again succeeds (R4).
   *
   * With a `transaction` the job is done when that commits, and still held by this lease when it rolls back. Until then no other process gets it.
   */
  ack(lease: Lease, result: string | null = null, { transaction }: TransactionOption = {}): Promise<void> {
    return this.call(() => {
      this.#checkTransaction(transaction);
      checkLease(lease);
      if (result !== null) checkText('result', result);
      return this.doAck(lease, result, transaction);
    });
  }

  /** The delivery failed: one attempt is charged; the last one makes the job dead. Resolves when durable. Rejects `lease_lost`. */
  nack(lease: Lease, error: JobError, disposition: NackDisposition): Promise<void> {
    return this.call(() => (checkLease(lease), checkNack(disposition), this.doNack(lease, checkError(error), disposition)));
  }

  /** Gives the job back untouched, to be ready now or in `inMs`; no attempt is charged. Rejects `lease_lost`. */
  release(lease: Lease, options: { inMs?: number } = {}): Promise<void> {
    const inMs = options.inMs ?? 0;
    return this.call(() => (checkLease(lease), checkDuration('inMs', inMs), this.doRelease(lease, inMs)));
  }

  /**
   * Takes the job away from its silent worker: epoch + 1, ready again, from the third time on after a backoff (R6). Rejects `lease_lost`.
   *
   * @param message for the job's error; an adapter may store its own text instead
   */
  requeue(lease: Lease, reason: RequeueReason, message?: string): Promise<void> {
    return this.call(() => {
      checkLease(lease);
      checkReason(reason);
      return this.doRequeue(lease, reason, message === undefined ? undefined : checkError({ code: reason, message }).message);
    });
  }

  /** Requeues jobs whose lease has expired; resolves with their number. 0 if `shared` is false: then leases end with the process. */
  reap(limit: number): Promise<number> {
    return this.call(() => (checkLimit('limit', limit, LIMITS.claim), this.doReap(limit)));
  }

  /** Shows only what is durable in the declared class (R14). Rejects `storage_slow` if that takes more than 1 s. */
  get(id: string): Promise<JobRecord | null> {
    return this.call(() => (checkId('id', id), this.doGet(id)));
  }

  /** As `get`. The last page may be empty. */
  list(query: ListQuery = {}): Promise<JobPage> {
    return this.call(() => {
      const { lastEndedFirst = false } = this.capabilities;
      checkList(query, lastEndedFirst);
      return this.doList(query.order === 'ended' && !lastEndedFirst ? { ...query, order: 'newest' } : query);
    });
  }

  /** The number of jobs in each state. Never waits for the disk. */
  counts(): Promise<JobCounts> {
    return this.call(() => this.doCounts());
  }

  /** The queues that have ready or active jobs or are paused, by name. Never waits for the disk. */
  queues(): Promise<QueueCounts[]> {
    return this.call(() => this.doQueues());
  }

  /** The jobs of each queue by state, for people: it may cost much more than `queues`. Never waits for the disk. */
  queueStates(): Promise<QueueStates> {
    return this.call(() => this.doQueueStates());
  }

  /** The number of ready jobs by queue and type; of a long queue perhaps only the next ones. Never waits for the disk. */
  backlog(): Promise<Backlog[]> {
    return this.call(() => this.doBacklog());
  }

  /**
   * No process can claim a job of this queue until it is resumed; running jobs go on, and new ones are accepted. Resolves when durable, also
   * if it was paused before. Rejects `invalid_argument` if 100 queues are paused already.
   */
  pause(queue: string): Promise<void> {
    return this.call(() => (checkQueue(queue), this.doPause(queue, true)));
  }

  /** Ends a pause. Resolves when durable, also if there was none. */
  resume(queue: string): Promise<void> {
    return this.call(() => (checkQueue(queue), this.doPause(queue, false)));
  }

  /**
   * Resolves with the job when durable: `cancelled`, or still `active` with `cancelRequested`, also when called again. Rejects `not_found`,
   * `already_finished`.
   */
  cancel(id: string): Promise<JobRecord> {
    return this.call(() => (checkId('id', id), this.doCancel(id)));
  }

  /**
   * Makes a delayed job ready now, behind those that are; its `runAt` stays. Resolves with the job when durable, also if it was ready or active
   * already. Rejects `not_found`, `already_finished`; `invalid_argument` if the adapter lacks the capability `promotes`.
   */
  promote(id: string): Promise<JobRecord> {
    return this.call(() => (checkId('id', id), this.doPromote(id)));
  }

  /** Makes a dead job ready, with its counters at 0. Resolves with the job when durable. Rejects `not_found`, `not_dead`. */
  redrive(id: string): Promise<JobRecord> {
    return this.call(() => (checkId('id', id), this.doRedrive(id)));
  }

  /**
   * Deletes a job that is done, dead or cancelled; its id and dedupe key can be used again. Resolves with the deleted job when durable.
   * Rejects `not_found`, `not_finished`.
   */
  forget(id: string): Promise<JobRecord> {
    return this.call(() => (checkId('id', id), this.doForget(id)));
  }

  /** Deletes at most 1,000 jobs that the policy does not keep; resolves with their number. Call again while it is 1,000. */
  prune(policy: PrunePolicy): Promise<number> {
    return this.call(() => (checkPrune(policy), this.doPrune(policy)));
  }

  /** The stored schedules, in no order; as `get`, only what is durable. */
  schedules(query: ScheduleQuery = {}): Promise<ScheduleRecord[]> {
    return this.call(() => (checkScheduleQuery(query), this.doSchedules(query)));
  }

  /**
   * Compares and sets in one step. Resolves with true when the change is durable, and with false, nothing changed, when another text than
   * `expected` is stored. Rejects `invalid_argument` beyond 10,000 schedules, and if the adapter lacks the capability `schedules`.
   */
  changeSchedule(change: ScheduleChange): Promise<boolean> {
    return this.call(() => (checkScheduleChange(change), this.doChangeSchedule(change)));
  }

  /** Events of this adapter object. Returns the function that unsubscribes. An error of a listener becomes an uncaught exception. */
  subscribe(listener: (event: StorageEvent) => void): () => void {
    this.#listeners.add(listener);
    return () => void this.#listeners.delete(listener);
  }

  protected abstract doOpen(): Promise<void>;
  protected abstract doClose(): Promise<void>;
  /** `transaction` is given only to an adapter with the capability `transactions`. */
  protected abstract doEnqueue(jobs: readonly CheckedJob[], transaction?: Transaction): Promise<EnqueueOutcome[]>;
  protected abstract doClaim(request: ClaimRequest): Promise<JobRecord[]>;
  protected abstract doExtend(requests: readonly ExtendRequest[], leaseMs: number): Promise<ExtendOutcome[]>;
  protected abstract doAck(lease: Lease, result: string | null, transaction?: Transaction): Promise<void>;
  protected abstract doNack(lease: Lease, error: JobError, disposition: NackDisposition): Promise<void>;
  protected abstract doRelease(lease: Lease, inMs: number): Promise<void>;
  protected abstract doRequeue(lease: Lease, reason: RequeueReason, message?: string): Promise<void>;
  protected abstract doReap(limit: number): Promise<number>;
  protected abstract doGet(id: string): Promise<JobRecord | null>;
  protected abstract doList(query: ListQuery): Promise<JobPage>;
  protected abstract doCounts(): Promise<JobCounts>;
  protected abstract doQueues(): Promise<QueueCounts[]>;
  /** The default counts the first page of each state. */
  protected async doQueueStates(): Promise<QueueStates> {
    const pages = await Promise.all(JOB_STATES.map((state) => this.doList({ state, limit: LIMITS.list, brief: true })));
    const parts = pages.flatMap(({ jobs }) => jobs.map(({ queue, state }) => ({ queue, state, jobs: 1 })));
    const partial = JOB_STATES.filter((_, i) => pages[i]!.nextCursor !== null);
    return sumQueueStates(parts, partial);
  }
  /** The default counts the first page of ready jobs; an adapter may have a quicker way. */
  protected async doBacklog(): Promise<Backlog[]> {
    const { jobs, nextCursor } = await this.doList({ state: 'ready', limit: LIMITS.list, brief: true });
    return sumBacklogs(jobs.map(({ queue, type, runAt }) => ({ queue, type, ready: 1, oldestAt: runAt, hasMore: nextCursor !== null })));
  }
  protected abstract doPause(queue: string, paused: boolean): Promise<void>;
  protected abstract doCancel(id: string): Promise<JobRecord>;
  protected doPromote(id: string): Promise<JobRecord> {
    const { kind } = this.capabilities;
    return Promise.reject(new InvalidArgumentError('id', `the storage ${kind} cannot begin job ${id} before its time`));
  }
  protected abstract doRedrive(id: string): Promise<JobRecord>;
  protected abstract doForget(id: string): Promise<JobRecord>;
  protected abstract doPrune(policy: PrunePolicy): Promise<number>;
  protected doSchedules(_query: ScheduleQuery): Promise<ScheduleRecord[]> {
    return Promise.resolve([]);
  }
  protected doChangeSchedule(_change: ScheduleChange): Promise<boolean> {
    const { kind } = this.capabilities;
    return Promise.reject(new InvalidArgumentError('schedule', `the storage ${kind} keeps none: declare it in the options of its handler`));
  }

  /** For `health()`; an adapter adds `full` and `failed` itself. */
  protected get lifecycle(): StorageState {
    return this.#state;
  }

  /** For an opening that takes long: it should give up. */
  protected get isClosing(): boolean {
    return this.#closing !== null;
  }

  protected emit(event: StorageEvent): void {
    for (const listener of this.#listeners) {
      try {
        listener(event);
      } catch (error) {
        // The listener's error; the call that emits has done its work, and must not fail with it.
        queueMicrotask(() => {
          throw error;
        });
      }
    }
  }

  #checkTransaction(transaction: Transaction | undefined): void {
    if (transaction === undefined) return;
    const { kind, transactions = false } = this.capabilities;
    if (!transactions)
      throw new InvalidArgumentError('transaction', `the storage ${kind} has none: call this after your commit, with an id or a dedupeKey`);
    if (typeof transaction?.query !== 'function') throw new InvalidArgumentError('transaction', 'must have a function query(text, values)');
  }

  async #open(): Promise<void> {
    this.#state = 'opening';
    // Keeps Node alive while opening; it would exit silently otherwise.
    const keepsAlive = setInterval(() => undefined, MAX_TIMER_MS);
    try {
      await Promise.resolve(); // else an adapter that throws at once would leave its refusal behind for every later open
      await this.doOpen();
      this.#state = 'open';
    } catch (error) {
      this.#state = 'closed';
      this.#opening = null;
      throw error;
    } finally {
      clearInterval(keepsAlive);
    }
  }

  async #close(opening: Promise<void>): Promise<void> {
    try {
      await opening.catch(() => undefined);
      if (this.#state !== 'open') return;
      this.#state = 'closing';
      await this.doClose();
    } finally {
      this.#state = 'closed';
      this.#opening = null;
      this.#closing = null;
    }
  }

  /** Turns what `action` throws into a rejection, so that callers handle failures in one way. */
  protected call<T>(action: () => Promise<T>): Promise<T> {
    if (this.#state !== 'open') return Promise.reject(notOpen(this.#state));
    try {
      return action();
    } catch (error) {
      return Promise.reject(error instanceof Error ? error : new Error('an adapter threw no Error', { cause: error }));
    }
  }
}

function notOpen(state: StorageState): OrchdError {
  if (state === 'opening') return new OrchdError('starting', 'the storage is still opening');
  return new OrchdError('not_open', `the storage is ${state}`);
}
