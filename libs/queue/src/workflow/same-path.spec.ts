import { jest } from '@jest/globals';
import { once } from 'node:events';
import type { WorkflowContext } from '../handler/durable-context.js';
import type { StepOptions } from '../handler/step-options.js';
import { createQueue } from '../standalone/create-queue.js';
import { turns, until } from '../worker-pool/pool.fixture.js';
import { HOUR, latch, Workflow } from './workflow.fixture.js';

let w: Workflow;
beforeEach(async () => {
  w = await Workflow.create();
});
afterEach(() => w.f.close());

describe('a race of steps', () => {
  /** The step finishes after this many turns of the event loop. */
  const after = (ctx: WorkflowContext, name: string, count: number): Promise<string> => ctx.step(name, () => turns(count).then(() => name));

  /** Resolves with what the race gave in each of three deliveries. */
  async function winners(race: (ctx: WorkflowContext) => Promise<unknown>): Promise<unknown[]> {
    const seen: unknown[] = [];
    await w.start(async (ctx) => {
      seen.push(await race(ctx));
      await ctx.sleep('first', HOUR);
      await ctx.sleep('second', HOUR);
    });
    await w.finish();
    return seen;
  }

  it.each<[string, string, (ctx: WorkflowContext) => Promise<unknown>]>([
    ['two steps', 'b', (ctx) => Promise.race([after(ctx, 'a', 20), after(ctx, 'b', 0)])],
    ['a chain and a slow step', 'a2', (ctx) => Promise.race([after(ctx, 'b', 30), after(ctx, 'a1', 0).then(() => after(ctx, 'a2', 0))])],
    ['a chain and a quick step', 'b', (ctx) => Promise.race([after(ctx, 'a1', 0).then(() => after(ctx, 'a2', 30)), after(ctx, 'b', 10)])],
    [
      'steps that finish together, of which the first has a longer chain of promises',
      'a',
      (ctx) => Promise.race([after(ctx, 'a', 0).then(String).then(String).then(String), after(ctx, 'b', 0)]),
    ],
    ['a step and a failure', 'failed', (ctx) => Promise.race([after(ctx, 'a', 20), ctx.step('b', w.work('b', 1))]).catch(() => 'failed')],
    [
      'a failure and an earlier success',
      'b',
      (ctx) => Promise.race([ctx.step('a', () => turns(20).then(w.work('a', 1))), after(ctx, 'b', 0)]).catch(() => 'failed'),
    ],
    ['a final failure and a step', 'b', (ctx) => Promise.any([ctx.step('a', w.work('a', 1), { maxAttempts: 1 }), after(ctx, 'b', 9)])],
    ['a wait and a slower step', 'nap', (ctx) => Promise.race([after(ctx, 'a', 9), ctx.sleep('nap', 0).then(() => 'nap')])],
    ['a step and a later wait', 'a', (ctx) => Promise.race([ctx.sleep('nap', 9 * HOUR), after(ctx, 'a', 9)])],
  ])('of %s has the same winner in every delivery', async (_, winner, race) => {
    expect(await winners(race)).toEqual([winner, winner, winner]);
  });

  it('keeps its winner if the loser succeeds in a later delivery', async () => {
    const seen = await winners((ctx) => Promise.race([ctx.step('a', w.work('a', 1), { maxAttempts: 2 }), after(ctx, 'b', 9)]));
    expect([seen, w.ran]).toEqual([Array(4).fill('b'), ['a', 'a']]);
  });

  it('keeps its winner inside a step that runs again', async () => {
    const seen: string[] = [];
    const outer = async (ctx: WorkflowContext): Promise<void> => {
      const quotes = [after(ctx, 'a', 20), after(ctx, 'b', 0)];
      seen.push(await Promise.race(quotes));
      await Promise.all(quotes);
      w.work('outer', 1)();
    };
    await (await w.start((ctx) => ctx.step('outer', () => outer(ctx), { maxAttempts: 2 }))).finish();
    expect(seen).toEqual(['b', 'b']);
  });

  it('follows the order of the calls if the values were saved without their order', async () => {
    const save = w.f.storage.save.bind(w.f.storage);
    jest.spyOn(w.f.storage, 'save').mockImplementation((lease, key, text) => save(lease, key, text));
    expect(await winners((ctx) => Promise.race([after(ctx, 'z', 20), after(ctx, 'a', 0)]))).toEqual(['a', 'z', 'z']);
  });

  it('does not wait for a saved step that is no longer called', async () => {
    await (await w.start((ctx) => after(ctx, 'a', 0).then(() => after(ctx, 'b', 0).then(() => ctx.sleep('nap', 1))))).settled();
    w.handler = (ctx) => after(ctx, 'b', 0);
    expect((await w.finish()).result).toBe('b');
  });
});

