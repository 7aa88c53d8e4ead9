import { jest } from '@jest/globals';
import { setTimeout } from 'node:timers/promises';
import { z } from 'zod';
import { defineSignal } from '../../handler/define-signal.js';
import type { WorkflowContext } from '../../handler/durable-context.js';
import { HOUR, latch, Workflow } from '../workflow.fixture.js';
import { turns, until } from '../../worker-pool/pool.fixture.js';

type Program = (ctx: WorkflowContext) => Promise<unknown>;

const signal = (ctx: WorkflowContext, name: string, of = name) => ctx.waitForSignal(name, { signal: of }).then(() => name);
const sleep = (ctx: WorkflowContext, name: string, ms: number) => ctx.sleep(name, ms).then(() => name);
const children = (ctx: WorkflowContext, name: string, delayMs: number) => ctx.children(name, [{ type: 'child', delayMs }]).then(() => name);
const decide: Program = (ctx) => Promise.race([signal(ctx, 'approve'), signal(ctx, 'reject')]);

let w: Workflow;
beforeEach(async () => {
  w = await Workflow.create();
  w.f.registry.register('child', () => 'made', { queue: 'default' });
});
afterEach(() => w.f.close());

const waiting = async () =>
  (await w.f.queue.timeline(w.id))!.entries.filter(({ status }) => status === 'waiting').map(({ name, kind }) => name ?? kind);

