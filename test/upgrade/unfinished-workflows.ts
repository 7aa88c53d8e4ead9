// The workflows in the golden logs. A release has left each of them unfinished during an outage, and this version must finish it.
import { setTimeout } from 'node:timers/promises';
import { inspect } from 'node:util';
import type { CancelContext, CreateQueueOptions, Job, Queue, WorkflowContext } from 'orchd';
import { eventually } from '../harness/index.js';
import { RACES } from './unfinished-races.js';
import { done, retry, WEEK, type Part, type Work, type Workflow } from './workflow-script.js';

/** A signal of this size is not copied into the saved wait. */
const LONG_NOTE = 'x'.repeat(2000);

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

const TIMESTAMP = '2027-01-05T12:00:00.123Z';
declare const Temporal: { Instant: { from(text: string): unknown } };

/** Saves a value in a step, inside the value of another step, and as the cursor. All three must be replayed as `saved`. */
const replays = (create: () => unknown, saved: unknown): Workflow => ({
  since: '2.1.0',
  until: '2.1.0',
  async handle(ctx, work) {
    function value(): unknown {
      work.done('value')();
      return create();
    }
    const values = [await ctx.step('plain', value), await ctx.step('nested', () => ({ values: [value()] }))];
    if ((await ctx.cursor()) === undefined) await ctx.save(value());
    await ctx.sleep('cool-off', WEEK);
    // A job's result is JSON, which would hide the difference between a `Date` and its string.
    return inspect([...values, await ctx.cursor()], { depth: null });
  },
  runs: [],
  job: done(inspect([saved, { values: [saved] }, saved], { depth: null })),
});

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
  retried: { since: '0.3.0', whilePaused: retry, ...SHIPS },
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
  'step-retried': { since: '0.5.0', options: WITH_ATTEMPTS, whilePaused: retry, ...SHIPS },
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
  'saved-date': replays(() => new Date(TIMESTAMP), TIMESTAMP),
  'saved-instant': replays(() => Temporal.Instant.from(TIMESTAMP), TIMESTAMP),
  'saved-date-string': replays(() => TIMESTAMP, TIMESTAMP),
  'saved-buffer': replays(() => Buffer.from([1, 255]), { type: 'Buffer', data: [1, 255] }),
  'saved-bytes': replays(() => Uint8Array.of(1, 255), { 0: 1, 1: 255 }),
  ...RACES,
};

export function workflowsOf(release: string): string[] {
  const compare = (version: string): number => version.localeCompare(release, 'en', { numeric: true });
  return Object.keys(WORKFLOWS).filter((id) => compare(WORKFLOWS[id]!.since) <= 0 && compare(WORKFLOWS[id]!.until ?? release) >= 0);
}

/** Returns the options of a process that runs these workflows, the steps that it has run for each, and the ids of those that hang. */
export function workerFor(ids: readonly string[], outage?: AbortSignal) {
  const runs = Object.fromEntries(ids.map((id) => [id, [] as string[]]));
  const hanging = new Set<string>();
  const workOf = (id: string): Work => {
    function run(name: string): string {
      runs[id]!.push(name);
      return name;
    }
    return {
      done: (name) => () => run(name),
      flaky: (name) => () => (outage ? fail(run(name)) : run(name)),
      recovering: (name) => () => (outage && !runs[id]!.includes(name) ? fail(run(name)) : run(name)),
      slow: (name, ms) => () => setTimeout(outage ? ms : 0, run(name)),
      hanging: (name) => () => {
        if (!outage) return run(name);
        hanging.add(id);
        return new Promise((resolve) => outage.addEventListener('abort', resolve.bind(null, run(name))));
      },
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
  return { runs, hanging, options: { handlers, walSegmentBytes: 262_144, log: { debug: ignore, warn: ignore, error: ignore } } };
}

/** The error has no stack, which would put a path of the writer's machine into the log. */
function fail(name: string): never {
  throw Object.assign(new Error(`${name} failed`), { code: 'E_DOWN', stack: '' });
}

/** Enqueues the workflows, runs each of them as far as the outage allows, and pauses the queue. */
export async function leaveUnfinished(queue: Queue, { runs, hanging }: ReturnType<typeof workerFor>): Promise<void> {
  // A job that is about to become due has not stopped yet.
  const isQuiet = async (): Promise<boolean> => {
    const { jobs } = await queue.list({ limit: 100 });
    return jobs.every(
      ({ id, state, runAt }) =>
        hanging.has(id) || (state === 'delayed' ? runAt > Date.now() + 100 : state !== 'ready' && state !== 'active'),
    );
  };
  for (const id of Object.keys(runs)) {
    await queue.enqueue({ id, type: id, maxAttempts: 1, ...WORKFLOWS[id]!.request });
    await eventually(`${id} to stop`, isQuiet);
    await WORKFLOWS[id]!.before?.(queue, id);
    await eventually(`${id} to stop again`, isQuiet);
  }
  await queue.pause('default');
  for (const id of Object.keys(runs)) await WORKFLOWS[id]!.whilePaused?.(queue, id);
}
