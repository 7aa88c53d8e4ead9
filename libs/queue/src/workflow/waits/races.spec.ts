import { z } from 'zod';
import { defineSignal } from '../../handler/define-signal.js';
import type { WorkflowContext } from '../../handler/durable-context.js';
import { HOUR, latch, Workflow } from '../workflow.fixture.js';
import { turns } from '../../worker-pool/pool.fixture.js';

const approve = defineSignal('approve', z.object({ by: z.string() }));
const decide = (ctx: WorkflowContext) => ctx.race([ctx.waitForSignal(approve), ctx.waitForSignal('reject'), ctx.sleep('deadline', HOUR)]);

let w: Workflow;
beforeEach(async () => {
  w = await Workflow.create();
  w.f.registry.register('child', () => 'made');
});
afterEach(() => w.f.close());

describe('ctx.race', () => {
  it.each<[Parameters<Workflow['make']>[0], object]>([
    [['approve', { by: 'ada' }], { name: 'approve', timedOut: false, value: { by: 'ada' } }],
    ['reject', { name: 'reject', timedOut: false }],
    [HOUR, { name: 'deadline' }],
  ])('resolves with the name and the outcome of the winner after %j', async (move, winner) => {
    expect((await (await w.start(decide)).play([move])).result).toEqual(winner);
  });

  it('closes the losers, which take no signal, cause no delivery and are no longer shown as waiting', async () => {
    await w.start(async (ctx) => {
      await decide(ctx);
      await ctx.sleep('rest', 3 * HOUR);
      return (await ctx.waitForSignal('appeal', { signal: approve })).value;
    });
    const job = await w.play(['reject', ['approve', { by: 'ada' }], 2 * HOUR]);
    expect([job.waitsFor, job.starts]).toEqual([undefined, 2]);
    const { entries } = (await w.f.queue.timeline(w.id))!;
    expect(
      entries
        .filter(({ kind }) => kind === 'signal' || kind === 'sleep')
        .map(({ name, status }) => `${name} ${status}`)
        .sort(),
    ).toEqual(['approve cancelled', 'deadline cancelled', 'reject done', 'rest waiting']);
    expect((await w.play([HOUR])).result).toEqual({ by: 'ada' });
  });

  it('keeps its winner if children lose while they are being enqueued, and are awaited afterwards', async () => {
    const decided = latch();
    const winners = new Set<string>();
    async function* requests() {
      await decided.promise;
      yield { type: 'child' };
    }
    await w.start(async (ctx) => {
      const entrants = [ctx.step('send', () => w.make('stop')), ctx.waitForSignal('stop'), ctx.children('late', requests())];
      winners.add((await ctx.race(entrants)).name);
      decided.open();
      for (const entrant of entrants) await entrant;
      await ctx.sleep('replay', HOUR);
    });
    expect([(await w.finish()).state, ...winners]).toEqual(['done', 'stop']);
  });

  it('runs the code that follows it once', async () => {
    await w.start((ctx) => decide(ctx).then(({ name }) => turns(20).then(w.work(name))));
    expect([(await w.play(['reject'])).result, w.ran, w.f.warned]).toEqual(['reject', ['reject'], []]);
  });

  it('loses no message in a loop that waits between its rounds', async () => {
    await w.start(async (ctx) => {
      const read = [];
      for (let i = 0; read.length < 2; i++) {
        const winner = await ctx.race([ctx.waitForSignal(`message-${i}`, { signal: 'message' }), ctx.sleep(`idle-${i}`, HOUR)]);
        if ('value' in winner) read.push(winner.value);
        await ctx.sleep(`pause-${i}`, 10);
      }
      return read;
    });
    expect((await w.play([HOUR, ['message', 1], ['message', 2], 10, 10, 10])).result).toEqual([1, 2]);
  });

  it('continues a loser that is raced again, with its first deadline', async () => {
    await w.start(async (ctx) => {
      const deadline = ctx.sleep('deadline', HOUR);
      for (let i = 0; ; i++) {
        const { name } = await ctx.race([ctx.waitForSignal(`bid-${i}`, { signal: 'bid' }), deadline]);
        if (name === 'deadline') return i;
        await ctx.step(`note-${i}`, () => i);
      }
    });
    expect((await w.play([HOUR / 2, 'bid', 'bid', HOUR / 2])).result).toBe(2);
  });

  it('keeps a wait open that another race or a callback still needs', async () => {
    await w.start(async (ctx) => {
      const deadline = ctx.sleep('deadline', HOUR);
      const [a, b] = [ctx.waitForSignal('a'), ctx.waitForSignal('b')];
      const both = Promise.allSettled([a, b]);
      const signers = await Promise.all(['ada', 'grace'].map((name) => ctx.race([ctx.waitForSignal(name), deadline])));
      return [...signers.map(({ name }) => name), (await ctx.race([a, b])).name, (await both).length];
    });
    expect((await w.play(['ada', HOUR, 'b', 'a'])).result).toEqual(['ada', 'deadline', 'b', 2]);
  });

  it('lets losing children run, and the handler await them later', async () => {
    await w.start(async (ctx) => {
      const parts = ctx.children('parts', [{ type: 'child', delayMs: 2 * HOUR }]);
      const { name } = await ctx.race([parts, ctx.sleep('slow', HOUR)]);
      return [name, await parts.results()];
    });
    expect((await w.play([HOUR, HOUR])).result).toEqual(['slow', ['made']]);
  });

  it('gives the outcomes of winning children, and does not wait for those of a loser', async () => {
    await w.start(async (ctx) => {
      await ctx.race([ctx.children('slow', [{ type: 'child', delayMs: HOUR }]), ctx.waitForSignal('stop')]);
      const winner = await ctx.race([ctx.children('quick', [{ type: 'child', delayMs: 1 }]), ctx.sleep('limit', HOUR)]);
      return winner.name === 'quick' && winner.results();
    });
    expect((await w.play(['stop', 1, 1000])).result).toEqual(['made']);
  });

  it('picks the earliest of the waits that have already finished', async () => {
    await w.start(async (ctx) => {
      const waits = [ctx.waitForSignal('approve'), ctx.waitForSignal('reject')];
      await ctx.sleep('embargo', HOUR);
      return (await ctx.race(waits)).name;
    });
    expect((await w.play(['reject', 'approve', HOUR])).result).toBe('reject');
  });

  it('does not hide steps that are never awaited after it', async () => {
    await w.start((ctx) => decide(ctx).then(() => void ctx.step('mail', w.work('mail'))));
    expect((await w.play(['reject'])).error!.message).toMatch(/did not await ctx.step\('mail'\)/);
  });

  it.each<[RegExp, (ctx: WorkflowContext) => Promise<unknown>]>([
    [/waits\[1\]: must be the promise/, (ctx) => ctx.race([ctx.sleep('nap', 1), ctx.save(1)])],
    [/waits\[0\]: must be the promise/, (ctx) => ctx.race([ctx.sleep('nap', 1).then(() => undefined)])],
    [/waits\[0\]: must be the promise/, (ctx) => ctx.race([Promise.all([ctx.sleep('a', 1), ctx.sleep('b', 1)]) as never])],
    [/waits\[0\]: must be the promise/, (ctx) => ctx.race([undefined as never])],
    [/waits: must be an array/, (ctx) => ctx.race([])],
    [/waits: must be an array/, (ctx) => ctx.race(ctx.sleep('nap', 1) as never)],
    [/waits: cannot be raced inside a step/, (ctx) => ctx.step('a', () => ctx.race([]))],
  ])('rejects with %p', async (message, handler) => {
    expect((await (await w.start(handler, {}, { maxAttempts: 1 })).finish()).error!.message).toMatch(message);
  });

  it('hides its error from a handler with the option steps', async () => {
    await w.start((ctx) => ctx.race([]).catch(() => ctx.step('refund', w.work('refund'))), { steps: {} }, { maxAttempts: 1 });
    expect([(await w.finish()).error!.message, w.ran]).toEqual([expect.stringMatching(/waits: must be/), []]);
  });
});

