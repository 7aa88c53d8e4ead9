import { jest } from '@jest/globals';
import { OrchdError } from '@orchd/storage';
import { MemoryStorageAdapter } from '@orchd/storage/memory';
import { ManualClock } from '@orchd/storage/testing';
import type { HandlerOptions } from '../handler/handler.js';
import { HandlerRegistry } from '../handler/handler.registry.js';
import { silentLog } from '../logging/log.js';
import { QueueService } from '../queue.service.js';
import type { JobSchedule } from '../recurrence/job-schedule.js';
import { WorkerPool } from '../worker-pool.js';
import { turns } from '../worker-pool/pool.fixture.js';
import type { ScheduleRequest } from './stored-schedule.js';
import { StoredScheduler } from './stored-scheduler.js';

const HOUR = 3_600_000;
const HOURLY = { type: 'report', everyMs: HOUR };
/** The clock starts at midnight on 1 January 2030. */
const at = (hour: number) => Date.UTC(2030, 0, 1, hour);
const OPTIONS = { priority: 9, maxAttempts: 2, timeoutMs: 500, group: { key: 'acme', limit: 1 } };

const warn = jest.spyOn(console, 'warn');
const logged = jest.fn<(message: string) => void>();
let clock: ManualClock;
let storage: MemoryStorageAdapter;
const stops: (() => Promise<void>)[] = [];

beforeEach(async () => {
  warn.mockReset().mockImplementation(() => undefined);
  logged.mockClear();
  clock = new ManualClock();
  storage = new MemoryStorageAdapter({ clock });
  await storage.open();
});

afterEach(async () => {
  await stopAll();
  await storage.close();
});

const stopAll = () => Promise.all(stops.splice(0).map((stop) => stop()));
const jobs = async () => (await storage.list()).jobs;
/** The hours of the runs that have a job. */
const hours = async () => (await jobs()).map(({ id }) => (Date.parse(id.slice(-24)) - at(0)) / HOUR);

/** Starts another process on the same storage. */
async function start(options: HandlerOptions = {}) {
  const registry = new HandlerRegistry();
  registry.register('report', () => null, options);
  const pool = new WorkerPool(storage, registry, { clock, keepFinishedMs: 0, log: { ...silentLog, warn: logged } });
  const { schedules } = new QueueService(storage, registry, {}, pool);
  stops.push(() => pool.finish());
  pool.start();
  await turns();
  return schedules;
}

async function pass(ms: number, times = 1): Promise<void> {
  for (let i = 0; i < times; i++) {
    clock.advance(ms);
    await turns(5);
  }
}

