import { afterEach, expect, it } from '@jest/globals';
import { createQueue, type JobContext } from '@orchd/queue/standalone';
import { ManualClock } from '@orchd/storage/testing';
import { setImmediate } from 'node:timers/promises';
import { allClear, silentProblems, type Facts } from '../problems/index.js';
import { silentFailures } from './silent-failures.js';

const MINUTE_MS = 60_000;
const log = { debug: () => undefined, warn: () => undefined, error: () => undefined };
let clock: ManualClock;
let queue: Awaited<ReturnType<typeof createQueue>>;
let hung: { ctx: JobContext; finish: () => void }[];

async function start(options = {}): Promise<void> {
  [clock, hung] = [new ManualClock(Date.now()), []];
  const handle = async ({ payload }: { payload: unknown }, ctx: JobContext): Promise<void> => {
    if (payload === 'fail') throw new Error('SMTP 535');
    if (payload === 'hang') await new Promise<void>((finish) => hung.push({ ctx, finish }));
  };
  queue = await createQueue({ storage: 'memory', clock, log, workers: 30, handlers: { sync: { handle, maxAttempts: 1, ...options } } });
}

afterEach(async () => {
  for (const { finish } of hung) finish();
  await queue.close();
});

const add = (length: number, payload = 'ok') => queue.enqueueMany(Array.from({ length }, () => ({ type: 'sync', payload })));
const titles = async () => silentProblems(await facts()).map(({ title }) => title);

async function facts(): Promise<Facts> {
  const errors = { errors: [], last_hour: 0, looked_at: 0, has_more: false, ...(await silentFailures(queue)) };
  return { now: clock.wallMs(), errors, queues: [], stats: null, processes: null } as unknown as Facts;
}

async function pass(minutes: number, meanwhile?: () => void): Promise<void> {
  for (let ms = 0; ms < minutes * MINUTE_MS; ms += 5000) {
    await setImmediate();
    meanwhile?.();
    clock.advance(5000);
  }
}

/** Gives the type a usual run time. */
function ranFor(ms: number): void {
  for (let i = 0; i < 3; i++) queue.fleet.figures.ran({ queue: 'default', type: 'sync' }, 'done', ms);
}

it('reports silent runs after ten times the usual time and until they are cancelled, but not a run with progress', async () => {
  await start();
  ranFor(20_000);
  await add(25, 'hang');
  const progress = () => hung[0]?.ctx.progress(1);
  await pass(3, progress);
  expect(await titles()).toEqual([]);
  await pass(1, progress);
  expect(await titles()).toEqual(['24 runs of sync are overdue']);
  await queue.bulk('cancel', { type: 'sync', states: ['active'] });
  await pass(1);
  expect(await titles()).toEqual([]);
});

it.each([
  { hours: 13, succeeds: true, isUsual: true },
  { hours: 1, succeeds: true, isUsual: false },
  { hours: 13, succeeds: false, isUsual: false },
])('allows twice a silence only if successful runs have reached it far apart: %j', async ({ hours, succeeds, isUsual }) => {
  await start();
  for (let i = 0; i < 40; i++) ranFor(1);
  for (let i = 0; i < 2; i++) {
    await add(1, 'hang');
    await pass(3);
    if (!succeeds) await queue.bulk('cancel', { type: 'sync', states: ['active'] });
    hung[i]!.finish();
    await pass(5);
    clock.advance(hours * 60 * MINUTE_MS);
  }
  await add(1, 'hang');
  await pass(5);
  expect(await titles()).toEqual(isUsual ? [] : ['A run of sync is overdue']);
  await pass(2);
  expect(await titles()).toEqual(['A run of sync is overdue']);
});

it.each([null, 'x', [null], [{ id: 7, type: 'sync', quietMs: 1e9 }]].map((runs) => [runs]))(
  'ignores the malformed quiet runs %j',
  async (quietRuns) => {
    await start();
    ranFor(1);
    await add(1, 'hang');
    await pass(2);
    const text = JSON.stringify({ status: { id: 'bad', queues: {}, quietRuns }, missingAfterMs: MINUTE_MS });
    await queue.internals.storage.changeRecord({ kind: 'process', name: 'bad', text });
    expect(await queue.fleet.processes()).toHaveLength(2);
    expect(await titles()).toEqual(['A run of sync is overdue']);
  },
);

it('reports a type without a usual time only if it blocks a schedule', async () => {
  await start();
  await add(1, 'hang');
  await queue.schedules.put('user:7', { type: 'sync', payload: 'hang', everyMs: MINUTE_MS, overlap: 'skip' });
  await pass(5);
  expect(await titles()).toEqual([]);
  await pass(28);
  expect(await titles()).toEqual(['A run of sync is overdue, and the schedule user:7 is blocked']);
});

it('finds the schedule of a manual run, unless the schedule is paused', async () => {
  await start();
  ranFor(1);
  await queue.schedules.put('daily', { type: 'sync', payload: 'hang', cron: '0 3 * * *', overlap: 'skip' });
  await queue.schedules.run('daily');
  await pass(2);
  expect(await titles()).toEqual(['A run of sync is overdue, and the schedule daily is blocked']);
  await queue.schedules.pause('daily');
  expect(await titles()).toEqual(['A run of sync is overdue']);
});

it('reports removed deaths for an hour, and then mentions them in the all-clear', async () => {
  await start({ removeOnDead: true });
  await add(6, 'fail');
  await pass(1);
  expect(await titles()).toEqual(['6 jobs of type sync died in the last hour']);
  await pass(62);
  expect(await titles()).toEqual([]);
  expect(allClear(await facts()).text).toMatch(/^In the last 24 hours, 6 jobs died/);
});

it('reports a single undone failure with its error for an hour', async () => {
  await start({ cancelOnFailure: true, onCancel: () => undefined });
  await add(1, 'fail');
  await pass(58);
  expect(silentProblems(await facts())).toMatchObject([
    { title: '1 job of type sync failed and was undone in the last hour', error: expect.stringContaining('SMTP 535') },
  ]);
  await pass(5);
  expect(await titles()).toEqual([]);
});

it('does not count dead jobs that are kept as dropped', async () => {
  await start();
  await add(6, 'fail');
  await pass(1);
  expect(await silentFailures(queue)).toEqual({ recorded_deaths: 6, endings: { done: 0, died: 6, discarded: 0, undone: 0, expired: 0 } });
});

it('only mentions a few expiries among many successes', async () => {
  await start();
  for (let i = 0; i < 6; i++) queue.fleet.figures.dropped({ queue: 'default', type: 'sync' }, 'expired');
  expect(await titles()).toEqual(['6 jobs of type sync expired in the last hour']);
  for (let i = 0; i < 200; i++) ranFor(1);
  expect(await titles()).toEqual([]);
  expect(allClear(await facts()).text).toContain('6 jobs expired in the last hour.');
});

it('suspects every dead job once a minute has too many faults to identify', async () => {
  await start();
  const ids = Array.from({ length: 30 }, (_, i) => `job-${10 + i}`);
  for (const id of ids) {
    const job = { id: `long-${id}`, queue: 'default', type: 'sync' };
    queue.fleet.figures.died(job);
    queue.fleet.figures.diedOfFault(job);
  }
  expect(await queue.fleet.recentEndings()).toMatchObject([{ faultIds: [...ids.slice(0, 10), ''] }]);
});