it('resolves a finished wait as quickly as any other promise', async () => {
  await w.start(async (ctx) => {
    const stop = ctx.waitForSignal('stop');
    await ctx.sleep('nap', HOUR);
    return Promise.race([stop, Promise.resolve('not stopped')]);
  });
  expect((await w.play(['stop', HOUR])).result).toEqual({ timedOut: false });
});

it('lets a wait set a flag that a loop checks, without an unhandled rejection', async () => {
  await w.start(async (ctx) => {
    const flags: string[] = [];
    void ctx
      .waitForSignal('stop')
      .then(() => 'stop')
      .then((flag) => flags.push(flag));
    let round = 0;
    while (flags.length === 0) await ctx.sleep(`round-${round++}`, HOUR);
    return round;
  });
  expect([(await w.play([HOUR, HOUR, 'stop', HOUR])).result, w.f.warned]).toEqual([3, []]);
});

// `npm run types` checks this test.
it('narrows the winner by its name, and lets one variable hold waits and signals of different names', async () => {
  const signals = [approve];
  signals.push(defineSignal('veto', z.object({ by: z.string() })));
  await w.start(async (ctx) => {
    const winner = await ctx.race([
      ctx.sleep('soon', HOUR),
      ctx.children('late', [{ type: 'child', delayMs: HOUR }]),
      ctx.waitForSignal(approve),
    ]);
    // @ts-expect-error No wait has this name.
    if (winner.name === 'never' || winner.name === 'late') return null;
    const waits = [ctx.waitForSignal('first')];
    waits.push(ctx.waitForSignal('second'));
    return [winner.name === 'approve' && winner.value.by, (await ctx.race(waits)).name === 'second'];
  });
  expect((await w.play([['approve', { by: 'ada' }], 'second'])).result).toEqual(['ada', true]);
});
