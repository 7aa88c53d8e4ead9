// The kinds of job. Each entry of KINDS has a handler, and a function that enqueues one job or a series of related jobs.
import { defineJob, defineSignal, RateLimited, SnoozeJob } from 'orchd';
import type {
  CancelContext,
  ChildOutcomes,
  CreateQueueOptions,
  HandlerOptions,
  Job,
  JobRequest,
  Queue,
  StepAttempt,
  StepOptions,
  WorkflowContext,
} from 'orchd';
import { z } from 'zod';
import type { SeededRandom } from '../harness/seeded-random.js';
import type { Child, Delivery, Facts, Payload, Recorder } from './ledger.js';
import { HOUR_MS, isFinished, PERSISTENT, type Operator } from './operator.js';

export const LEASE_MS = 1000;
/** A storage forgets a lease after two of its durations, and notices that a little later. */
export const OUTAGE_MS = 3.5 * LEASE_MS;
export const EXPIRE_AFTER_MS = 100;
export const QUOTA = { limit: 2, rate: { jobs: 2, perMs: 400 } };
export const SHIP_ATTEMPTS = 3;
const TWO_ATTEMPTS = { maxAttempts: 2, backoff: { baseMs: 40, capMs: 100 } };
const VOTES = 2;
const VOTE = defineSignal('vote', z.number().positive());

/** What a process provides to its handlers. */
export interface Host {
  readonly random: SeededRandom;
  readonly record: Recorder;
  readonly pause: (ms: number) => Promise<void>;
}

interface Kind {
  readonly options?: HandlerOptions;
  readonly enqueue?: (operator: Operator) => Promise<unknown>;
  readonly handle: (run: Run) => Promise<unknown>;
  readonly onCancel?: (run: Run, ctx: CancelContext) => Promise<unknown>;
}