describe.each(['stored', 'declared'])('A %s schedule', (kind) => {
  /** Starts a process that runs the schedule `user:a.b`. */
  async function startWith(schedule: JobSchedule, handler: HandlerOptions = {}) {
    const definition = { everyMs: HOUR, ...schedule };
    if (kind === 'declared') return start({ ...handler, schedules: { 'user:a.b': definition } });
    const schedules = await start(handler);
    await schedules.put('user:a.b', { type: 'report', ...definition });
    return schedules;
  }

  it('counts an interval from startAt, and finishes with the run at endAt', async () => {
    const schedules = await startWith({ everyMs: 2 * HOUR, startAt: '2030-01-01T04:00+01:00', endAt: new Date(at(7)) });
    expect(await schedules.list()).toMatchObject([{ type: 'report', startAt: at(3), endAt: at(7), nextAt: at(3) }]);
    await pass(HOUR, 11);
    expect(await hours()).toEqual([3, 5, 7]);
    expect(await schedules.list()).toMatchObject([{ nextAt: null, lastAt: at(7), overdue: false, warnings: [] }]);
  });

  it('drops its next run when endAt moves before it, and continues when endAt moves back', async () => {
    await startWith({});
    await stopAll();
    const schedules = await startWith({ endAt: at(1) - 1 });
    expect(await schedules.list()).toMatchObject([{ nextAt: null }]);
    await pass(HOUR, 2);
    await stopAll();
    await startWith({ endAt: at(3) });
    await pass(HOUR, 3);
    expect(await hours()).toEqual([3]);
  });

  it('warns if it ends before its first run', async () => {
    const schedules = await startWith({ endAt: at(-1) });
    expect(await schedules.list()).toMatchObject([{ nextAt: null, warnings: [expect.stringContaining('is in the past')] }]);
    if (kind === 'stored') expect(warn).toHaveBeenCalledWith(expect.stringContaining('is in the past'));
  });

  it('makes up for a run that was missed before endAt, but not for a later one', async () => {
    await startWith({ endAt: at(1) });
    await stopAll();
    await pass(5 * HOUR);
    await startWith({ endAt: at(1) });
    await pass(HOUR, 2);
    expect(await hours()).toEqual([1]);
  });

  it.each<[JobSchedule, string]>([
    [{ startAt: '2030-01-01T04:00' }, 'startAt'],
    [{ endAt: 1_900_000_000 }, 'endAt'],
    [{ startAt: at(2), endAt: at(1) }, 'endAt'],
  ])('rejects %j', async (schedule, field) => {
    await expect(startWith(schedule)).rejects.toMatchObject({ code: 'invalid_argument', field: expect.stringContaining(field) });
  });

  it('gives its current options to its runs and to extra jobs', async () => {
    await startWith({ priority: 1 });
    await stopAll();
    const schedules = await startWith(OPTIONS);
    await pass(HOUR);
    const [schedule] = await schedules.list();
    expect(schedule).toMatchObject({ ...OPTIONS, source: kind === 'stored' ? kind : 'code', recentRuns: [{ at: at(1), state: 'done' }] });
    expect(await storage.get(schedule!.lastJobId!)).toMatchObject(OPTIONS);
    expect(await storage.get((await schedules.run(schedule!.name)).id)).toMatchObject(OPTIONS);
  });

  it('skips runs while the previous one is unfinished, also in a process that starts later', async () => {
    await startWith({ overlap: 'skip' });
    await storage.pause('default');
    await pass(HOUR, 2);
    const schedules = await startWith({ overlap: 'skip' });
    await pass(HOUR / 2, 3);
    expect(await hours()).toEqual([1]);
    expect(await schedules.list()).toMatchObject([{ warnings: [], recentRuns: [{ at: at(3), state: 'skipped' }, { at: at(1) }] }]);
    expect(logged).toHaveBeenCalledWith(expect.stringContaining('skipped its run of 2030-01-01T02:00:00.000Z, because an earlier run'));
    await storage.resume('default');
    await pass(HOUR / 4, 2);
    expect((await hours()).slice(0, 2)).toEqual([1, 4]);
  });

  it('logs its skipped runs at most once an hour', async () => {
    await startWith({ overlap: 'skip', everyMs: HOUR / 6 });
    await storage.pause('default');
    await pass(HOUR / 12, 20);
    expect(logged.mock.calls.flat().filter((line) => line.includes('skipped'))).toHaveLength(2);
  });

  it('skips a run while a manual one is unfinished, and continues afterwards', async () => {
    const schedules = await startWith({ overlap: 'skip' });
    await storage.pause('default');
    await pass(HOUR / 2);
    const { name } = (await schedules.list())[0]!;
    const { id } = await schedules.run(name, { dedupeKey: 'button' });
    expect(await schedules.run(name, { dedupeKey: 'button' })).toMatchObject({ id, created: false });
    await pass(HOUR / 2 - 200);
    await pass(0);
    await pass(HOUR / 4, 2);
    expect((await jobs()).map((job) => job.id)).toEqual([id]);
    await storage.resume('default');
    await pass(HOUR / 4, 3);
    expect((await jobs()).filter(({ state }) => state === 'done').map((job) => job.id)).toEqual([id, expect.stringContaining('T02:00')]);
  });

  it.each<[string, JobSchedule, HandlerOptions, object]>([
    ['its own', {}, {}, { key: expect.stringMatching(/^schedule:(report:)?user:a\.b$/), limit: 1 }],
    ["its own, without the handler's rate", {}, { groupRate: { jobs: 1, perMs: HOUR } }, { key: expect.any(String), limit: 1 }],
    ['the one that it sets', { group: { key: 'acme', limit: 2 } }, {}, { key: 'acme', limit: 2 }],
    ["the one from the handler's function", { payload: 'acme' }, { group: String, groupLimit: 3 }, { key: 'acme', limit: 3 }],
  ])('that skips overlaps gives regular and extra runs a group: %s', async (_, schedule, handler, group) => {
    const schedules = await startWith({ ...schedule, overlap: 'skip' }, handler);
    await storage.pause('default');
    await pass(HOUR);
    await schedules.run((await schedules.list())[0]!.name);
    const groups = (await jobs()).map((job) => job.group);
    expect(groups).toEqual([group, groups[0]]);
  });

  it('still skips runs on a storage without groups', async () => {
    Object.assign(storage, { capabilities: { ...storage.capabilities, groups: false } });
    const schedules = await startWith({ overlap: 'skip' });
    await storage.pause('default');
    await pass(HOUR, 3);
    expect(await hours()).toEqual([1]);
    await schedules.run((await schedules.list())[0]!.name);
    expect((await jobs()).map(({ group }) => group)).toEqual([undefined, undefined]);
  });

  it.each<[JobSchedule, HandlerOptions]>([
    [{ removeOnDone: true }, {}],
    [{}, { removeOnDone: true }],
  ])('keeps the ID of a run that %j or its handler removes', async (schedule, handler) => {
    await startWith({ ...schedule, payload: 'secret' }, handler);
    await pass(HOUR);
    const [job] = await jobs();
    expect(job).toMatchObject({ state: 'done', id: expect.stringContaining('T01:00') });
    expect(job!.payload).not.toContain('secret');
  });

  it.each<[string, object]>([
    ['priority', { priority: 10 }],
    ['maxAttempts', { maxAttempts: 0 }],
    ['group', { group: 'without a limit' }],
    ['overlap', { overlap: true }],
    ['maxRuns', { maxRuns: 0 }],
    ['delayMs', { delayMs: 5 }],
  ])('rejects an invalid %s', async (field, wrong) => {
    await expect(startWith(wrong)).rejects.toMatchObject({ field: expect.stringContaining(field) });
  });
});

