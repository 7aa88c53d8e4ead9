// The workflows in the golden logs. A release has left each of them unfinished during an outage, and this version must finish it.
import type { CancelContext, CreateQueueOptions, HandlerOptions, Job, JobRequest, Queue, WorkflowContext } from 'orchd';
import { eventually } from '../harness/index.js';

const WEEK = 604_800_000;
/** A signal of this size is not copied into the saved wait. */
const LONG_NOTE = 'x'.repeat(2000);

/** Each function returns a step's function, which records its run and returns its name. */
interface Work {
  readonly done: (name: string) => () => string;
  /** The step fails during the outage. */
  readonly flaky: (name: string) => () => string;
  /** The step does not return during the outage. */
  readonly hanging: (name: string) => () => string | Promise<string>;
}

interface Workflow {
  /** The first release that can run the workflow. Its log, and those of all later releases, have the job. */
  readonly since: string;
  readonly request?: Partial<JobRequest>;
  readonly options?: HandlerOptions;
  readonly handle: (ctx: WorkflowContext, work: Work) => Promise<unknown>;
  readonly onCancel?: (ctx: CancelContext, work: Work) => Promise<unknown>;
  /** What the operator did during the outage, once the job had stopped. */
  readonly before?: (queue: Queue, id: string) => Promise<unknown>;
  /** Whether the operator finally retried the job, while the queue was paused. */
  readonly isRetried?: true;
  /** What the operator does eight days later. */
  readonly after?: (queue: Queue, id: string) => Promise<unknown>;
  /** The steps that are left to run, and how the job finishes. */
  readonly runs: readonly string[];
  readonly job: Partial<Job>;
}

/** The payload of a child that records its run for the workflow `of`. */
interface Part {
  readonly of: string;
  readonly name: string;
}

const done = (result: unknown): Partial<Job> => ({ state: 'done', result });
const retry = (queue: Queue, id: string) => queue.retry(id);
const chargeAndShip: Workflow['handle'] = async (ctx, work) => [
  await ctx.step('charge', work.done('charge')),
  await ctx.step('ship', work.flaky('ship')),
];
const SHIPS = { handle: chargeAndShip, runs: ['ship'], job: done(['charge', 'ship']) };
const WITH_ATTEMPTS = { steps: { maxAttempts: 1 } };

const fallBack: Workflow['handle'] = async (ctx, work) => {
  const payment = await ctx
    .step('card', work.flaky('card'))
    .catch(({ code }: { code: string }) => ctx.step('invoice', work.done(`invoice after ${code}`)));
  await ctx.sleep('cool-off', WEEK);
  return [payment, await ctx.step('ship', work.done('ship'))];
};
const FALLS_BACK = { handle: fallBack, runs: ['ship'], job: done(['invoice after E_DOWN', 'ship']) };

/** Resolves with the signal's name. */
const receive = (ctx: WorkflowContext, signal: string, name = signal) => ctx.waitForSignal(name, { signal }).then(() => signal);
/** Returns an operator's action that sends these signals in order. */
const send =
  (...signals: string[]) =>
  async (queue: Queue, id: string): Promise<void> => {
    for (const signal of signals) await queue.signal(id, signal);
  };
/** Resolves with the result of one child. */
const part = async (ctx: WorkflowContext, of: string, name: string, delayMs = 0) =>
  (await ctx.children(name, [{ type: 'part', payload: { of, name }, delayMs }]).results())[0];

/** Races two signals, and acts on the winner in a step whose name differs for each of them. */
async function decide(ctx: WorkflowContext, work: Work, round = ''): Promise<string> {
  const winner = await Promise.race(['approve', 'reject'].map((signal) => receive(ctx, signal, signal + round)));
  return ctx.step(`on-${winner}${round}`, work.done(winner + round));
}

const decideAndSleep =
  (ms: number): Workflow['handle'] =>
  async (ctx, work) => {
    const decision = await decide(ctx, work);
    await ctx.sleep('cool-off', ms);
    return [decision, await ctx.step('file', work.done('file'))];
  };

/** Joins two waits, of which the first is followed by a step in its own branch. */
const join =
  (first: (ctx: WorkflowContext) => Promise<unknown>, second: (ctx: WorkflowContext) => Promise<unknown>): Workflow['handle'] =>
  async (ctx, work) => {
    const branch = first(ctx).then(async (value) => [value, await ctx.step('note', work.done('note'))]);
    return [...(await Promise.all([branch, second(ctx)])).flat(), await ctx.step('ship', work.done('ship'))];
  };

