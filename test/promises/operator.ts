// The application and its operator. They enqueue jobs and act on them through a queue that has no handlers.
import type { BulkAction, BulkFilter, BulkOptions, Job, JobRequest, JobSearch, JobState, Queue, Transaction } from 'orchd';
import type { SeededRandom } from '../harness/seeded-random.js';
import type { Line, Payload, Recorder, Request, Seen, Verb } from './ledger.js';

/** The workers and the storage of one round. */
export interface Fleet {
  /** The operator's queue. A disruption can replace it. */
  readonly queue: Queue;
  /** Whether concurrent calls of one queue are executed in the order in which they were made. */
  readonly keepsCallOrder?: boolean;
  /** `untilEmpty` polls in real time, so a round on a manual clock could not be repeated if it used that call. */
  readonly usesRealTime?: boolean;
  /** Each disruption resolves when the fleet is complete again. It can start an action at its critical moment, and wait for it. */
  readonly disruptions: Record<string, (start: (action: Action) => Promise<unknown>) => Promise<unknown>>;
  readonly record: Recorder;
  /** Runs each function in its own transaction, one after the other. */
  inTransactions?(...bodies: ((transaction: Transaction) => Promise<void>)[]): Promise<void>;
  now(): number;
  pause(ms: number): Promise<void>;
  /** Stops all processes, and resolves with everything that they have recorded. */
  close(): Promise<Line[]>;
}

export type Action = (op: Operator) => Promise<unknown>;

/** What all actions of a round share. */
export interface Round {
  /** The last serial number. */
  serial: number;
  /** The jobs that have received every signal that they wait for. */
  readonly signalled: Set<string>;
}

/** No round lasts this long, so only the operator can stop such a wait. */
export const HOUR_MS = 3_600_000;
export const PERSISTENT = { maxAttempts: 4, maxRequeues: 1000, backoff: { baseMs: 20, capMs: 100 } };

const WAITING: JobState[] = ['delayed', 'ready'];
const UNFINISHED: JobState[] = [...WAITING, 'active'];
const FAILED: JobState[] = ['dead', 'cancelled'];
/** The errors of a job that has changed since the operator read it. */
const REJECTIONS = ['not_found', 'not_dead', 'not_finished', 'already_finished', 'conflict'];
/** The errors of a wait for a job that has been enqueued. */
const FAILED_WAITS = ['not_found', 'not_finished', 'already_finished'];
/** The errors that a disruption can cause. Any other error fails the round. */
const OUTAGES = ['outcome_unknown', 'storage_unavailable', 'storage_slow', 'storage_busy', 'not_open', 'draining'];