describe('A stored schedule', () => {
  it.each([{ payload: 'second course' }, { everyMs: 2 * HOUR }])(
    'counts anew after a change of %j, but not after a repeat',
    async (change) => {
      const schedules = await start();
      await schedules.put('a', { ...HOURLY, maxRuns: 1 });
      await pass(HOUR);
      expect(await schedules.put('a', { ...HOURLY, maxRuns: 1 })).toMatchObject({ nextAt: null, runCount: 1 });
      expect(await schedules.put('a', { ...HOURLY, maxRuns: 1, ...change })).toMatchObject({ nextAt: at(2), runCount: 0 });
      await pass(HOUR, 3);
      expect(await hours()).toEqual([1, 2]);
    },
  );

  it.each([{ priority: 9 }, { maxAttempts: 2 }, { queue: 'default' }, { meta: { owner: 'ada' } }])(
    'stays finished after a change of %j',
    async (change) => {
      const schedules = await start();
      await schedules.put('a', { ...HOURLY, maxRuns: 2 });
      await pass(HOUR, 2);
      expect(await schedules.put('a', { ...HOURLY, maxRuns: 2, ...change })).toMatchObject({ ...change, nextAt: null, runCount: 2 });
    },
  );

  it('stops after maxRuns, in any number of processes, and continues if the limit is raised', async () => {
    const [schedules] = [await start(), await start()];
    await schedules.put('a', { ...HOURLY, maxRuns: 2 });
    await pass(HOUR, 4);
    await schedules.pause('a');
    expect(await schedules.resume('a')).toMatchObject({ nextAt: null, maxRuns: 2, runCount: 2 });
    await schedules.put('a', { ...HOURLY, maxRuns: 4, missed: 10 });
    await pass(5 * HOUR);
    expect(await hours()).toEqual([1, 2, 5, 6]);
  });

  it.each<Partial<ScheduleRequest>>([{ maxRuns: 1 }, { overlap: 'skip' }])('with %j counts a run whose process crashed', async (option) => {
    await storage.pause('default');
    await (await start()).put('a', { ...HOURLY, ...option });
    const change = storage.changeSchedule.bind(storage);
    const failing = jest.spyOn(storage, 'changeSchedule').mockImplementation(async (request) => {
      if ((await jobs()).length > 0) throw new OrchdError('storage_unavailable', 'away');
      return change(request);
    });
    await pass(HOUR);
    await stopAll();
    failing.mockRestore();
    await pass(HOUR);
    expect(await (await start()).get('a')).toMatchObject({ lastAt: at(1) });
    expect(await hours()).toEqual([1]);
  });

  it('raises the storage format only if it has a new option', async () => {
    const change = jest.spyOn(storage, 'changeSchedule');
    const schedules = await start();
    for (const option of [{ overlap: 'allow' }, { priority: 1 }, { maxRuns: 1 }, { overlap: 'skip' }] as const)
      await schedules.put('a', { ...HOURLY, ...option });
    expect(change.mock.calls.map(([{ isExtended }]) => isExtended)).toEqual([false, true, true, true]);
  });

  it('can be deleted after a handler has declared the same name', async () => {
    await (await start()).put('report:a', HOURLY);
    const schedules = await start({ schedules: { a: { everyMs: HOUR } } });
    await schedules.delete('report:a');
    expect(await schedules.list()).toMatchObject([{ name: 'report:a', source: 'code' }]);
  });

  it('runs in a process without its handler, with a key in case a worker removes the job', async () => {
    const queue = new QueueService(storage, new HandlerRegistry());
    const runner = new StoredScheduler({ clock, log: silentLog, random: () => 0 }, storage, queue, () => true);
    stops.push(() => runner.stop());
    await (await start()).put('a', HOURLY);
    await stops.pop()!();
    runner.start();
    await turns();
    await pass(HOUR);
    expect(await jobs()).toMatchObject([{ state: 'ready', dedupeKey: expect.stringContaining('schedule:a:') }]);
  });
});