/** The key is the id and the type of the job. */
export const WORKFLOWS: Readonly<Record<string, Workflow>> = {
  sleep: {
    since: '0.3.0',
    async handle(ctx, work) {
      const stock = await Promise.all(['north', 'south'].map((name) => ctx.step(name, work.done(name))));
      const label = await ctx.step('a name that is hashed ☃', () => ctx.step('address', work.done('address')));
      if ((await ctx.cursor()) === undefined) await ctx.save(work.done('cursor')());
      await ctx.sleep('cool-off', WEEK);
      return [...stock, label, await ctx.cursor(), await ctx.step('ship', work.done('ship'))];
    },
    runs: ['ship'],
    job: done(['north', 'south', 'address', 'cursor', 'ship']),
  },
  children: {
    since: '0.3.0',
    async handle(ctx, work) {
      const parcels = [
        { type: 'pack', payload: 'first' },
        { type: 'pack', payload: 'second', delayMs: WEEK },
      ];
      const packed = await ctx.children('pack', parcels).results();
      return [packed.toSorted(), await ctx.step('ship', work.done('ship'))];
    },
    runs: ['second', 'ship'],
    job: done([['first', 'second'], 'ship']),
  },
  backoff: { since: '0.3.0', request: { maxAttempts: 2, backoff: { baseMs: WEEK / 2, capMs: WEEK / 2 } }, ...SHIPS },
  dead: { since: '0.3.0', after: retry, ...SHIPS },
  retried: { since: '0.3.0', isRetried: true, ...SHIPS },
  crashed: {
    since: '0.3.0',
    ...SHIPS,
    handle: async (ctx, work) => [await ctx.step('charge', work.done('charge')), await ctx.step('ship', work.hanging('ship'))],
  },
  signal: {
    since: '0.4.0',
    async handle(ctx, work) {
      const note = await ctx.waitForSignal('note');
      await ctx.step('ask', work.done('ask'));
      return [note, await ctx.waitForSignal('approval', { timeoutMs: 4 * WEEK }), await ctx.step('ship', work.done('ship'))];
    },
    before: (queue, id) => queue.signal(id, 'note', LONG_NOTE),
    after: (queue, id) => queue.signal(id, 'approval', { by: 'ada' }),
    runs: ['ship'],
    job: done([{ timedOut: false, value: LONG_NOTE }, { timedOut: false, value: { by: 'ada' } }, 'ship']),
  },
  'signal-timeout': {
    since: '0.4.0',
    handle: async (ctx, work) => [
      await ctx.step('ask', work.done('ask')),
      (await ctx.waitForSignal('approval', { timeoutMs: WEEK })).timedOut,
    ],
    runs: [],
    job: done(['ask', true]),
  },
  fallback: { since: '0.4.0', ...FALLS_BACK },
  'retry-from': {
    since: '0.5.0',
    ...SHIPS,
    after: (queue, id) => queue.retry(id, { from: 'charge' }),
    runs: ['charge', 'ship'],
  },
  'final-failure': { since: '0.5.0', options: WITH_ATTEMPTS, ...FALLS_BACK },
  'step-backoff': { since: '0.5.0', options: { steps: { maxAttempts: 2, backoff: { delayMs: WEEK } } }, ...SHIPS },
  'step-retried': { since: '0.5.0', options: WITH_ATTEMPTS, isRetried: true, ...SHIPS },
  refunded: {
    since: '0.5.0',
    options: WITH_ATTEMPTS,
    async handle(ctx, work) {
      try {
        await ctx.step('ship', work.flaky('ship'));
      } catch (error) {
        await ctx.step('refund', work.done('refund'));
        throw error;
      }
    },
    after: retry,
    runs: [],
    job: { state: 'dead' },
  },
  'dead-child': {
    since: '0.5.0',
    options: WITH_ATTEMPTS,
    async handle(ctx, work) {
      const states = [];
      for await (const { state } of await ctx.children('pack', [{ type: 'pack', payload: 'broken', maxAttempts: 1 }]))
        states.push(await ctx.step(state, work.done(state)));
      await ctx.sleep('cool-off', WEEK);
      return [states, await ctx.version(2)];
    },
    runs: [],
    job: done([['dead'], 2]),
  },
  'clean-up': {
    since: '0.6.0',
    options: WITH_ATTEMPTS,
    handle: (ctx, work) => ctx.step('charge', work.done('charge')).then(() => ctx.sleep('cool-off', WEEK)),
    onCancel: (ctx, work) => ctx.step('stop', work.done('stop')).then(() => ctx.step('refund', work.flaky('refund'))),
    before: (queue, id) => queue.cancel(id),
    after: retry,
    runs: ['refund'],
    job: { state: 'cancelled' },
  },
  'race-open': { since: '2.0.0', handle: decide, after: send('approve'), runs: ['approve'], job: done('approve') },
  // Version 2.0.0 served the waits in the order of their calls, so it acted on the later signal.
  'race-won': {
    since: '2.0.0',
    handle: decideAndSleep(WEEK),
    before: send('reject', 'approve'),
    runs: ['file'],
    job: done(['approve', 'file']),
  },
  // After acting on the winner, version 2.0.0 waited for the loser instead of starting the sleep.
  'race-loser-waits': {
    since: '2.0.0',
    handle: decideAndSleep(1),
    before: send('approve'),
    after: send('reject'),
    runs: ['file'],
    job: done(['approve', 'file']),
  },
  // Both waits of the first round have finished, and the second round has a winner.
  'race-loop': {
    since: '2.0.0',
    handle: async (ctx, work) => [await decide(ctx, work, '-1'), await decide(ctx, work, '-2'), await decide(ctx, work, '-3')],
    before: send('reject', 'approve', 'approve'),
    after: send('approve', 'reject'),
    runs: ['approve-3'],
    job: done(['approve-1', 'approve-2', 'approve-3']),
  },
  'join-signals': {
    since: '2.0.0',
    handle: join(
      (ctx) => receive(ctx, 'legal'),
      (ctx) => receive(ctx, 'finance'),
    ),
    before: send('legal'),
    after: send('finance'),
    runs: ['ship'],
    job: done(['legal', 'note', 'finance', 'ship']),
  },
  'join-sleeps': {
    since: '2.0.0',
    handle: join(
      (ctx) => ctx.sleep('first', 4 * WEEK).then(() => 'first'),
      (ctx) => ctx.sleep('second', WEEK).then(() => 'second'),
    ),
    before: (queue, id) => queue.runNow(id),
    runs: ['ship'],
    job: done(['first', 'note', 'second', 'ship']),
  },
  'join-children': {
    since: '2.0.0',
    handle: join(
      (ctx) => part(ctx, 'join-children', 'early', 4 * WEEK),
      (ctx) => part(ctx, 'join-children', 'late', WEEK),
    ),
    async before(queue, parent) {
      const { jobs } = await queue.search({ parent });
      await queue.runNow(jobs.find(({ payload }) => (payload as Part).name === 'early')!.id);
    },
    runs: ['late', 'note', 'ship'],
    job: done(['early', 'note', 'late', 'ship']),
  },
  'join-signal-open': {
    since: '2.0.0',
    handle: join(
      (ctx) => part(ctx, 'join-signal-open', 'early'),
      (ctx) => receive(ctx, 'legal'),
    ),
    after: send('legal'),
    runs: ['ship'],
    job: done(['early', 'note', 'legal', 'ship']),
  },
  'join-child-open': {
    since: '2.0.0',
    handle: join(
      (ctx) => receive(ctx, 'legal'),
      (ctx) => part(ctx, 'join-child-open', 'late', WEEK),
    ),
    before: send('legal'),
    runs: ['late', 'ship'],
    job: done(['legal', 'note', 'late', 'ship']),
  },
};