describe('a handler that returns before its calls have finished', () => {
  it.each<[string, (ctx: WorkflowContext) => Promise<unknown>]>([
    ["ctx.step('a')", (ctx) => ctx.step('a', () => 1)],
    ["ctx.sleep('nap')", (ctx) => ctx.sleep('nap', 1)],
    ["ctx.waitForSignal('paid')", (ctx) => ctx.waitForSignal('paid')],
    ["ctx.children('parts')", (ctx) => ctx.children('parts', []).results()],
  ])('makes the job dead if it has just called %s, and causes no rejection', async (call, start) => {
    const rejected = jest.fn();
    await w.start(async (ctx) => {
      await Promise.all(['x', 'y'].map((name) => ctx.step(name, () => 1)));
      start(ctx).catch(rejected);
    });
    const { state, error } = await w.settled();
    expect([state, error!.message, rejected.mock.calls]).toEqual(['dead', expect.stringContaining(`did not await ${call}`), []]);
  });

  it('saves the steps that have already started, so that a retry of the corrected handler does not repeat them', async () => {
    const mail = (ctx: WorkflowContext, to: string) => ctx.step(to, () => turns(w.ran.push(to) * 10));
    await w.start(async (ctx) => {
      await ctx.step('load', () => 1);
      for (const to of ['ada', 'grace']) void mail(ctx, to);
      for (let i = 0; w.ran.length < 2 && i < 1000; i++) await Promise.resolve();
    });
    expect([(await w.settled()).state, w.ran]).toEqual(['dead', ['ada', 'grace']]);
    w.handler = (ctx) => Promise.all(['ada', 'grace'].map((to) => mail(ctx, to)));
    await w.f.queue.retry(w.id);
    expect([(await w.settled()).state, w.ran]).toEqual(['done', ['ada', 'grace']]);
  });

  it.each<[string, (ctx: WorkflowContext, later: Promise<void>) => Promise<unknown>]>([
    ["ctx.step('running')", (ctx, later) => ctx.step('running', () => later)],
    ["ctx.step('failing')", (ctx, later) => ctx.step('failing', () => later.then(w.work('failing', 1)))],
    ["ctx.step('late')", (ctx, later) => later.then(() => ctx.step('late', () => 1))],
  ])('causes a warning that names %s, which may have lost a race, and no rejection', async (call, start) => {
    const later = latch();
    const rejected = jest.fn();
    await w.start(async (ctx) => {
      start(ctx, later.promise).catch(rejected);
      await turns(5);
    });
    await w.f.inState(w.id, 'done');
    later.open();
    await turns(20);
    expect([w.f.warned, rejected.mock.calls]).toEqual([[expect.stringContaining(`did not await ${call}`)], []]);
  });

  it('is done if a pool starts its next step as the winner of a race returns', async () => {
    const slow = (ctx: WorkflowContext, name: string) => ctx.step(name, () => turns(20));
    await w.start((ctx) => Promise.race([ctx.step('quick', () => 'won').finally(() => void slow(ctx, 'next')), slow(ctx, 'slow')]));
    expect((await w.settled()).result).toBe('won');
  });

  it('causes no warning if it has caught JobSuspended', async () => {
    await w.start((ctx) => Promise.all([ctx.waitForSignal('a'), ctx.children('b', [])]).catch(() => null));
    await w.settled();
    expect(w.f.logged).toEqual([]);
  });
});