export const KINDS: Record<string, Kind> = {
  order: {
    enqueue: (op) =>
      op.enqueue(
        { type: 'order', sleepMs: op.random.pick([100, 400, HOUR_MS]) },
        { removeOnDone: op.chance(0.5), ...(op.chance(0.5) && { group: { key: 'shop', limit: 2 } }) },
      ),
    async handle(run) {
      run.maySnooze();
      await run.step('reserve');
      await run.stepOrFallback('card', 'invoice');
      await run.sleep();
      await run.step('ship');
    },
  },
  // Its steps have their own attempts. The operator retries the dead job, whether the refund has started or not.
  sale: {
    options: { steps: TWO_ATTEMPTS },
    async enqueue(op) {
      const id = `sale-${op.newKey()}`;
      await op.enqueue({ type: 'sale', sleepMs: op.random.pick([0, 100]) }, { id });
      for (let retries = 0; retries < 2; retries++) {
        await op.pause(3000);
        await op.onJob({ id }, 'retry', () => op.queue.retry(id));
      }
    },
    async handle(run) {
      await run.step('charge', () => run.work(40, 0.3));
      try {
        await run.step('ship', (attempt) => run.ship(attempt), { maxAttempts: SHIP_ATTEMPTS, timeoutMs: 20 });
      } catch (error) {
        const attempt = /^not shipped in attempt (\d+)$/.exec((error as Error).message)?.[1];
        if (attempt !== undefined) run.record('caught', { attempt: Number(attempt) });
        // There is no guard for `JobSuspended`, because the manual says that steps need none.
        await run.step('refund', () => run.work(40, 0.3));
        await run.sleep();
        throw error;
      }
      await run.sleep();
    },
  },
  // It is cancelled at any point while its caller waits for it. Its clean-up has a backoff and a sleep, and sometimes fails for good.
  rental: {
    options: { steps: TWO_ATTEMPTS, removeOnDone: true },
    enqueue(op) {
      const id = `rental-${op.newKey()}`;
      const waiting = op.enqueueAndWait(
        { type: 'rental', sleepMs: op.random.pick([0, 400]) },
        { id, removeOnDone: op.chance(0.5) || undefined },
      );
      return Promise.all([waiting, op.withdraw(id)]);
    },
    async handle(run) {
      await run.step('deposit', () => run.work(300));
      await run.step('hand over', () => run.work(100));
      await run.sleep();
      return run.payload.children ? run.childResult : run.payload.serial;
    },
    async onCancel(run, ctx) {
      const savedBy = await ctx.stepValue<number>('deposit');
      await run.step('release', () => run.work(40, 0.45));
      run.record('released', { depositSavedBy: savedBy });
      await ctx.sleep('settlement', 100);
    },
  },
  // A parent whose children clean up. The operator cancels one of them, or the parent, which waits for them in its own clean-up.
  trip: {
    options: { steps: TWO_ATTEMPTS },
    async enqueue(op) {
      const id = `trip-${op.newKey()}`;
      const children = [1, 2].map((resultLength) => ({ resultLength, cleansUp: true, isRemoved: op.chance(0.5) }));
      await op.enqueue({ type: 'trip', children }, { id });
      await op.fleet.pause(200);
      const [child] = (await op.search({ parent: id })) ?? [];
      await (child && op.chance(0.6) ? op.withdraw(child.id) : op.withdraw(id, { children: op.chance(0.7) }));
    },
    handle: async (run) => run.summarize(await run.children()),
    onCancel: (_, ctx) => ctx.children('children', []),
  },
  // Three carriers are asked at once. The sleep starts when all have answered, so the next delivery finds several saved values.
  booking: {
    enqueue: (op) =>
      op.enqueue({ type: 'booking', sleepMs: 100, race: op.random.pick(['race', 'any'] as const), hasAttempts: op.chance(0.5) }, {}),
    async handle(run) {
      const options = run.payload.hasAttempts ? { maxAttempts: 2 } : undefined;
      const offers = ['air', 'rail', 'sea'].map((carrier) => run.step(carrier, () => run.work(60, 0.2), options).then(() => carrier));
      const winner = await (run.payload.race === 'any' ? Promise.any(offers) : Promise.race(offers));
      // A delivery that has lost its lease may not know which values it has saved, but it cannot start another step either.
      if (!run.ctx.signal.aborted) run.record('raced', { winner });
      await run.step(`book ${winner}`);
      await run.sleep();
    },
  },
  import: {
    enqueue: (op) =>
      op.series(() =>
        op.enqueue({ type: 'import' }, { maxAttempts: 2, maxRequeues: op.random.pick([0, 1000]), removeOnDone: op.chance(0.5) }),
      ),
    async handle(run) {
      let cursor = (await run.ctx.cursor()) ?? 0;
      run.record('cursorRead', { cursor });
      while (cursor < 6) {
        await run.work();
        await run.ctx.save(++cursor);
        run.record('cursorSaved', { cursor });
      }
    },
  },
  // A parent that enqueues its children. They share its group, so they can only run if the parent releases its slot.
  album: {
    enqueue(op) {
      const group = op.chance(0.5) ? { key: op.tenant, limit: 1, keepSlot: op.chance(0.5) } : undefined;
      return op.enqueue({ type: 'album', children: someChildren(op) }, { group });
    },
    async handle(run) {
      run.maySnooze();
      await run.summarize(await run.children());
    },
  },
  // A parent that is enqueued with its children.
  report: {
    async enqueue(op) {
      const [id, children] = [`report-${op.newKey()}`, someChildren(op)];
      const requests = children.map((child, i) => ({ ...childRequest(child), id: `${id}-${i}`, meta: { tenant: op.tenant } }));
      await op.enqueue({ type: 'report', children }, { id, children: requests });
      if (op.chance(0.5)) return;
      // The cancelled children wake their parent, which is stopped and then retried right after them.
      const family = [...requests, { id }];
      await Promise.all(family.map((job) => op.onJob(job, 'cancel', () => op.queue.cancel(job.id))));
      await Promise.all(family.map((job) => op.onJob(job, 'retry', () => op.queue.retry(job.id))));
    },
    async handle(run) {
      run.maySnooze();
      await run.summarize(run.ctx.outcomes());
    },
  },
  child: {
    async handle(run) {
      await run.work(150);
      return run.childResult;
    },
  },
  document: {
    async enqueue(op) {
      const key = op.newKey();
      const wait = op.random.pick([{}, { sleepMs: 200 }, { children: [{ resultLength: 1, delayMs: 200 }] }]);
      const edit = () => op.enqueue({ type: 'document', key, ...wait }, { debounce: { key, ms: 30 } });
      await edit();
      // The next edits arrive once the first job has started, however slow the workers are.
      for (let polls = 0; polls < 100 && (await op.queue.getByKey('document', key).catch(() => null)); polls++) await op.pause(200);
      await op.series(edit);
    },
    async handle(run) {
      await run.step('read');
      if (run.payload.children) await run.children();
      await run.sleep();
      await run.step('publish');
    },
  },
  message: {
    enqueue(op) {
      const key = op.newKey();
      return op.series(() => op.enqueue({ type: 'message', key, sleepMs: op.random.pick([0, 0, 100]) }, { group: { key, limit: 1 } }));
    },
    handle: twoSteps,
  },
  export: {
    enqueue(op) {
      const key = op.newKey();
      return op.series(() => op.enqueue({ type: 'export', key, sleepMs: 100 }, { unique: { key } }), 400);
    },
    handle: twoSteps,
  },
  // The operator does not know the handlers, so only the workers apply these options.
  payment: {
    options: { atMostOnce: true, removeOnDone: true },
    enqueue: (op) => op.enqueue({ type: 'payment' }, { id: undefined }),
    handle: (run) => run.work(300),
  },
  // Each job of a batch fails or succeeds by itself. Its caller waits for the result, which the worker wants to remove.
  quote: {
    options: { batch: { size: 3, waitMs: 60 }, removeOnDone: true },
    enqueue: (op) => Promise.all(Array.from({ length: op.random.between(1, 3) }, () => op.enqueueAndWait({ type: 'quote' }))),
    async handle(run) {
      await run.work(40, 0.3);
      return run.payload.serial;
    },
  },
  // The job is removed whether it is done or dead. Some callers give up early, and some results take several records.
  lookup: {
    enqueue(op) {
      const fields = { type: 'lookup', resultLength: op.random.pick([0, 0, 2000, 70_000]), workMs: op.random.pick([0, 300]) };
      const options = { removeOnDone: true, removeOnDead: true, maxAttempts: 1 };
      return op[op.random.pick(['enqueueAndWait', 'enqueueThenWait'] as const)](fields, options, op.chance(0.2) ? 10 : undefined);
    },
    async handle(run) {
      await run.work(run.payload.workMs, 0.2);
      return String(run.payload.serial).padEnd(run.payload.resultLength!);
    },
  },
  // Short jobs make their queue prefetch. A long one then blocks its worker, so the prefetched jobs are released.
  tick: {
    enqueue(op) {
      const jobs = [0, 0, 0, 0, 0, 0, 800].map((workMs) => ({ type: 'tick', workMs }));
      const waiting = [{ type: 'code' }, { type: 'order', sleepMs: HOUR_MS }];
      return Promise.all([...jobs, ...waiting].map((fields) => op.enqueue(fields, { queue: 'busy' })));
    },
    handle: (run) => run.work(run.payload.workMs, 0),
  },
  // The jobs wait for each other, so the later ones are often too late. A job that has started can be just as late after its retry.
  code: {
    options: { expireAfterMs: EXPIRE_AFTER_MS },
    async enqueue(op) {
      const group = { key: op.newKey(), limit: 1 };
      await op.series(() => op.enqueue({ type: 'code' }, { group }), 5);
      if (op.chance(0.5)) await op.cancelAndRetry(['active'], 300);
    },
    handle: (run) => run.work(150),
  },
  // The votes arrive at any point of the job's life. Another signal arrives too, which must neither wake the job nor end its sleep.
  // Some jobs validate their votes, and the operator, who does not know the schema, also sends them invalid ones.
  approval: {
    async enqueue(op) {
      const id = `approval-${op.newKey()}`;
      const fields = { type: 'approval', timeoutMs: op.random.pick([60, HOUR_MS, HOUR_MS]), sleepMs: op.random.pick([0, 300]) };
      const isTyped = op.chance(0.5);
      await op.enqueue(
        { ...fields, isTyped },
        { id, removeOnDone: op.chance(0.5), ...(op.chance(0.3) && { group: { key: id, limit: 1 } }) },
      );
      let stored = 0;
      for (let vote = 1; vote <= VOTES; vote++) {
        if (isTyped) await op.pause(200).then(() => op.invalidVote(id));
        await op.pause(op.random.pick([0, 20, 300]));
        if (await op.signal(id, 'vote', vote)) stored++;
        await op.signal(id, op.random.pick(['vote', 'votes']), vote);
      }
      if (stored === VOTES) op.round.signalled.add(id);
    },
    async handle(run) {
      run.maySnooze();
      for (let wait = 0; wait < VOTES; wait++) {
        const { isTyped, timeoutMs } = run.payload;
        const answer = isTyped
          ? await run.ctx.waitForSignal(`vote ${wait}`, { signal: VOTE, timeoutMs })
          : await run.ctx.waitForSignal<number>(`vote ${wait}`, { signal: 'vote', timeoutMs });
        run.record('signalled', { wait, vote: answer.timedOut ? null : answer.value });
        if (wait === 0) await run.sleep();
        await run.step(`count ${wait}`);
      }
    },
  },
  // Calls of an API with a quota per customer. The operator pauses some customers for a while.
  call: {
    async enqueue(op) {
      const key = op.newKey();
      await Promise.all(Array.from({ length: 8 }, () => op.enqueue({ type: 'call' }, { group: { key, ...QUOTA } })));
      if (op.chance(0.5)) await op.pauseGroup(key, 1000);
      if (op.chance(0.2)) await op.pause(500).then(() => op.resumeGroup(key));
    },
    handle: (run) => run.step('call', () => run.callApi()),
  },
  // A provider limits the open tasks of each customer. A task is open from the first step to the last one.
  video: {
    enqueue: (op) => op.enqueueVideos(op.newKey()),
    async handle(run) {
      await run.step('submit');
      await (run.payload.children ? run.children() : run.sleep());
      await run.step('fetch');
    },
  },
  // Only `blackout` enqueues these.
  scan: { handle: (run) => run.scan() },
  // These jobs die in a queue that keeps only one dead job. That limit must not affect the queue `default`.
  noise: {
    enqueue: (op) => op.enqueue({ type: 'noise' }, { queue: 'noisy', maxAttempts: 1 }),
    handle: (run) => run.work(10, 1),
  },
};

