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
