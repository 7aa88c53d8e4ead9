import { setTimeout as sleep } from 'node:timers/promises';
import { z } from 'zod';
import { defineJob } from '../handler/define-job.js';
import { RateLimited } from '../handler/thrown-outcomes.js';
import { silentLog } from '../logging/log.js';
import { createTestQueue, type TestQueue, type TestQueueOptions } from './create-test-queue.js';

const HOUR = 3_600_000;
const START = Date.UTC(2031, 0, 1);
let queue: TestQueue;
const start = async (options: TestQueueOptions) => (queue = await createTestQueue({ startAt: START, log: silentLog, ...options }));
const now = (): number => queue.clock.wallMs() - START;
afterEach(() => queue?.close());

describe('createTestQueue', () => {
  it('drains what is due, and leaves the clock and delayed jobs alone', async () => {
    await start({ handlers: { now } });
    await queue.enqueueMany([{ type: 'now' }, { type: 'now', delayMs: 1 }]);
    expect(await queue.drain()).toMatchObject({ done: 1, delayed: 1 });
    expect(now()).toBe(0);
  });

  it('runs each retry at its own time while the clock advances', async () => {
    const times: number[] = [];
    const handle = () => Promise.reject(new Error(`attempt ${times.push(now())}`));
    await start({ handlers: { fail: { handle, maxAttempts: 4, backoff: { baseMs: 1000, capMs: HOUR } } } });
    const { id } = await queue.enqueue({ type: 'fail' });
    await queue.advance(6999);
    expect([times, now()]).toEqual([[0, 1000, 3000], 6999]);
    await queue.advance(1);
    expect(await queue.get(id)).toMatchObject({ state: 'dead', finishedAt: START + 7000 });
  });

  it('runs a job with steps, sleeps and children to completion', async () => {
    let steps = 0;
    await start({
      handlers: {
        now,
        parent: async (_, ctx) => {
          await ctx.step('once', () => ++steps);
          await ctx.sleep('nap', HOUR);
          return ctx.children('both', [{ type: 'now' }, { type: 'now', delayMs: HOUR }]).results();
        },
      },
    });
    const { id } = await queue.enqueue({ type: 'parent' });
    expect(await queue.runToCompletion(id)).toMatchObject({ state: 'done', result: [HOUR, 2 * HOUR] });
    expect(steps).toBe(1);
    expect(queue.enqueued('now')).toMatchObject([
      { parent: id, runAt: START + HOUR },
      { parent: id, runAt: START + 2 * HOUR },
    ]);
  });

  it('runs every occurrence of declared and stored schedules, and drains although they never finish', async () => {
    const runs: string[] = [];
    const handle = ({ type }: { type: string }) => runs.push(`${type} ${now() / HOUR}`);
    await start({ handlers: { declared: { handle, schedules: { daily: { cron: '0 3 * * *' } } }, stored: handle, once: handle } });
    await queue.schedules.put('daily', { type: 'stored', cron: '0 5 * * *' });
    await queue.advance(48 * HOUR);
    expect(runs.splice(0)).toEqual(['declared 3', 'stored 5', 'declared 27', 'stored 29']);
    await queue.enqueue({ type: 'once', delayMs: 6 * HOUR });
    await queue.drain({ delayed: true });
    expect(runs).toEqual(['declared 51', 'stored 53', 'once 54']);
  });

  it('runs every occurrence of a declared schedule when nothing else is due in between', async () => {
    const hours: number[] = [];
    await start({ handlers: { report: { handle: () => hours.push(now() / HOUR), schedules: { daily: { cron: '0 3 * * *' } } } } });
    await queue.advance(5 * 24 * HOUR);
    expect(hours).toEqual([3, 27, 51, 75, 99]);
  });

  it.each([[[60]], [[12, 48]]])('skips only the cancelled run of a schedule while it advances by %j hours', async (advances) => {
    const hours: number[] = [];
    const report = { handle: () => hours.push(now() / HOUR), schedules: { daily: { cron: '0 3 * * *' } } };
    await start({ keepFinishedMs: 1000, handlers: { report } });
    await queue.drain();
    await queue.cancel(queue.enqueued()[0]!.id);
    for (const ahead of advances) await queue.advance(ahead * HOUR);
    expect(hours).toEqual([27, 51]);
  });

  it('runs every occurrence of a schedule that skips overlaps', async () => {
    const minutes: number[] = [];
    const schedules = { often: { everyMs: 60_000, overlap: 'skip' } } as const;
    await start({ handlers: { report: { handle: () => minutes.push(now() / 60_000), schedules } } });
    await queue.advance(5 * 60_000);
    expect(minutes).toEqual([1, 2, 3, 4, 5]);
  });

  it('runs the occurrences before a postponed one, and passes a year of a paused schedule in a few steps', async () => {
    const seconds: number[] = [];
    await start({ handlers: { report: { handle: () => seconds.push(now() / 1000), schedules: { often: { everyMs: 10_000 } } } } });
    await queue.drain();
    await queue.update(queue.enqueued()[0]!.id, { runAt: queue.clock.wallMs() + 35_000 });
    await queue.advance(50_000);
    await queue.schedules.pause('report:often');
    await queue.advance(365 * 24 * HOUR);
    expect(seconds).toEqual([20, 30, 35, 40, 50]);
  });

  it('explains a wait that times out, and an argument that is not a request', async () => {
    await start({ handlers: { fail: () => Promise.reject(new Error('no connection')) } });
    const { id } = await queue.enqueue({ type: 'fail' });
    await queue.drain();
    await expect(queue.result(id, { timeoutMs: 0 })).rejects.toThrow('is still delayed. Its last error was: no connection');
    const other = defineJob('other');
    await expect(queue.enqueueAndWait(other.request(), { timeoutMs: 0 })).rejects.toThrow("Does a process run 'other' jobs");
    await expect(queue.enqueue(other)).rejects.toThrow('Pass definition.request(payload)');
    await expect(queue.enqueue([other.request()] as never)).rejects.toThrow('Pass an array of requests to enqueueMany');
    await expect(queue.enqueue('other' as never)).rejects.toThrow('Pass a request such as');
  });

  it('advances past a pause and a rate-limited queue, which keep ready jobs from running', async () => {
    const call = () => (now() < 2 * HOUR ? Promise.reject(new RateLimited(HOUR)) : now());
    await start({ workers: 1, handlers: { call } });
    await queue.pause('default', { forMs: HOUR });
    await queue.enqueueMany([{ type: 'call' }, { type: 'call' }]);
    await expect(queue.drain()).rejects.toThrow('no worker takes a job');
    await queue.advance(HOUR + 1);
    expect(await queue.drain({ delayed: true })).toMatchObject({ done: 2 });
    expect(now()).toBe(2 * HOUR);
  });

  it('lists created jobs with their defaults, including removed jobs but not repeats', async () => {
    await start({ handlers: { mail: { handle: now, maxAttempts: 7, removeOnDone: true }, other: now } });
    const request = { type: 'mail', payload: { to: 'ada' }, dedupeKey: 'ada' };
    await queue.enqueueMany([request, request, { type: 'other' }]);
    const { id } = await queue.enqueue({ type: 'mail', payload: { to: 'bob' } });
    await queue.drain();
    expect(await queue.get(id)).toBeNull();
    expect(queue.enqueued().map(({ type }) => type)).toEqual(['mail', 'other', 'mail']);
    expect(queue.enqueued('mail')).toMatchObject([{ payload: { to: 'ada' }, queue: 'default', maxAttempts: 7 }, { id }]);
  });

  it('lists the jobs of a definition with the type of their stored payload', async () => {
    const mail = defineJob('mail', { payload: z.object({ to: z.string() }) });
    await start({});
    await queue.enqueueMany([mail.request({ to: 'ada' }), { type: 'other' }]);
    expect(queue.enqueued(mail).map(({ payload }): string => payload.to)).toEqual(['ada']);
    // @ts-expect-error: the payload has no such field
    expect(queue.enqueued(mail)[0]!.payload.from).toBeUndefined();
  });

  it.each([0, 5])('waits for a partial batch on the clock, after middleware that takes %i ms', async (ms) => {
    const batches: [at: number, jobs: number][] = [];
    const handleBatch = (jobs: readonly unknown[]) => {
      batches.push([now(), jobs.length]);
    };
    await start({
      middleware: ms === 0 ? [] : [(_job, _ctx, next) => sleep(ms).then(() => next())],
      handlers: { row: { batch: { size: 3, waitMs: 1000 }, handleBatch } },
    });
    await queue.enqueueMany([0, 0, 0, 0, 500].map((delayMs) => ({ type: 'row', delayMs })));
    await queue.advance(999);
    expect(batches.splice(0)).toEqual([[0, 3]]);
    expect(await queue.drain()).toMatchObject({ done: 5 });
    await queue.runToCompletion((await queue.enqueue({ type: 'row' })).id);
    expect(batches).toEqual([
      [1000, 2],
      [2000, 1],
    ]);
  });

  it('only records jobs if it has no handlers, and ignores the storage settings', async () => {
    await start({ storage: 'redis', redisUrl: 'redis://127.0.0.1:1' });
    await queue.enqueue({ type: 'mail' });
    await queue.advance(HOUR);
    expect(await queue.stats()).toMatchObject({ counts: { ready: 1 } });
    expect(queue.enqueued()).toHaveLength(1);
  });

  it('closes although a handler never returns', async () => {
    const entered = new Promise<void>((resolve, reject) => {
      const never = () => new Promise(() => resolve());
      start({ shutdownGraceMs: 10, handlers: { never } })
        .then(() => queue.enqueue({ type: 'never' }))
        .catch(reject);
    });
    await entered;
    await queue.close();
    expect(now()).toBeGreaterThanOrEqual(10);
  });

  it.each([{ wrokers: 1 }, { startAt: '2030' }, { leaseMs: -1 }])('rejects the option %j', async (options) => {
    await expect(createTestQueue(options)).rejects.toThrow(Object.keys(options)[0]);
  });

  it('rejects a negative duration', async () => {
    await start({});
    await expect(queue.advance(-1)).rejects.toMatchObject({ code: 'invalid_argument' });
  });
});

it.each([
  ['done', () => 1],
  ['dead', () => Promise.reject(new Error('failed'))],
])('runs a job to completion that is removed when it is %s', async (state, finish) => {
  await start({ handlers: { nap: (_job, ctx) => ctx.sleep('nap', 1000).then(finish) } });
  const { id } = await queue.enqueue({ type: 'nap', maxAttempts: 1, removeOnDone: true, removeOnDead: true });
  expect(await queue.runToCompletion(id)).toMatchObject({ state });
  expect(await queue.get(id)).toBeNull();
});