/** Enqueues the jobs that an outage must hit while they run. */
export function rush(op: Operator): Promise<unknown> {
  return Promise.all(['payment', 'payment', 'payment', 'lookup', 'lookup', 'order'].map((type) => KINDS[type]!.enqueue!(op)));
}

/**
 * Takes the storage away from all workers at once, while scans of every kind are running. Some finish during the outage, and others outlast it.
 * It resolves when the short ones and those that ignore their signal have finished, so that no other disruption can excuse their repeats.
 */
export async function blackout(op: Operator, interrupt: (ms: number) => Promise<unknown>): Promise<void> {
  const scans = (['ignores', 'returns', 'throws'] as const).flatMap((onSignal) =>
    [LEASE_MS / 3, 2 * LEASE_MS, OUTAGE_MS + LEASE_MS].map((workMs) => ({ id: `scan-${op.newKey()}`, onSignal, workMs })),
  );
  const untilAll = async (some: typeof scans, holds: (job: Job) => boolean): Promise<void> => {
    for (const { id } of some) {
      while (
        !(await op.queue.get(id).then(
          (job) => job === null || holds(job),
          () => false,
        ))
      )
        await op.fleet.pause(50);
    }
  };
  await Promise.all(scans.map(({ id, ...fields }) => op.enqueue({ type: 'scan', ...fields }, { id, queue: 'scans' })));
  await untilAll(scans, ({ starts }) => starts > 0);
  await interrupt(OUTAGE_MS);
  await untilAll(
    scans.filter(({ onSignal, workMs }) => onSignal === 'ignores' || workMs < LEASE_MS),
    isFinished,
  );
}