describe('ctx.version', () => {
  const versioned = (changes: number[]) => async (ctx: WorkflowContext) => {
    await ctx.step('charge', () => ctx.step('nested', () => 1));
    await ctx.save(1);
    await ctx.sleep('first', HOUR);
    const versions = [];
    for (const change of changes) versions.push(await ctx.version(change), await ctx.version(change));
    await ctx.sleep('second', HOUR);
    await ctx.sleep('third', HOUR);
    return versions;
  };

  it.each([
    ['a job that has not reached the change', 0, [2, 2]],
    ['a job that has passed the change', 1, [1, 1]],
  ])('gives %s the same answer in every delivery', async (_, waits, expected) => {
    await (await w.start(versioned([]))).settled();
    for (let i = 0; i < waits; i++) await w.skipWait();
    await w.settled();
    w.handler = versioned([2]);
    expect((await w.finish()).result).toEqual(expected);
  });

  it('saves each change separately', async () => {
    await (await w.start(versioned([2]))).skipWait();
    await w.settled();
    w.handler = versioned([3, 2]);
    expect((await w.finish()).result).toEqual([2, 2, 2, 2]);
    expect((await w.f.queue.saved(w.id, { of: 'steps' })).values.map(({ name }) => name)).not.toContain('2');
  });

  it('counts a step that is between its attempts', async () => {
    const ship = (ctx: WorkflowContext): Promise<string> => ctx.step('ship', w.work('ship', 1), { maxAttempts: 2 });
    await (await w.start(ship)).settled();
    w.handler = async (ctx) => [await ctx.version(5), await ship(ctx)];
    expect((await w.finish()).result).toEqual([4, 'ship']);
  });

  it.each<[string, (ctx: WorkflowContext) => Promise<unknown>]>([
    ['a step', (ctx) => ctx.step('charge', w.work('charge', 1))],
    ['a nested step', (ctx) => ctx.step('pay', () => ctx.step('charge', w.work('charge', 1)))],
  ])('counts %s that has failed an attempt of the job', async (_, charge) => {
    await (await w.start((ctx) => ctx.step('reserve', () => 1).then(() => charge(ctx)))).settled();
    w.handler = async (ctx) => [await ctx.step('reserve', () => 1), await ctx.version(2), await charge(ctx)];
    expect((await w.finish()).result).toEqual([1, 1, 'charge']);
  });

  it.each([false, true])('ignores a failed step inside a step that has since succeeded (in an earlier delivery: %p)', async (sleeps) => {
    await w.start(async (ctx) => {
      await ctx.step('pay', () => ctx.step(`try-${w.ran.length}`, w.work('charge', 1)));
      if (sleeps) await ctx.sleep('nap', HOUR);
      return ctx.version(2);
    });
    expect([(await w.finish()).result, w.ran]).toEqual([2, ['charge', 'charge']]);
  });

  it.each<[string, (shutdown: AbortSignal) => Promise<unknown>, StepOptions | undefined]>([
    ['outlasts the grace period', () => latch().promise, undefined],
    ['fails', (shutdown) => once(shutdown, 'abort').then(() => Promise.reject(new Error('the pool is closed'))), undefined],
    ['stops early', (shutdown) => once(shutdown, 'abort').then(() => shutdown.throwIfAborted()), { maxAttempts: 3 }],
  ])('counts a step that %s during a shutdown', async (how, charge, options) => {
    const started = latch();
    const run = (shutdown: AbortSignal): Promise<unknown> => {
      started.open();
      return charge(shutdown);
    };
    await w.start((ctx) => ctx.step('charge', () => run(ctx.shutdown), options));
    await started.promise;
    const stopped = w.f.pool.finish();
    if (how.startsWith('outlasts')) w.f.pool.hurry();
    await stopped;
    const next = await createQueue({ adapter: w.f.storage, handlers: { main: (_, ctx) => ctx.version(2) } });
    expect(await next.result(w.id).finally(() => next.close())).toBe(1);
  });

  it.each<[RegExp, (ctx: WorkflowContext) => Promise<unknown>]>([
    [/version: cannot be read while ctx.step\('a'\) is pending/, (ctx) => ctx.step('a', () => ctx.version(2))],
    [/while ctx.sleep\('nap'\) is pending/, (ctx) => Promise.all([ctx.sleep('nap', 1), ctx.version(2)])],
    [/version: must be an integer/, (ctx) => ctx.version(1.5)],
    [/version: must be an integer/, (ctx) => ctx.version(undefined as never)],
  ])('rejects with %p', async (message, handler) => {
    expect((await (await w.start(handler, {}, { maxAttempts: 1 })).finish()).error!.message).toMatch(message);
  });
});

describe('a finished call of ctx.children', () => {
  const requests = (count: number) => Array.from({ length: count }, () => ({ type: 'child' }));

  it.each([
    ['an array that has grown', () => requests(3), 1],
    ['an iterator that has shrunk', () => requests(1).values(), 1],
    ['the same number of requests', () => requests(2), 0],
  ])('warns only if their number has changed: %s', async (_, changed, warnings) => {
    w.f.registry.register('child', () => 1);
    const parent = (children: () => Iterable<{ type: string }>) => async (ctx: WorkflowContext) => {
      const results = await ctx.children('parts', children()).results();
      await ctx.sleep('nap', HOUR);
      return results;
    };
    await w.start(parent(() => requests(2)));
    await until(async () => (await w.f.queue.saved(w.id, { of: 'steps' })).values.length === 2, 'the sleep');
    await w.settled();
    w.handler = parent(changed);
    expect([(await w.finish()).result, w.warnings(/ctx.children\('parts'\) now has \d requests.* the 2 /).length]).toEqual([
      [1, 1],
      warnings,
    ]);
  });
});