describe('The schedule runner', () => {
  it('polls every 15 seconds while nothing is due, and still runs a new schedule on time', async () => {
    const schedules = await start();
    await schedules.put('hourly', HOURLY);
    const reads = jest.spyOn(storage, 'schedules');
    await pass(1000, 60);
    expect(reads).toHaveBeenCalledTimes(4);
    await schedules.put('soon', { type: 'report', everyMs: 2000 });
    await pass(1000, 4);
    expect(await jobs()).toHaveLength(2);
  });

  it('polls every second while broadcasts do not arrive', async () => {
    Object.assign(storage, { capabilities: { ...storage.capabilities, shared: true, broadcasts: true } });
    jest.spyOn(storage, 'health').mockReturnValue({ ...storage.health(), missesBroadcasts: true });
    await start();
    const reads = jest.spyOn(storage, 'schedules');
    await pass(1000, 5);
    expect(reads).toHaveBeenCalledTimes(5);
  });
});

describe('Thousands of schedules', () => {
  it('are listed in pages together with declared ones, and all run', async () => {
    const schedules = await start({ schedules: { ['x'.repeat(95)]: { everyMs: 2 * HOUR } } });
    const names = Array.from({ length: 2100 }, (_, i) => `${i % 2 ? 'a' : 'user'}:${i}`);
    await Promise.all(names.map((name) => schedules.put(name, HOURLY)));
    const listed: string[] = [];
    // The first page finishes with the declared schedule.
    for (let cursor: string | null | undefined; cursor !== null;) {
      const page = await schedules.page({ limit: 1051, cursor });
      listed.push(...page.schedules.map(({ name }) => name));
      cursor = page.nextCursor;
    }
    expect(listed).toEqual([...names, `report:${'x'.repeat(95)}`].sort());
    expect(await schedules.page({ text: 'USER:998', limit: 1 })).toMatchObject({ schedules: [{ name: 'user:998' }], nextCursor: null });
    await expect(schedules.page({ cursor: 'a b' })).rejects.toMatchObject({ field: 'cursor' });
    await pass(HOUR);
    while ((await storage.schedules({ dueBy: at(1) })).length > 0) await turns();
    const { ready, active, done } = await storage.counts();
    expect(ready + active + done).toBe(names.length);
  });
});