describe('concurrent waits', () => {
  it.each<[string, Program, (string | number)[]]>([
    ['reject', decide, ['reject']],
    ['paid', (ctx) => Promise.race([sleep(ctx, 'late', HOUR), signal(ctx, 'paid')]), [HOUR - 1, 'paid']],
    ['late', (ctx) => Promise.race([signal(ctx, 'paid'), sleep(ctx, 'late', HOUR)]), [HOUR]],
    ['short', (ctx) => Promise.any([sleep(ctx, 'long', HOUR), sleep(ctx, 'short', 10)]), [10]],
    ['stop', (ctx) => Promise.race([children(ctx, 'render', HOUR), signal(ctx, 'stop')]), ['stop']],
    ['render', (ctx) => Promise.race([signal(ctx, 'stop'), children(ctx, 'render', 10)]), [10]],
    ['fast', (ctx) => Promise.race([children(ctx, 'slow', HOUR), children(ctx, 'fast', 10)]), [10, 1000]],
  ])('let %s win in every delivery', async (winner, race, moves) => {
    const seen = new Set();
    await w.start(async (ctx) => {
      seen.add(await race(ctx));
      await ctx.waitForSignal('filed');
    });
    await w.play(moves);
    expect([...seen]).toEqual([winner]);
    await w.play(['approve', 'paid', 'stop', 2 * HOUR, 'filed']);
    expect([[...seen], (await w.settled()).state, w.f.warned]).toEqual([[winner], 'done', []]);
  });

  it('overlap in a join', async () => {
    await w.start((ctx) => Promise.all(['a', 'b'].map((name) => sleep(ctx, name, HOUR).then(() => signal(ctx, `${name}-signed`)))));
    expect(await w.play([HOUR, 'b-signed', 'a-signed'])).toMatchObject({ result: ['a-signed', 'b-signed'], attempts: 0 });
  });

  it.each<[string, (string | number | [string, unknown])[]]>([
    ['reject', ['reject', 1, 'approve']],
    ['reject', [['approve', 'invalid'], 1, ['reject', 'x'.repeat(50_000)], 1, ['approve', true]]],
    ['approve', [HOUR - 1, ['approve', true], 2]],
    ['late', [HOUR + 1, ['approve', true]]],
  ])('pick %s if the worker is late', async (winner, moves) => {
    const approve = defineSignal('approve', z.boolean());
    await w.start((ctx) =>
      Promise.race([ctx.waitForSignal(approve).then(() => 'approve'), signal(ctx, 'reject'), sleep(ctx, 'late', HOUR)]),
    );
    await w.settled();
    await w.f.queue.pause('default');
    for (const move of moves) await w.make(move);
    await w.f.queue.resume('default');
    expect((await w.settled()).result).toBe(winner);
  });

  it('order calls of ctx.children by their last child', async () => {
    await w.start((ctx) => Promise.race([children(ctx, 'slow', 500), children(ctx, 'fast', 100)]));
    expect((await w.play([100, 400])).result).toBe('fast');
  });

  it.each([1, 300])('let %i children beat a signal that arrives during a later backoff', async (count) => {
    const requests = Array.from({ length: count }, () => ({ type: 'child', delayMs: 100 }));
    const program: Program = (ctx) => Promise.race([signal(ctx, 'stop'), ctx.children('all', requests).then(() => 'all')]);
    await w.start(program, { backoff: { delayMs: HOUR } });
    await w.settled();
    w.handler = () => Promise.reject(new Error('the database is down'));
    await w.make(100);
    await until(async () => (await w.f.record(w.id)).attempts === 1, 'the backoff');
    w.handler = program;
    await w.play([1, 'stop']);
    expect((await w.finish()).result).toBe('all');
  });

  it('poll for the children of one call ever more rarely, and also after another call has timed out', async () => {
    await w.start(async (ctx) => {
      await ctx.children('slow', [{ type: 'child', delayMs: 100 * HOUR }], { timeoutMs: 1 });
      return children(ctx, 'fast', 2 * HOUR);
    });
    await w.play([1]);
    const delays = [];
    while ((await w.settled()).state !== 'done') delays.push(await w.skipWait());
    expect([delays[0], delays.at(-1), delays.length]).toEqual([1000, 600_000, expect.any(Number)]);
    expect(delays.length).toBeLessThan(75);
  });

  it('do not use up the starts in which a job goes first while they poll for half an hour', async () => {
    await w.start(async (ctx) => {
      await Promise.all([children(ctx, 'text', HOUR / 2), children(ctx, 'images', HOUR / 2)]);
      await ctx.waitForSignal('approve');
    });
    while ((await w.settled()).waitsFor === 'children') {
      await w.skipWait();
      await turns(10);
    }
    await w.f.pool.finish();
    await w.f.storage.enqueue([{ queue: 'default', type: 'child', payload: '{}' }]);
    await w.f.storage.signal(w.id, 'approve', '');
    expect(await w.f.storage.claim({ queue: 'default', limit: 1, owner: 'spec', leaseMs: HOUR })).toMatchObject([{ id: w.id }]);
  });

  it.each<[string, Program]>([
    ['signals', decide],
    ['children and a signal', (ctx) => Promise.race([children(ctx, 'render', HOUR), signal(ctx, 'reject')])],
  ])('poll for %s if the storage cannot combine waits', async (_, race) => {
    w.f.storage.capabilities = { ...w.f.storage.capabilities, combinedWaits: false };
    await w.start(race);
    expect([(await w.play(['reject'])).state, (await w.play([1000])).result]).toEqual(['delayed', 'reject']);
  });

  it('read each call of a wide join a bounded number of times', async () => {
    const names = Array.from({ length: 40 }, (_, i) => `part-${i}`);
    await w.start((ctx) => Promise.all(names.map((name, i) => children(ctx, name, i < 20 ? 10 : HOUR))));
    await w.play([10]);
    const saved = jest.spyOn(w.f.storage, 'saved');
    await w.play([1000]);
    expect(saved.mock.calls.filter(([, { of }]) => of === 'open').length).toBeLessThanOrEqual(2 * names.length);
  });

  it('read the signals of a wide join once in a delivery', async () => {
    const names = Array.from({ length: 40 }, (_, i) => `part-${i}`);
    const order: string[] = [];
    await w.start((ctx) => Promise.all(names.map(async (name) => order.push(await signal(ctx, name)))));
    await w.settled();
    await w.f.queue.pause('default');
    const sent = names.slice(0, 30).reverse();
    for (const name of sent) await w.make(name);
    const signals = jest.spyOn(w.f.storage, 'signals');
    await w.f.queue.resume('default');
    await w.settled();
    expect(order).toEqual(sent);
    // The second read precedes the release.
    expect(signals.mock.calls.filter(([, query]) => query?.seq === undefined)).toHaveLength(2);
  });

  it('give joined waits for one signal its values in the order of the calls', async () => {
    await w.start((ctx) => Promise.all([0, 1].map(async (i) => (await ctx.waitForSignal(`vote-${i}`, { signal: 'vote' })).value)));
    const { result } = await w.play([
      ['vote', 'x'],
      ['vote', 'y'],
    ]);
    expect(result).toEqual(['x', 'y']);
  });

  it('continue a branch that is busy outside of steps while another one waits', async () => {
    const branch: Program = (ctx) =>
      signal(ctx, 'paid')
        .then(() => turns(20))
        .then(() => ctx.step('ship', w.work('ship')));
    await (await w.start((ctx) => Promise.all([signal(ctx, 'signed'), branch(ctx)]))).play(['paid']);
    await until(() => w.ran.length > 0, 'the step');
    expect([(await w.play(['signed'])).state, w.ran, w.f.warned]).toEqual(['done', ['ship'], []]);
  });

  it('are rejected together if one has an invalid name', async () => {
    await w.start((ctx) => Promise.race([signal(ctx, 'fine'), signal(ctx, 'a,b')]), {}, { maxAttempts: 1 });
    expect((await w.settled()).error!.message).toMatch(/name: must be a string of up to 128/);
  });
});

