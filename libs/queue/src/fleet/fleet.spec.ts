import { readFileSync } from 'node:fs';
import { jest } from '@jest/globals';
import { MemoryStorageAdapter } from '@orchd/storage/memory';
import { ManualClock } from '@orchd/storage/testing';
import { HandlerRegistry } from '../handler/handler.registry.js';
import { DiscardJob } from '../handler/thrown-outcomes.js';
import { QueueService } from '../queue.service.js';
import type { JobSchedules } from '../recurrence/job-schedule.js';
import { WorkerPool } from '../worker-pool.js';
import type { WorkerPoolOptions } from '../worker-pool/pool-options.js';
import { turns, until } from '../worker-pool/pool.fixture.js';
import { percentileMs } from './figure-recorder.js';

const MINUTE_MS = 60_000;
const { version } = JSON.parse(readFileSync('package.json', 'utf8')) as { version: string };

interface Worker {
  readonly pool: WorkerPool;
  readonly queue: QueueService;
  /** Finishes the oldest running job of the type `wait`. */
  readonly finish: (() => void)[];
  /** While it is true, the timers of the process do not fire. */
  isFrozen: boolean;
}

let clock: ManualClock;
let storage: MemoryStorageAdapter;
let workers: Worker[];
/** A process without workers that shares the clock. */
let api: QueueService;

beforeEach(async () => {
  clock = new ManualClock();
  clock.jumpWall(MINUTE_MS - (clock.wallMs() % MINUTE_MS));
  storage = new MemoryStorageAdapter({ clock });
  await storage.open();
  workers = [];
  api = new QueueService(storage, registryOf([]), {}, new WorkerPool(storage, registryOf([]), { clock, queues: { default: 1, mail: 1 } }));
});

afterEach(async () => {
  for (const { finish } of workers) finish.forEach((resolve) => resolve());
  await Promise.all(workers.map(({ pool }) => pool.finish()));
  await storage.close();
});

function registryOf(finish: (() => void)[]): HandlerRegistry {
  const registry = new HandlerRegistry();
  registry.register('wait', () => new Promise<void>((resolve) => finish.push(resolve)));
  registry.register('quick', async () => undefined);
  registry.register('broken', () => Promise.reject(new DiscardJob('no')));
  return registry;
}

async function start(owner: string, options: WorkerPoolOptions = {}, schedules?: JobSchedules): Promise<Worker> {
  const finish: (() => void)[] = [];
  const registry = registryOf(finish);
  if (schedules) registry.register('report', () => undefined, { schedules });
  const setTimer = (ms: number, callback: () => void): (() => void) => {
    let cancel = clock.setTimer(ms, function fire() {
      if (worker.isFrozen) cancel = clock.setTimer(1000, fire);
      else callback();
    });
    return () => cancel();
  };
  const pool = new WorkerPool(storage, registry, {
    owner,
    clock: { wallMs: () => clock.wallMs(), monoMs: () => clock.monoMs(), setTimer },
    ...options,
  });
  const worker = { pool, queue: new QueueService(storage, registry, {}, pool), finish, isFrozen: false };
  workers.push(worker);
  pool.start();
  await turns();
  return worker;
}

async function pass(seconds: number): Promise<void> {
  for (let i = 0; i < seconds; i++) {
    clock.advance(1000);
    await turns(2);
  }
}

async function states(): Promise<Record<string, string>> {
  return Object.fromEntries((await api.fleet.processes()).map(({ id, state }) => [id, state]));
}

async function run(type: string, count: number, queue = 'default'): Promise<void> {
  const jobs = await api.enqueueMany(Array.from({ length: count }, () => ({ type, queue })));
  await until(
    async () => (await Promise.all(jobs.map(({ id }) => api.get(id)))).every((job) => job!.finishedAt !== null),
    'the jobs to finish',
  );
  await turns();
}

