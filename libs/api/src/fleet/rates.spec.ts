import { afterEach, beforeEach, expect, it, jest } from '@jest/globals';
import { createQueue, type WorkflowContext } from '@orchd/queue/standalone';
import { MemoryStorageAdapter } from '@orchd/storage/memory';
import { ManualClock } from '@orchd/storage/testing';
import { setImmediate } from 'node:timers/promises';
import type { QueueRatesDto } from '../monitoring/stats.dto.js';
import { SlotWaits } from '../queues/slot-waits.js';
import { FiguresController } from './figures.controller.js';

type Queue = Awaited<ReturnType<typeof createQueue>>;

const HOUR = 3_600_000;
const log = { debug: jest.fn(), warn: jest.fn(), error: jest.fn() };
const handlers = {
  quick: () => undefined,
  slow: () => new Promise<void>((resolve) => clock.setTimer(1000, resolve)),
  failing: { handle: () => Promise.reject(new Error('503')), backoff: { delayMs: HOUR } },
  sleeping: (_job: unknown, ctx: WorkflowContext) => ctx.sleep('wait', HOUR),
};
let clock: ManualClock;
let adapter: MemoryStorageAdapter;
let queues: Queue[];
let queue: Queue;
let figures: FiguresController;

async function open(options: object): Promise<Queue> {
  queues.unshift(await createQueue({ adapter, clock, log, ...options }));
  return queues[0]!;
}

async function start(options: object = { handlers }): Promise<void> {
  queue = await open(options);
  figures = new FiguresController(adapter, queue, null as never, null as never, new SlotWaits(adapter));
}

/** Calls `work` every second while a dashboard is open, and resolves with the rates after every five seconds. */
async function watch(seconds: number, work?: () => Promise<unknown>): Promise<Partial<QueueRatesDto>[]> {
  const read = async () => (await figures.activity({ url: '/activity', query: {} } as never)).queues[0] ?? {};
  const seen = [];
  await read();
  for (let second = 1; second <= seconds; second++) {
    await work?.();
    for (let turn = 0; turn < 12; turn++) await setImmediate();
    clock.advance(1000);
    if (second % 5 === 0) seen.push(await read());
  }
  return seen;
}

beforeEach(() => {
  clock = new ManualClock(Date.UTC(2030, 0, 7, 0, 0, 45));
  [adapter, queues] = [new MemoryStorageAdapter({ clock }), []];
  jest.spyOn(Date, 'now').mockImplementation(() => clock.wallMs());
  jest.spyOn(performance, 'now').mockImplementation(() => clock.monoMs());
});

afterEach(async () => {
  jest.restoreAllMocks();
  const timer = setInterval(() => clock.advance(1000));
  for (const each of queues) await each.close();
  clearInterval(timer);
});

it.each<[string, () => Promise<unknown>]>([
  ['are done', () => queue.enqueue({ type: 'quick' })],
  ['remove themselves', () => queue.enqueue({ type: 'quick', removeOnDone: true })],
  ['die', () => queue.enqueue({ type: 'failing', maxAttempts: 1 })],
  ['await a retry', () => queue.enqueue({ type: 'failing' })],
  ['sleep', () => queue.enqueue({ type: 'sleeping' })],
  ['have a delay', () => queue.enqueue({ type: 'quick', delayMs: HOUR })],
  ['are cancelled', async () => queue.cancel((await queue.enqueue({ type: 'quick', delayMs: HOUR })).id)],
])('counts new jobs that %s, from ten seconds after the start', async (_, work) => {
  await start();
  const [early, ...later] = await watch(150, work);
  expect(early!.enqueued_per_min ?? null).toBeNull();
  expect(new Set(later.map((rates) => rates.enqueued_per_min))).toEqual(new Set([60]));
});

it('counts an expired job once, also if it has been deleted', async () => {
  await start({ handlers: { late: { handle: () => undefined, expireAfterMs: 1 } } });
  const expire = () => queue.enqueue({ type: 'late', delayMs: 500 });
  expect((await watch(100, expire)).at(-1)!.enqueued_per_min).toBeCloseTo(60, -1);
  const seen = await watch(100, () => queue.bulk('delete', { states: ['cancelled'] }).then(expire));
  expect(seen.at(-1)!.enqueued_per_min).toBeCloseTo(60, -1);
});

it('averages the completions only over the time since the workers started', async () => {
  await start();
  const seen = await watch(90, () => queue.enqueue({ type: 'quick' }));
  expect(seen.map((rates) => rates.completions_per_min ?? null)).toEqual([null, ...new Array<number>(17).fill(60)]);
});

it('does not take a backlog that was drained before it watched for new jobs', async () => {
  await start();
  await Promise.all(Array.from({ length: 100 }, () => queue.enqueueAndWait({ type: 'quick' })));
  expect((await watch(20)).at(-1)).toMatchObject({ enqueued_per_min: 0, completions_per_min: 300 });
});

it('does not take returning workers for arrivals', async () => {
  await start({ remoteTypes: ['slow'] });
  await queue.enqueueMany(Array.from({ length: 1000 }, () => ({ type: 'slow' })));
  await watch(150);
  await open({ handlers, workers: 10 });
  const seen = await watch(60);
  expect(seen.at(-1)!.completions_per_min).toBeGreaterThan(500);
  expect(Math.max(...seen.flatMap((rates) => [rates.arrivals_per_min ?? 0, rates.enqueued_per_min ?? 0]))).toBeLessThan(60);
});

it('counts the states at most every ten seconds, and reports no rate from a partial count of delayed jobs', async () => {
  await start();
  const count = jest.spyOn(adapter, 'queueStates').mockResolvedValue({ queues: [], partial: ['delayed'] });
  const seen = await watch(30, () => queue.enqueue({ type: 'quick' }));
  expect(seen.at(-1)).toMatchObject({ enqueued_per_min: null, completions_per_min: 60 });
  expect(count).toHaveBeenCalledTimes(4);
});

it('does not halve the rate of jobs that arrive at the start of every minute', async () => {
  await start();
  const burst = Array.from({ length: 30 }, () => ({ type: 'quick', delayMs: HOUR }));
  const seen = await watch(240, async () => clock.wallMs() % 60_000 === 0 && queue.enqueueMany(burst));
  const rates = seen.slice(-24).map((rates) => rates.enqueued_per_min!);
  expect(rates.reduce((sum, rate) => sum + rate) / rates.length).toBeCloseTo(30, -1);
  expect(Math.min(...rates)).toBeGreaterThanOrEqual(25);
});

it.each([
  [1, 3],
  [1000, 1],
])('with %i queues, counts the states %i times in 90 seconds without a request', async (length, times) => {
  await start();
  const counts = { delayed: 1, ready: 0, active: 0, done: 0, dead: 0, cancelled: 0 };
  const states = { queues: Array.from({ length }, (_, i) => ({ queue: `q${i}`, counts })), partial: [] };
  const count = jest.spyOn(adapter, 'queueStates').mockResolvedValue(states);
  const interval = jest.spyOn(globalThis, 'setInterval');
  figures.onModuleInit();
  figures.onModuleDestroy();
  for (let tick = 0; tick < 3; tick++) {
    clock.advance(30_000);
    (interval.mock.calls[0]![0] as () => void)();
    for (let turn = 0; turn < 12; turn++) await setImmediate();
  }
  expect(count).toHaveBeenCalledTimes(times);
});