async function twoSteps(run: Run): Promise<void> {
  await run.step('first');
  await run.sleep();
  await run.step('second');
}

function someChildren(op: Operator): Child[] {
  return Array.from({ length: op.random.between(1, 3) }, () => ({
    // An outcome above 64 KiB is stored differently.
    resultLength: op.chance(0.25) ? 70_000 : op.random.between(1, 9),
    delayMs: op.random.pick([0, 0, 200, HOUR_MS]),
    isRemoved: op.chance(0.5),
  }));
}

function childRequest(child: Child): JobRequest {
  const payload: Payload = { serial: 0, children: [child], ...(child.cleansUp ? { type: 'rental', sleepMs: 400 } : { type: 'child' }) };
  return {
    ...PERSISTENT,
    type: payload.type,
    payload,
    delayMs: child.delayMs,
    removeOnDone: child.isRemoved,
    removeOnDead: child.isRemoved,
    maxAttempts: 1,
  };
}

/** One delivery. Its methods use the context as an application would, and record what they observe. */
class Run {
  readonly payload: Payload;

  constructor(
    private readonly job: Job<Payload>,
    readonly ctx: WorkflowContext | CancelContext,
    private readonly host: Host,
  ) {
    this.payload = job.payload;
  }

  get childResult(): string {
    return 'x'.repeat(this.payload.children![0]!.resultLength);
  }