describe('the schedules that workers declare', () => {
  const hourly = { everyMs: 60 * MINUTE_MS };
  const names = async (): Promise<string[]> => (await api.schedules.list()).map(({ name }) => name);

  it('are listed and run, but not changed, by a process without the handler', async () => {
    const worker = await start('a', {}, { hourly: { ...hourly, payload: { full: true }, priority: 3, endAt: new Date('2100-01-01') } });
    await pass(1);
    expect(await names()).toEqual(['report:hourly']);
    expect(await api.schedules.get('report:hourly')).toEqual(await worker.queue.schedules.get('report:hourly'));
    const { id } = await new QueueService(storage, registryOf([])).schedules.run('report:hourly');
    expect(await api.get(id)).toMatchObject({ type: 'report', payload: { full: true }, priority: 3 });
    await expect(api.schedules.delete('report:hourly')).rejects.toThrow("is declared in its handler's code");
    await expect(api.schedules.put('report:hourly', { type: 'quick', ...hourly })).rejects.toThrow("is declared in its handler's code");
  });

  it('follow the worker that has started last, and disappear with their workers', async () => {
    const old = await start('z', {}, { hourly: { ...hourly, payload: 'old' }, removed: hourly });
    await pass(1);
    const current = await start('a', {}, { hourly: { ...hourly, payload: 'new' } });
    expect(await api.schedules.list()).toMatchObject([{ payload: 'new' }, { name: 'report:removed' }]);
    old.isFrozen = true;
    await pass(25);
    expect(await names()).toEqual(['report:hourly']);
    old.isFrozen = false;
    await current.pool.finish();
    expect(await names()).toEqual([]);
  });

  it('leave out those that are turned off, too large for a heartbeat or unreadable', async () => {
    await start('off', { schedules: false }, { off: hourly });
    await start('large', {}, { large: { ...hourly, payload: 'x'.repeat(70_000) }, small: hourly });
    const newer = { status: { startedAt: 0 }, missingAfterMs: 1000, schedules: [['report:newer', { type: 'report', cron: 'at dawn' }]] };
    await storage.changeRecord({ kind: 'process', name: 'newer', text: JSON.stringify(newer) });
    expect(await names()).toEqual(['report:small']);
  });
});

describe('the process list', () => {
  it('shows a process with workers and its running jobs, and drops it after a clean exit', async () => {
    const worker = await start('wörker 1', { workers: 2 });
    const { id } = await api.enqueue({ type: 'wait' });
    await until(() => worker.finish.length === 1, 'the job to start');
    await pass(5);
    const running = [{ id, type: 'wait', queue: 'default', ranMs: 5000 }];
    expect(await api.fleet.processes()).toMatchObject([
      { id: 'wörker 1', state: 'alive', pid: process.pid, version, queues: { default: { workers: 2 } }, busy: 1, running },
    ]);
    expect((await api.get(id))!.owner).toBe('wörker 1');
    const finished = worker.pool.finish();
    await turns();
    expect(await states()).toEqual({ 'wörker 1': 'draining' });
    worker.finish[0]!();
    await finished;
    expect(await states()).toEqual({});
  });

  it('counts an outage of the storage only against a process that was already missing', async () => {
    const [early, late] = [await start('early'), await start('late')];
    early.isFrozen = true;
    await pass(25);
    late.isFrozen = true;
    await pass(40);
    const health = storage.health();
    const spy = jest.spyOn(storage, 'health').mockReturnValue({ ...health, lastOutage: { startedAgoMs: 40_000, endedAgoMs: 0 } });
    expect(await states()).toEqual({ early: 'missing', late: 'alive' });
    await pass(21);
    spy.mockReturnValue({ ...health, lastOutage: { startedAgoMs: 61_000, endedAgoMs: 21_000 } });
    expect(await states()).toEqual({ early: 'missing', late: 'missing' });
  });

  it('reports a frozen process as missing within 30 seconds, until it continues or is dismissed', async () => {
    const [frozen] = [await start('frozen'), await start('healthy')];
    frozen.isFrozen = true;
    await pass(15);
    expect(await states()).toEqual({ frozen: 'alive', healthy: 'alive' });
    await pass(10);
    expect(await states()).toEqual({ frozen: 'missing', healthy: 'alive' });
    await expect(api.fleet.dismiss('healthy')).rejects.toMatchObject({ code: 'conflict' });
    await api.fleet.dismiss('frozen');
    expect(await states()).toEqual({ healthy: 'alive' });
    frozen.isFrozen = false;
    await pass(1);
    expect(await states()).toEqual({ frozen: 'alive', healthy: 'alive' });
  });

  it('stops one process from claiming until it is resumed, but not a later process with the same id', async () => {
    const worker = await start('worker');
    await api.fleet.stopClaiming('worker');
    await until(async () => (await states()).worker === 'draining', 'the process to stop');
    const { id } = await api.enqueue({ type: 'quick' });
    await pass(1);
    expect((await api.get(id))!.state).toBe('ready');
    await api.fleet.resumeClaiming('worker');
    await until(async () => (await api.get(id))!.state === 'done', 'the job to run');
    await api.fleet.stopClaiming('worker');
    await worker.pool.finish();
    await start('worker');
    await run('quick', 1);
    await expect(api.fleet.stopClaiming('other')).rejects.toMatchObject({ code: 'not_found' });
  });

  it('costs 100 busy processes fewer than 50 writes a second', async () => {
    for (let i = 0; i < 100; i++) await start(`worker-${i}`, { queues: { [`queue-${i}`]: 1 } });
    const writes = jest.spyOn(storage, 'changeRecord');
    for (let second = 0; second < 20; second++) {
      await Promise.all(workers.map(({ queue }, i) => queue.enqueue({ type: 'quick', queue: `queue-${i}` })));
      await pass(1);
    }
    expect(writes.mock.calls.length / 20).toBeGreaterThan(30);
    expect(writes.mock.calls.length / 20).toBeLessThan(50);
  });

  it('ignores records that are not heartbeats', async () => {
    for (const text of ['', 'null', '{}', '{"status":1}']) await storage.changeRecord({ kind: 'process', name: `x${text}`, text });
    expect(await states()).toEqual({});
  });
});