/** What the operator can do to the jobs of a tenant. */
export const ACTIONS: Record<string, Action> = {
  cancel: (op) => op.onSome(UNFINISHED, 'cancel', ({ id }) => op.queue.cancel(id)),
  forceCancel: (op) => op.onSome(UNFINISHED, 'cancel', ({ id }) => op.queue.cancel(id, { force: true }), { force: true }),
  cancelTree: (op) => op.onSome(UNFINISHED, 'cancel', ({ id }) => op.queue.cancel(id, { children: true }), { spreads: true }),
  retry: (op) => op.onSome(FAILED, 'retry', ({ id }) => op.queue.retry(id)),
  cancelAndRetry: (op) => op.cancelAndRetry(UNFINISHED),
  // Each job is cancelled and retried in the middle of a long wait. Its handler may snooze before it gets back to that wait.
  async interruptWaits(op) {
    const children = [{ resultLength: 1, delayMs: HOUR_MS }];
    const interrupt = async (fields: Omit<Payload, 'serial'>): Promise<void> => {
      const id = `${fields.type}-${op.newKey()}`;
      await op.enqueue(fields, { id });
      await op.fleet.pause(500);
      await op.onJob({ id }, 'cancel', () => op.queue.cancel(id));
      await op.onJob({ id }, 'retry', () => op.queue.retry(id));
    };
    await Promise.all(
      [
        { type: 'order', sleepMs: HOUR_MS },
        { type: 'approval', timeoutMs: HOUR_MS },
        { type: 'album', children },
      ].map(interrupt),
    );
  },
  runNow: (op) => op.onSome(['delayed'], 'run', ({ id }) => op.queue.runNow(id)),
  update: (op) =>
    op.onSome([...WAITING, ...FAILED], 'update', ({ id, payload }) => op.queue.update(id, { payload: { ...payload, isUpdated: true } })),
  postpone: (op) => op.onSome(WAITING, 'reschedule', ({ id }) => op.queue.update(id, { runAt: op.fleet.now() + 200 })),
  prioritize: (op) => op.onSome(WAITING, 'prioritize', ({ id }) => op.queue.update(id, { priority: 9 })),
  delete: (op) => op.onSome([...UNFINISHED, ...FAILED, 'done'], 'delete', ({ id }) => op.queue.delete(id)),
  bulkRetry: (op) => op.bulk('retry', { states: FAILED }),
  bulkRun: (op) => op.bulk('run'),
  bulkCancel: (op) => op.bulk('cancel', {}, { children: op.chance(0.3), force: op.chance(0.2) }),
  purge: (op) => op.bulk('delete'),
  purgeOld: (op) => op.bulk('delete', { olderThanMs: 50 }),
  // A customer's limit is lowered before its videos arrive, and is raised or restored while they wait.
  async changePlan(op) {
    const key = op.newKey();
    await op.overrideGroup(key, 1);
    await op.enqueueVideos(key);
    await op.pause(1000);
    await op.overrideGroup(key, op.random.pick([3, undefined]));
  },
  // The second edit commits right after the first, whose transaction was open for seconds.
  async editInSlowTransaction(op) {
    const key = op.newKey();
    const edit = (openMs: number) => async (transaction: Transaction) => {
      await op.enqueue({ type: 'document', key }, { debounce: { key, ms: 500 } }, transaction);
      await op.fleet.pause(openMs);
    };
    await op.fleet.inTransactions?.(edit(2000), edit(0));
  },
};

/** Edits one document after another without waiting, so that some edits are held up by a takeover while later ones arrive. */
export async function flurry(op: Operator): Promise<void> {
  const calls: Promise<void>[] = [];
  for (let edit = 0; op.fleet.keepsCallOrder && edit < 200; edit++) {
    const key = `flurry-${Math.floor(edit / 5)}`;
    calls.push(op.enqueue({ type: 'document', key }, { debounce: { key, ms: 30 } }));
    await op.fleet.pause(2);
  }
  await Promise.all(calls);
}

/** Carries out one action for one tenant, and records its calls. Many actions run at the same time. */
export class Operator {
  /** An action keeps its queue through a deploy, because only the calls of one queue have an order. */
  readonly queue: Queue;

  constructor(
    readonly fleet: Fleet,
    readonly random: SeededRandom,
    readonly tenant: string,
    readonly round: Round,
  ) {
    this.queue = fleet.queue;
  }

  chance(probability: number): boolean {
    return this.random.next() < probability;
  }

  pause(maxMs: number): Promise<void> {
    return this.fleet.pause(this.random.between(0, maxMs));
  }

  newKey(): string {
    return `key-${++this.round.serial}`;
  }

  async enqueue(fields: Omit<Payload, 'serial'>, options: Partial<JobRequest>, transaction?: Transaction): Promise<void> {
    await this.#enqueue(this.#request(fields, options), transaction);
  }