  record<E extends keyof Facts>(event: E, fact: Omit<Facts[E], keyof Delivery>): void {
    this.host.record(event, { job: this.job.id, epoch: this.job.epoch, ...fact } as Facts[E]);
  }

  /** Takes some time and sometimes fails. It ignores `ctx.signal`, as a careless handler does. */
  async work(maxMs = 40, failureRate = 0.1): Promise<void> {
    await this.host.pause(this.host.random.between(0, maxMs));
    if (this.host.random.next() < failureRate) throw new Error(`failed in epoch ${this.job.epoch}`);
  }

  /** Works through rows. A repeat is quick, which keeps the round short. */
  async scan(): Promise<void> {
    const { onSignal, workMs } = this.payload;
    const signal = onSignal === 'ignores' ? null : this.ctx.signal;
    for (let leftMs = this.job.starts > 1 ? 0 : workMs!; leftMs > 0 && !signal?.aborted; leftMs -= 100) await this.host.pause(100);
    this.record('scanned', { isComplete: !signal?.aborted });
    if (onSignal === 'throws') signal!.throwIfAborted();
  }

  /** A snooze releases the job, as a wait does. */
  maySnooze(): void {
    if (this.host.random.next() < 0.25) throw new SnoozeJob(100);
  }

  async callApi(): Promise<void> {
    await this.work(10);
    if (this.host.random.next() < 0.1) throw new RateLimited(200, { scope: 'group' });
  }

  /** It often takes longer than its timeout, and often fails. */
  async ship(attempt: number): Promise<void> {
    await this.work(40, 0);
    this.maySnooze();
    if (this.host.random.next() < 0.75) throw new Error(`not shipped in attempt ${attempt}`);
  }

  async step(step: string, work: (attempt: number) => Promise<void> = () => this.work(), options?: StepOptions): Promise<void> {
    const run = async ({ attempt }: StepAttempt): Promise<number> => {
      this.record('stepStarted', { step });
      await work(attempt);
      this.record('stepStopped', { step });
      return this.job.epoch;
    };
    const savedBy = await this.ctx.step(step, run, options);
    this.record('stepSaved', { step, savedBy });
  }

  async stepOrFallback(step: string, fallback: string): Promise<void> {
    try {
      await this.step(step, () => this.work(40, 0.5));
    } catch (error) {
      const failedIn = /^failed in epoch (\d+)$/.exec((error as Error).message)?.[1];
      if (failedIn === undefined) throw error;
      await this.step(fallback, () => {
        this.record('fellBack', { step, failedIn: Number(failedIn) });
        return this.work();
      });
    }
  }