describe('A stored schedule with a start or an end', () => {
  it('previews the local times of a cron expression within its window', async () => {
    const timing = { cron: '30 2 * * *', timeZone: 'Europe/Berlin', startAt: '2030-03-30T02:30+01:00', endAt: '2030-03-31T12:00Z' };
    expect((await start()).preview(timing)).toEqual([Date.UTC(2030, 2, 30, 1, 30), Date.UTC(2030, 2, 31, 1)]);
  });

  it.each<[Partial<ScheduleRequest>, number[]]>([
    [{ startAt: at(0) }, [0]],
    [{ startAt: at(0) - 5000, missed: 'none' }, [-5000]],
    [{ startAt: at(0) - 5000, endAt: at(0) - 5000 }, [-5000]],
    [{ startAt: at(0) - 9000, everyMs: 4000 }, [-1000]],
    [{ startAt: at(0) - 11_000 }, []],
    [{ startAt: at(0) - 5000, everyMs: undefined, cron: '30 * * * *' }, []],
  ])('runs at most once if it is created just after its start: %j', async (timing, offsets) => {
    await (await start()).put('a', { ...HOURLY, ...timing });
    await pass(1000, 2);
    expect((await jobs()).map(({ id }) => Date.parse(id.slice(-24)) - at(0))).toEqual(offsets);
  });

  it('runs once if it is put again with a startAt of now before its first run', async () => {
    const schedules = await start();
    await Promise.all([2000, 1000].map((agoMs) => schedules.put('a', { ...HOURLY, startAt: at(0) - agoMs })));
    await pass(1000, 2);
    expect((await jobs()).map(({ id }) => Date.parse(id.slice(-24)) - at(0))).toEqual([-2000]);
  });

  it('does not run again when it is replaced with a startAt of now', async () => {
    const schedules = await start();
    for (let boots = 0; boots < 3; boots++) {
      await schedules.put('a', { ...HOURLY, startAt: clock.wallMs() });
      await pass(1000, 2);
    }
    expect(await hours()).toEqual([0]);
  });

  it('keeps the count for maxRuns when endAt changes, and restarts it when startAt does', async () => {
    const schedules = await start();
    await schedules.put('a', { ...HOURLY, maxRuns: 3, endAt: at(2) });
    await pass(HOUR, 4);
    expect(await schedules.put('a', { ...HOURLY, maxRuns: 3, endAt: at(9) })).toMatchObject({ runCount: 2, nextAt: at(5) });
    await pass(HOUR, 3);
    expect(await hours()).toEqual([1, 2, 5]);
    expect(await schedules.put('a', { ...HOURLY, maxRuns: 3, startAt: at(9) })).toMatchObject({ runCount: 0, nextAt: at(9) });
  });

  it('has a stored type with a suffix, and corrects a next run that 0.3.0 has stored', async () => {
    await (await start()).put('a', { ...HOURLY, startAt: at(3) });
    const { text } = (await storage.schedules({ name: 'a' }))[0]!;
    const request = { type: 'report (needs a newer orchd)', payload: null, meta: {}, everyMs: HOUR, missed: 'one', startAt: at(3) };
    const stored = { paused: false, lastAt: null, request, nextAt: at(3), version: at(0) };
    expect(JSON.parse(text)).toEqual(stored);
    await storage.changeSchedule({ name: 'a', expected: text, next: { text: JSON.stringify({ ...stored, nextAt: at(1) }), dueAt: at(1) } });
    await pass(HOUR, 3);
    expect(await hours()).toEqual([3]);
  });
});