  enqueueAndWait(fields: Omit<Payload, 'serial'>, options: Partial<JobRequest> = {}, timeoutMs?: number): Promise<void> {
    const request = this.#request(fields, options);
    return this.#call({ verb: 'enqueue', job: request.id, payload: request.payload }, async (jobs) => {
      await this.#wait(request, false, this.queue.enqueueAndWait(request, { timeoutMs }));
      jobs.push(request.id!);
    });
  }

  async enqueueThenWait(fields: Omit<Payload, 'serial'>, options: Partial<JobRequest>, timeoutMs?: number): Promise<void> {
    const request = this.#request(fields, options);
    if (!(await this.#enqueue(request))) return;
    await this.#wait(request, true, this.queue.result(request.id!, { timeoutMs })).catch((error: unknown) => {
      if (!OUTAGES.includes(codeOf(error))) throw error;
    });
  }

  async cancelAndRetry(states: JobState[], pauseMs = 100): Promise<void> {
    const job = await this.onSome(states, 'cancel', ({ id }) => this.queue.cancel(id));
    await this.pause(pauseMs);
    if (job) await this.onJob(job, 'retry', () => this.queue.retry(job.id));
  }

  /** Cancels a job that has `onCancel`, sometimes a second time or by force, and later retries it in whatever state it has. */
  async withdraw(id: string, { children = false } = {}): Promise<void> {
    // Behind a backlog, every job would otherwise be cancelled before it needs a clean-up.
    for (let polls = this.chance(0.8) ? 200 : 0; polls > 0; polls--) {
      await this.pause(200);
      if ((await this.queue.get(id).catch(() => null))?.state !== 'ready') break;
    }
    for (const force of this.random.pick([[false], [false], [false, false], [false, true], [true]])) {
      await this.pause(250);
      await this.onJob({ id }, 'cancel', () => this.queue.cancel(id, { children, force }), { spreads: children, force });
    }
    await this.pause(2000);
    await this.onJob({ id }, 'retry', () => this.queue.retry(id));
  }

  /** Resolves with true if the signal is stored. The vote is also the key, so sending it again is a repeat. */
  async signal(job: string, name: string, vote: number): Promise<boolean> {
    let isStored = false;
    await this.#call({ verb: 'signal', job, ...(name === 'vote' && { vote }) }, async () => {
      await this.queue.signal(job, name, name === 'vote' ? vote : -1, { key: `${name}-${vote}` });
      isStored = true;
    });
    return isStored;
  }

  invalidVote(job: string): Promise<void> {
    return this.#call({ verb: 'signal', job, isInvalid: true }, async () => {
      await this.queue.signal(job, 'vote', this.random.pick([undefined, -1, 'yes', 'x'.repeat(2000)]));
    });
  }

  pauseGroup(group: string, forMs: number): Promise<void> {
    return this.#call({ verb: 'pauseGroup', group, until: this.fleet.now() + forMs }, () =>
      this.queue.pauseGroup('default', group, { forMs }),
    );
  }

  resumeGroup(group: string): Promise<void> {
    return this.#call({ verb: 'resumeGroup', group }, () => this.queue.resumeGroup('default', group));
  }

  overrideGroup(group: string, limit: number | undefined): Promise<void> {
    return this.#call({ verb: 'overrideGroup', group, limit }, () =>
      this.queue.overrideGroup('default', group, limit === undefined ? null : { limit }),
    );
  }

  async enqueueVideos(key: string): Promise<void> {
    const waits = [{ sleepMs: 200 }, { children: [{ resultLength: 1, delayMs: 200 }] }];
    const enqueue = () => this.enqueue({ type: 'video', ...this.random.pick(waits) }, { group: { key, limit: 2, keepSlot: true } });
    await Promise.all(Array.from({ length: 4 }, enqueue));
  }

  /** Makes several calls in a row. If the storage keeps their order, a call does not wait for the previous one, as in a web server. */
  async series(call: () => Promise<void>, gapMs = this.random.pick([5, 150])): Promise<void> {
    const calls: Promise<void>[] = [];
    for (let left = this.random.between(2, 5); left > 0; left--) {
      calls.push(call());
      await Promise.all([this.pause(gapMs), this.fleet.keepsCallOrder ? null : calls.at(-1)]);
    }
    await Promise.all(calls);
  }

  /** Acts on a random job in one of the states, and resolves with that job. */
  async onSome(states: JobState[], verb: Verb, act: (job: Job<Payload>) => Promise<Job | boolean>, more?: Partial<Request>) {
    const candidates = (await this.search())?.filter(({ state, emptied }) => states.includes(state) && !emptied) ?? [];
    if (candidates.length === 0) return null;
    const job = this.random.pick(candidates) as Job<Payload>;
    await this.onJob(job, verb, () => act(job), more);
    return job;
  }

  onJob({ id }: Pick<Job, 'id'>, verb: Verb, act: () => Promise<Job | boolean>, more?: Partial<Request>): Promise<void> {
    return this.#call({ verb, job: id, ...more }, async (jobs) => {
      const answer = await act();
      if (answer !== false) jobs.push(id);
      return typeof answer === 'object' ? answer.epoch : undefined;
    });
  }

  async bulk(verb: BulkAction, filter: Pick<BulkFilter, 'states' | 'olderThanMs'> = {}, options: BulkOptions = {}): Promise<void> {
    const before = (await this.search())?.map((job) => seen(job, this.fleet.now()));
    if (!before) return;
    await this.#call({ verb, bulk: { ...filter, before }, spreads: options.children, force: options.force }, async (jobs) => {
      await this.queue.bulk(verb, { ...filter, meta: { tenant: this.tenant } }, { ...options, onPage: (ids) => jobs.push(...ids) });
    });
  }

  /** Resolves with all matching jobs, which by default are the tenant's, or with null during an outage. */
  async search(filter: JobSearch = { meta: { tenant: this.tenant } }): Promise<readonly Job[] | null> {
    try {
      const { jobs, nextCursor } = await this.queue.search({ ...filter, limit: 1000 });
      const rest = nextCursor === null ? [] : await this.search({ ...filter, cursor: nextCursor });
      return rest && [...jobs, ...rest];
    } catch (error) {
      if (OUTAGES.includes(codeOf(error))) return null;
      throw error;
    }
  }

  #request(fields: Omit<Payload, 'serial'>, options: Partial<JobRequest>): JobRequest & { payload: Payload } {
    const payload = { ...fields, serial: ++this.round.serial };
    const { type } = payload;
    const id = options.unique || options.debounce ? undefined : `${type}-${payload.serial}`;
    return { ...PERSISTENT, id, type, meta: { tenant: this.tenant }, ...options, payload };
  }

  /** Resolves with true if the job is stored. */
  async #enqueue(request: JobRequest & { payload: Payload }, transaction?: Transaction): Promise<boolean> {
    let isStored = false;
    await this.#call({ verb: 'enqueue', payload: request.payload }, async (jobs) => {
      jobs.push((await this.queue.enqueue(request, { transaction })).id);
      isStored = true;
    });
    return isStored;
  }

  /** @param result is the job's serial number, which can be padded with spaces */
  async #wait({ id, payload }: JobRequest & { payload: Payload }, isPlain: boolean, result: Promise<unknown>): Promise<void> {
    const waited = { job: id!, serial: payload.serial, isPlain };
    try {
      this.fleet.record('waited', { ...waited, result: Number(await result) });
    } catch (error) {
      if (!FAILED_WAITS.includes(codeOf(error))) throw error;
      this.fleet.record('waited', { ...waited, code: codeOf(error), state: (error as { job?: Job }).job?.state });
    }
  }

  /** @param send adds the ids of the jobs that it changes to `jobs`, and can resolve with the epoch of its job */
  async #call(request: Omit<Request, 'tenant'>, send: (jobs: string[]) => Promise<number | void>): Promise<void> {
    const call = ++this.round.serial;
    const jobs: string[] = [];
    this.fleet.record('sent', { call, tenant: this.tenant, ...request });
    try {
      const epoch = (await send(jobs)) ?? undefined;
      this.fleet.record('answered', { call, outcome: 'ok', jobs, epoch });
    } catch (error) {
      const code = codeOf(error);
      if (![...REJECTIONS, ...OUTAGES].includes(code)) throw error;
      // Cancelling a tree can be rejected after it has changed jobs.
      const outcome = REJECTIONS.includes(code) && !request.spreads ? 'rejected' : 'unknown';
      this.fleet.record('answered', { call, outcome, jobs, code });
    }
  }
}

export function seen({ id, state, epoch, waitsFor, parent, emptied, removeOnDone, cleanUp, runAt }: Job, now: number): Seen {
  return { id, state, epoch, waitsFor, parent, emptied, removeOnDone, cleanUp, dueInMs: runAt - now };
}

/** Whether the job waits for a time that no round reaches. */
export function isParked({ state, waitsFor, dueInMs }: Seen): boolean {
  return state === 'delayed' && waitsFor !== 'children' && waitsFor !== 'group' && dueInMs > HOUR_MS / 2;
}

export function isFinished({ state }: Pick<Seen, 'state'>): boolean {
  return !UNFINISHED.includes(state);
}

function codeOf(error: unknown): string {
  return String((error as { code?: unknown }).code);
}