  async sleep(): Promise<void> {
    const { sleepMs } = this.payload;
    if (!sleepMs) return;
    this.record('sleeps', { until: this.job.startedAt! + sleepMs });
    await this.ctx.sleep('sleep', sleepMs);
    this.record('woke', {});
  }

  children(): Promise<ChildOutcomes> {
    const { group, type } = this.job;
    const requests = this.payload.children!.map((child) => ({ ...childRequest(child), ...(type === 'album' && { group }) }));
    return this.ctx.children('children', requests, { inheritMeta: true });
  }

  async summarize(children: ChildOutcomes): Promise<void> {
    const outcomes: Facts['outcomesRead']['outcomes'] = [];
    for await (const { id, state, result } of children) outcomes.push({ id, state, resultLength: (result as string | null)?.length });
    this.record('outcomesRead', { outcomes });
    await this.step('summary');
  }
}

const payload = z.looseObject({ type: z.string(), serial: z.number() }).transform((value) => value as Payload);

/** The options of `createQueue` for a worker process. */
export function workerOptions(host: Host): CreateQueueOptions {
  const handlers = Object.entries(KINDS).map(([type, kind]) => {
    async function handle(job: Job<Payload>, ctx: WorkflowContext): Promise<unknown> {
      const run = new Run(job, ctx, host);
      const { starts, requeues, payload, group } = job;
      const startedAt = job.startedAt!;
      const [tenant, waitedMs] = [String(job.meta?.tenant), startedAt - job.runAt];
      run.record('started', { starts, requeues, tenant, payload, group, startedAt, waitedMs, hasExpired: isExpiry(job.error) });
      try {
        const result = await kind.handle(run);
        run.record('stopped', {});
        return result;
      } catch (error) {
        run.record('stopped', { error: String(error) });
        throw error;
      }
    }
    async function onCancel(job: Job<Payload>, ctx: CancelContext): Promise<void> {
      const run = new Run(job, ctx, host);
      run.record('cleaning', { requeues: job.requeues });
      await kind.onCancel!(run, ctx);
      run.record('cleanedUp', {});
    }
    const definition = defineJob(type, { payload });
    const { batch, ...options } = kind.options ?? {};
    if (!batch) return definition.handler(handle, { ...options, onCancel: kind.onCancel && onCancel });
    // The jobs of a batch have no context of their own.
    const outcomeOf = (job: Job<Payload>): Promise<unknown> => handle(job, null as never).catch((error: unknown) => error);
    return definition.batchHandler((jobs) => Promise.all(jobs.map(outcomeOf)), { ...options, batch });
  });
  const queues = { default: { workers: 8, keepDead: 0 }, busy: { workers: 1, keepDead: 0 }, noisy: 1, scans: 9 };
  return { handlers, queues, keepDead: 1, prefetch: 8, leaseMs: LEASE_MS, shutdownGraceMs: 50, log: SILENT };
}

/** Records the announcements of waits that reach a worker. A wait on a plain enqueue depends on them. */
export async function recordWaits({ internals }: Queue, { record }: Host): Promise<void> {
  await internals.storage.onBroadcast('job-waits', (text) => {
    for (const job of text.split(' ')) if (job.startsWith('lookup-')) record('learnedOfWait', { job });
  });
}

/** Records each time that this process has not run for a quarter of a lease, until the returned timer is cleared. */
export function recordStalls(record: Recorder): NodeJS.Timeout {
  let tickedAt = performance.now();
  return setInterval(() => {
    const ms = Math.round(performance.now() - tickedAt);
    if (ms > LEASE_MS / 4) record('stalled', { ms });
    tickedAt = performance.now();
  }, 50);
}

export function isExpiry(error: Job['error']): boolean {
  return error?.message.startsWith('expired: ') === true;
}

const ignore = (): void => undefined;
export const SILENT = { debug: ignore, warn: ignore, error: ignore };