describe('the loser of a Promise.race', () => {
  it('leaves its signal to a newer wait, and does not block ctx.version', async () => {
    await w.start(async (ctx) => [await decide(ctx), await ctx.version(1), await signal(ctx, 'appeal', 'approve')]);
    expect([(await w.play(['reject', 'approve'])).result, w.f.warned]).toEqual([['reject', 1, 'appeal'], []]);
  });

  it('takes no message once a later round has passed it, but keeps its deadline', async () => {
    const read: unknown[] = [];
    await w.start(async (ctx) => {
      read.length = 0;
      const loser = ctx.waitForSignal('old', { signal: 'message', timeoutMs: HOUR });
      await Promise.race([loser, ctx.sleep('idle', 1)]);
      read.push((await ctx.waitForSignal('new', { signal: 'message' })).value);
      read.push(await Promise.race([loser, ctx.sleep('pause', 2 * HOUR)]));
      read.push((await ctx.waitForSignal('newest', { signal: 'message' })).value);
    });
    await w.play([1, ['message', 1], ['message', 2], HOUR]);
    expect(read).toEqual([1, { timedOut: true }, 2]);
  });

  it('does not keep a handler from finishing outside of steps', async () => {
    await w.start((ctx) => decide(ctx).then((decision) => turns(20).then(w.work(decision as string))));
    expect([(await w.play(['reject'])).result, w.ran]).toEqual(['reject', ['reject', 'reject']]);
    expect(w.f.warned).toEqual([expect.stringMatching(/busy outside of steps while ctx.waitForSignal\('approve'\).*ctx.race/)]);
  });

  it('delays such a handler, but does not hold it for ever, if its code takes longer the second time', async () => {
    const late = latch();
    await w.start((ctx) => decide(ctx).then(() => (w.ran.push('run') === 2 ? late.promise : turns(20))));
    expect((await w.play(['reject'])).state).toBe('delayed');
    late.open();
    expect([await w.skipWait(), (await w.settled()).state]).toEqual([60_000, 'done']);
  });
});

