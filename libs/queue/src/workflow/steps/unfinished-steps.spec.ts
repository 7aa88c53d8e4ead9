import { jest } from '@jest/globals';
import type { WorkflowContext } from '../../handler/durable-context.js';
import * as timers from '../../real-timers.js';

// The wait is immune to fake timers and to the pool's clock, so the test calls its callbacks.
const minutes = new Set<() => void>();
jest.unstable_mockModule('../../real-timers.js', () => ({
  ...timers,
  setTimeout(run: () => void, ms: number) {
    if (ms !== 60_000) return timers.setTimeout(run, ms);
    minutes.add(run);
    return run;
  },
  clearTimeout: (timer: never) => minutes.delete(timer) || timers.clearTimeout(timer),
}));
const { DiscardJob, SnoozeJob } = await import('../../handler/thrown-outcomes.js');
const { turns, until } = await import('../../worker-pool/pool.fixture.js');
const { HOUR, latch, Workflow } = await import('../workflow.fixture.js');

type Program = (ctx: WorkflowContext) => Promise<unknown>;

let w: Awaited<ReturnType<typeof Workflow.create>>;
beforeEach(async () => {
  w = await Workflow.create();
});
afterEach(async () => {
  await w.f.close();
  expect(minutes.size).toBe(0);
});

const charge: Program = (ctx) => ctx.step('charge', () => Promise.resolve(w.work('charge')()).finally(() => turns(30)));
const hangsOnce: Program = (ctx) => ctx.step('upload', () => (ctx.epoch === 1 ? latch().promise : undefined));
const failOnce = (error?: Error) => (): Promise<string> => turns(10).then(w.work('mail', 1, error));
const count = (name: string): number => w.ran.filter((each) => each === name).length;
const waiting = (): Promise<void> => until(() => minutes.size > 0, 'the failure to wait');

const FAILURES: [string, Program][] = [
  ['a step', (ctx) => ctx.step('mail', failOnce())],
  ['a call outside of steps', () => failOnce()()],
  ['a step that snoozes', (ctx) => ctx.step('mail', failOnce(new SnoozeJob(HOUR)))],
  ['an inner step', (ctx) => ctx.step('notify', () => ctx.step('mail', failOnce()))],
];

describe.each(FAILURES)('the failure of %s', (_, fail) => {
  it.each([{}, { steps: {} }, { onCancel: () => undefined }])('waits until the step next to it is saved, with %p', async (options) => {
    await w.start((ctx) => Promise.all([charge(ctx), fail(ctx)]), options);
    expect([(await w.finish()).state, w.ran, w.warnings(/charge/)]).toEqual(['done', ['charge', 'mail', 'mail'], []]);
  });

  it.each([{}, { steps: {} }])('waits inside another step, with %p', async (options) => {
    await w.start((ctx) => ctx.step('order', () => Promise.all([charge(ctx), fail(ctx)])), options);
    expect([(await w.finish()).state, w.ran]).toEqual(['done', ['charge', 'mail', 'mail']]);
  });

  it('waits in a clean-up', async () => {
    await w.start((ctx) => ctx.sleep('nap', HOUR), { onCancel: (_job, ctx) => Promise.all([charge(ctx as never), fail(ctx as never)]) });
    await w.settled();
    await w.f.queue.cancel(w.id);
    expect([(await w.finish()).state, w.ran]).toEqual(['cancelled', ['charge', 'mail', 'mail']]);
  });

  it('gives up a step after one minute in total, and reports it', async () => {
    await w.start((ctx) => Promise.all([hangsOnce(ctx), fail(ctx)]));
    await waiting();
    [...minutes][0]!();
    expect((await w.finish()).state).toBe('done');
    expect(w.warnings(/waited a minute for ctx.step\('upload'\)/)).toHaveLength(1);
  });

  it("stops waiting at the job's timeout", async () => {
    await w.start((ctx) => Promise.all([hangsOnce(ctx), fail(ctx)]), { timeoutMs: 1000 });
    await waiting();
    w.f.clock.advance(1000);
    expect([(await w.settled()).error?.code, minutes.size]).toEqual(['timeout', 0]);
  });

  it('stops waiting when the job is cancelled', async () => {
    await w.start((ctx) => Promise.all([hangsOnce(ctx), fail(ctx)]));
    await waiting();
    await w.f.queue.cancel(w.id);
    await until(() => minutes.size === 0, 'the wait to stop');
    w.f.clock.advance(1000);
    expect((await w.settled()).state).toBe('cancelled');
  });
});

it('saves the running step of a discarded job, so that a retry does not repeat it', async () => {
  await w.start((ctx) => Promise.all([charge(ctx), failOnce(new DiscardJob('no address'))()]));
  expect((await w.finish()).state).toBe('dead');
  await w.f.queue.retry(w.id);
  expect([(await w.finish()).state, count('charge')]).toEqual(['done', 1]);
});

it('does not start a step after the handler has thrown', async () => {
  await w.start((ctx) => Promise.all([charge(ctx), Promise.reject(new DiscardJob('invalid order'))]));
  expect([(await w.finish()).error?.message, w.ran]).toEqual([expect.stringContaining('invalid order'), []]);
});

it.each<[string, (ctx: WorkflowContext, run: () => Promise<unknown>) => Promise<unknown>]>([
  ['the handler', (_, run) => run()],
  ['a step', (ctx, run) => ctx.step('outer', run)],
])('lets a reader finish before a finally block in %s aborts it', async (_, within) => {
  await w.start((ctx) =>
    within(ctx, () => {
      const stop = new AbortController();
      const read = ctx.step('read', () => turns(30).then(() => (stop.signal.aborted ? 'half' : 'whole')));
      return Promise.all([read, ctx.step('mail', failOnce())]).finally(() => stop.abort());
    }),
  );
  expect((await w.finish()).result).toEqual(['whole', 'mail']);
});

it('does not let the failures in two outer steps wait for each other', async () => {
  const outer = (ctx: WorkflowContext, name: string) => ctx.step(name, () => ctx.step(`${name}.1`, w.work(name, 1)).catch(() => name));
  await w.start((ctx) => Promise.all([outer(ctx, 'a'), outer(ctx, 'b')]));
  expect((await w.finish()).result).toEqual(['a', 'b']);
});

it('stops waiting when the handler returns the winner of a race', async () => {
  await w.start(async (ctx) => {
    const winner = await Promise.race([ctx.step('cache', () => 'hit'), ctx.step('mail', failOnce()), hangsOnce(ctx)]);
    return waiting().then(() => winner);
  });
  expect([(await w.finish()).result, minutes.size]).toEqual(['hit', 0]);
});