describe('queue settings', () => {
  it('apply to running processes at once, and to a new one before its first claim', async () => {
    const first = await start('first');
    await api.fleet.overrideQueue('default', { workers: 1 });
    await turns();
    await api.enqueueMany(Array.from({ length: 10 }, () => ({ type: 'wait' })));
    const second = await start('second');
    await pass(1);
    expect([first.finish.length, second.finish.length]).toEqual([1, 1]);
    await api.fleet.resetQueue('default');
    await until(() => first.finish.length + second.finish.length === 10, 'all jobs to start');
  });

  it.each([{ maxActive: 1 }, { rate: { jobs: 1, perMs: 60_000 } }])('apply %j to all processes together', async (override) => {
    const both = [await start('a'), await start('b')];
    await api.fleet.overrideQueue('default', override);
    await turns();
    await api.enqueueMany(Array.from({ length: 5 }, () => ({ type: 'wait' })));
    await pass(1);
    expect(both.flatMap(({ finish }) => finish)).toHaveLength(1);
  });

  it('neither make a process serve a new queue nor resume one that it has paused itself', async () => {
    const { pool } = await start('worker');
    pool.setWorkers('default', 0);
    for (const queue of ['default', 'mail']) await api.fleet.overrideQueue(queue, { workers: 4 });
    await turns();
    expect([...pool.queues]).toEqual([['default', { workers: 0 }]]);
  });

  it('reach a process that missed the broadcast', async () => {
    const { pool } = await start('worker');
    jest.spyOn(storage, 'broadcast').mockRejectedValue(new Error('lost'));
    await api.fleet.overrideQueue('default', { workers: 3 });
    await pass(30);
    expect(pool.snapshot().workers.configured).toBe(3);
  });

  it('do not keep a process from working if they cannot be read', async () => {
    jest.spyOn(storage, 'listRecords').mockRejectedValue(new Error('permission denied'));
    await start('worker');
    await run('quick', 1);
    expect((await storage.counts()).done).toBe(1);
  });

  it('are listed next to the values from code, with the limits about which processes disagree', async () => {
    const rate = { jobs: 10, perMs: 1000 };
    await start('a', { queues: { mail: { workers: 4, rate } } });
    await start('b', { queues: { mail: { workers: 4, rate } } });
    await start('c', { queues: { mail: { workers: 4, maxActive: 2 } } });
    const fromCode = [
      { workers: 4, rate, processes: ['a', 'b'] },
      { workers: 4, maxActive: 2, processes: ['c'] },
    ];
    expect(await api.fleet.queueSettings()).toEqual([
      { queue: 'mail', override: null, version: 0, fromCode, disagreements: ['rate', 'maxActive'] },
    ]);
    await api.fleet.overrideQueue('mail', { rate: null });
    await pass(5);
    expect(await api.fleet.queueSettings()).toEqual([
      { queue: 'mail', override: { rate: null }, version: expect.any(Number), fromCode, disagreements: ['maxActive'] },
    ]);
  });

  it('reject a change or a reset with an old version, but accept a repeat of the stored value', async () => {
    const { fleet } = api;
    await fleet.overrideQueue('mail-eu', { workers: 9 });
    await fleet.overrideQueue('mail', { workers: 1, maxActive: 2 }, { ifVersion: 0 });
    await fleet.overrideQueue('mail', { maxActive: 2, workers: 1 }, { ifVersion: 0 });
    await expect(fleet.overrideQueue('mail', { workers: 4 }, { ifVersion: 0 })).rejects.toMatchObject({ code: 'conflict' });
    await expect(fleet.resetQueue('mail', { ifVersion: 0 })).rejects.toMatchObject({ code: 'conflict' });
    const [mail] = await fleet.queueSettings();
    expect(mail!.override).toEqual({ workers: 1, maxActive: 2 });
    for (let i = 0; i < 2; i++) await fleet.resetQueue('mail', { ifVersion: mail!.version });
    expect(await fleet.queueSettings()).toMatchObject([{ queue: 'mail-eu' }]);
  });

  it('accept only one of two concurrent changes of the same version', async () => {
    const changes = [1, 2].map((workers) => api.fleet.overrideQueue('mail', { workers }, { ifVersion: 0 }));
    expect((await Promise.allSettled(changes)).map(({ status }) => status)).toEqual(['fulfilled', 'rejected']);
  });

  it.each([
    ['queue', 'a b', { workers: 1 }],
    ['override', 'mail', {}],
    ['workers', 'mail', { workers: -1 }],
    ['rate.perMs', 'mail', { rate: { jobs: 1, perMs: 0 } }],
    ['concurrency', 'mail', { concurrency: 1 }],
  ])('reject an invalid %s', async (field, queue, override) => {
    await expect(api.fleet.overrideQueue(queue, override as never)).rejects.toMatchObject({ field });
  });
});