export function workflowsOf(release: string): string[] {
  return Object.keys(WORKFLOWS).filter((id) => WORKFLOWS[id]!.since.localeCompare(release, 'en', { numeric: true }) <= 0);
}

/** Returns the options of a process that runs these workflows, and the steps that it has run for each. */
export function workerFor(ids: readonly string[], outage?: AbortSignal) {
  const runs = Object.fromEntries(ids.map((id) => [id, [] as string[]]));
  const workOf = (id: string): Work => {
    function run(name: string): string {
      runs[id]!.push(name);
      return name;
    }
    return {
      done: (name) => () => run(name),
      flaky: (name) => () => (outage ? fail(run(name)) : run(name)),
      hanging: (name) => () =>
        outage ? new Promise((resolve) => outage.addEventListener('abort', resolve.bind(null, run(name)))) : run(name),
    };
  };
  const handlers: CreateQueueOptions['handlers'] = {
    pack: ({ payload }: Job) => (payload === 'broken' ? fail('pack') : workOf('children').done(payload as string)()),
    part({ payload }: Job) {
      const { of, name } = payload as Part;
      return workOf(of).done(name)();
    },
    ...Object.fromEntries(
      ids.map((id) => {
        const { options, handle, onCancel } = WORKFLOWS[id]!;
        const cleanUp = onCancel && { onCancel: (_: Job, ctx: CancelContext) => onCancel(ctx, workOf(id)) };
        return [id, { ...options, ...cleanUp, handle: (_: Job, ctx: WorkflowContext) => handle(ctx, workOf(id)) }];
      }),
    ),
  };
  const ignore = (): void => undefined;
  return { runs, options: { handlers, walSegmentBytes: 262_144, log: { debug: ignore, warn: ignore, error: ignore } } };
}

/** The error has no stack, which would put a path of the writer's machine into the log. */
function fail(name: string): never {
  throw Object.assign(new Error(`${name} failed`), { code: 'E_DOWN', stack: '' });
}

/** Enqueues the workflows, runs each of them as far as the outage allows, and pauses the queue. */
export async function leaveUnfinished(queue: Queue, runs: Record<string, string[]>): Promise<void> {
  const isQuiet = async (): Promise<boolean> => {
    const { jobs } = await queue.list({ limit: 100 });
    return jobs.every(({ id, state }) => (id === 'crashed' ? runs.crashed!.length === 2 : state !== 'ready' && state !== 'active'));
  };
  for (const id of Object.keys(runs)) {
    await queue.enqueue({ id, type: id, maxAttempts: 1, ...WORKFLOWS[id]!.request });
    await eventually(`${id} to stop`, isQuiet);
    await WORKFLOWS[id]!.before?.(queue, id);
    await eventually(`${id} to stop again`, isQuiet);
  }
  await queue.pause('default');
  for (const id of Object.keys(runs)) if (WORKFLOWS[id]!.isRetried) await queue.retry(id);
}