describe('a join that is half finished', () => {
  const both: Program = (ctx) => Promise.all([signal(ctx, 'legal'), signal(ctx, 'finance')]);

  it.each<[string, Program, number]>([
    ['a slow finally block', (ctx) => both(ctx).finally(() => setTimeout(20)), 3],
    ['a catch block that returns at once', (ctx) => both(ctx).catch(() => 'caught'), 3],
    ['a slow catch block', (ctx) => both(ctx).catch(() => setTimeout(20, 'caught')), 4],
  ])('is not finished early by %s', async (_, program, starts) => {
    await w.start(program);
    expect(await w.play(['legal', 'finance'])).toMatchObject({ result: ['legal', 'finance'], attempts: 0, starts });
  });

  it('is cancelled while its catch block is running', async () => {
    const stuck = latch();
    await w.start((ctx) =>
      ctx.step('first', () => 1).then(() => both(ctx).catch(() => (w.ran.push('caught') > 1 ? stuck.promise : undefined))),
    );
    await w.settled();
    await w.make('legal');
    await until(() => w.ran.length === 2, 'the catch block');
    await w.f.queue.cancel(w.id);
    expect([(await w.settled()).state, w.f.warned]).toEqual(['cancelled', []]);
    stuck.open();
  });

  it('keeps its deadlines and signals if it is cancelled and retried', async () => {
    await w.start((ctx) => Promise.all([both(ctx), sleep(ctx, 'rest', HOUR)]));
    await w.play(['finance', HOUR / 2]);
    await w.f.queue.cancel(w.id);
    expect(await waiting()).toEqual([]);
    await w.f.queue.retry(w.id);
    expect((await w.play(['legal', HOUR / 2])).result).toEqual([['legal', 'finance'], 'rest']);
  });
});

describe('an operator', () => {
  const review: Program = (ctx) =>
    Promise.race([decide(ctx), sleep(ctx, 'expiry', 9 * HOUR), sleep(ctx, 'reminder', HOUR).then(() => sleep(ctx, 'second', HOUR))]);

  it('sees every pending wait with its own deadline, and the losers as cancelled', async () => {
    const now = w.f.clock.wallMs();
    expect(await (await w.start(review)).settled()).toMatchObject({ waitsFor: 'signal', awaitedSignal: 'approve', runAt: now + HOUR });
    const rows = async () =>
      Object.fromEntries(
        (await w.f.queue.timeline(w.id))!.entries.flatMap(({ name, status, until }) => (name ? [[name, until ?? status]] : [])),
      );
    expect(await rows()).toEqual({ approve: 'waiting', reject: 'waiting', expiry: now + 9 * HOUR, reminder: now + HOUR });
    await w.play(['reject']);
    expect(await rows()).toEqual({ approve: 'cancelled', reject: 'done', expiry: 'cancelled', reminder: 'cancelled' });
  });

  it('sees that a woken job waits for a worker', async () => {
    await (await w.start(decide)).settled();
    await w.f.queue.pause('default');
    await w.make('reject');
    expect((await waiting()).sort()).toEqual(['approve', 'queued', 'reject']);
  });

  it('sees no pending wait while a cancelled job waits for its clean-up', async () => {
    await (await w.start(review, { onCancel: () => undefined })).settled();
    await w.f.queue.pause('default');
    await w.f.queue.cancel(w.id);
    expect(await waiting()).toEqual(['queued']);
  });

  it('stops only the wait with the earliest deadline', async () => {
    await (await w.start(review)).settled();
    await w.f.queue.runNow(w.id);
    await w.settled();
    expect((await waiting()).sort()).toEqual(['approve', 'expiry', 'reject', 'second']);
  });

  it('postpones only that wait, so the next deadline still applies', async () => {
    const now = w.f.clock.wallMs();
    await (await w.start(review)).settled();
    expect((await w.f.queue.update(w.id, { runAt: now + 20 * HOUR })).runAt).toBe(now + 9 * HOUR);
    expect((await w.f.queue.timeline(w.id))!.entries).toContainEqual(expect.objectContaining({ name: 'reminder', until: now + 20 * HOUR }));
    expect((await w.play([9 * HOUR])).result).toBe('expiry');
  });

  it('lets a signal win after the deadline that was postponed', async () => {
    await (await w.start((ctx) => Promise.race([sleep(ctx, 'late', HOUR), decide(ctx)]))).settled();
    await w.f.queue.update(w.id, { runAt: w.f.clock.wallMs() + 3 * HOUR });
    expect((await w.play([2 * HOUR, 'reject'])).result).toBe('reject');
  });
});