describe('the figures of the fleet', () => {
  it('add up all processes within ten seconds, and outlast the processes', async () => {
    const [a] = [await start('a'), await start('b', { queues: { mail: 1 } })];
    await run('quick', 3);
    await run('broken', 1);
    await run('quick', 2, 'mail');
    await pass(10);
    const { done, died, types } = await api.fleet.activity();
    expect([done[59], died[59], (await api.fleet.activity('mail')).done[59]]).toEqual([5, 1, 2]);
    expect(types).toEqual([
      { type: 'quick', runs: 5, failed: 0, p50Ms: 1, p95Ms: 1 },
      { type: 'broken', runs: 1, failed: 1, p50Ms: 1, p95Ms: 1 },
    ]);
    await run('quick', 1);
    await a.pool.finish();
    await pass(80);
    const later = await api.fleet.activity();
    expect([later.done.slice(58), later.finishedPerMinute?.get('default')]).toEqual([[6, 0], 5 / 1.5]);
  });

  it('distinguish an idle minute from one about which nothing is known, and cover one hour', async () => {
    expect(await api.fleet.activity()).toMatchObject({ known: new Array(60).fill(false), finishedPerMinute: null });
    const { pool } = await start('worker');
    await run('quick', 1);
    await pass(70);
    await pool.finish();
    clock.advance(58 * MINUTE_MS);
    const { known, done } = await api.fleet.activity();
    expect([known.slice(0, 3), done.slice(0, 3)]).toEqual([
      [true, true, false],
      [1, 0, 0],
    ]);
    clock.advance(3 * MINUTE_MS);
    expect([(await api.fleet.activity()).types, await storage.listRecords('figures')]).toEqual([[], []]);
  });

  it('are stored after an outage, however many queues they cover', async () => {
    const { queue } = await start('worker');
    const outage = jest.spyOn(storage, 'changeRecord').mockRejectedValue(new Error('down'));
    for (let i = 0; i < 1000; i++) queue.fleet.figures.ran({ queue: `${i}`.padEnd(64, 'q'), type: 't'.repeat(128) }, 'done', 1);
    await pass(65);
    outage.mockRestore();
    await pass(5);
    expect((await api.fleet.activity()).done[58]).toBe(1000);
  });

  it('report a percentile as the upper bound of its bucket', () => {
    expect([50, 95, 96].map((percent) => percentileMs({ 0: 49, 4: 46, 9: 5 }, percent))).toEqual([20, 20, 1000]);
  });
});
