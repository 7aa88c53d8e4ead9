import { jest } from '@jest/globals';
import { OrchdError } from '@orchd/storage';
import { MemoryStorageAdapter } from '@orchd/storage/memory';
import { ManualClock } from '@orchd/storage/testing';
import type { HandlerOptions } from '../handler/handler.js';
import { HandlerRegistry } from '../handler/handler.registry.js';
import { silentLog } from '../logging/log.js';
import { QueueService } from '../queue.service.js';
import { WorkerPool } from '../worker-pool.js';
import { turns } from '../worker-pool/pool.fixture.js';
import type { Schedule } from './schedule.js';
import type { ScheduleRequest } from './stored-schedule.js';

const HOUR = 3_600_000;
const HOURLY = { type: 'report', cron: '0 * * * *', payload: { full: true } } satisfies ScheduleRequest;
/** The clock starts at midnight on 1 January 2030. */
const at = (hour: number) => Date.UTC(2030, 0, 1, hour);
const idAt = (hour: number) => `schedule:hourly:${new Date(at(hour)).toISOString()}`;

describe('Stored schedules', () => {
  let clock: ManualClock;
  let storage: MemoryStorageAdapter;
  const warn = jest.fn();
  const pools: WorkerPool[] = [];

  beforeEach(async () => {
    warn.mockClear();
    clock = new ManualClock();
    storage = new MemoryStorageAdapter({ clock });
    await storage.open();
  });

  afterEach(async () => {
    await stopAll();
    await storage.close();
  });

  const stopAll = () => Promise.all(pools.splice(0).map((pool) => pool.finish()));
  const ids = async () => (await storage.list()).jobs.map(({ id }) => id);

  /** Starts another process on the same storage. */
  async function start(options: HandlerOptions = {}, type = 'report') {
    const registry = new HandlerRegistry();
    registry.register(type, () => null, options);
    const pool = new WorkerPool(storage, registry, { clock, log: { ...silentLog, warn }, keepFinishedMs: 0 });
    const { schedules } = new QueueService(storage, registry, { log: silentLog }, pool);
    pools.push(pool);
    pool.start();
    await turns();
    return schedules;
  }

  async function pass(ms: number): Promise<void> {
    clock.advance(ms);
    await turns();
  }

  it('enqueue one job per run, on time, however many processes there are', async () => {
    const schedules = await start({ maxAttempts: 7 });
    await start({ maxAttempts: 7 });
    expect(await schedules.put('hourly', { ...HOURLY, meta: { tenant: 'acme' } })).toMatchObject({ created: true, nextAt: at(1) });
    await pass(HOUR - 1);
    expect(await ids()).toEqual([]);
    await pass(1);
    expect(await storage.get(idAt(1))).toMatchObject({ payload: '{"full":true}', meta: { tenant: 'acme' }, maxAttempts: 7 });
    await pass(HOUR);
    expect(await ids()).toEqual([idAt(1), idAt(2)]);
    expect(await schedules.get('hourly')).toMatchObject({ nextAt: at(3), lastAt: at(2), lastJobId: idAt(2) });
  });

  it.each([
    [undefined, 5.5, [5]],
    ['none', 5.5, []],
    ['none', 5.01, [5]],
    [3, 5.5, [3, 4, 5]],
    [100, 2.5, [1, 2]],
  ] as const)('with missed: %s, and an outage of %d hours, get the runs %j', async (missed, hours, runs) => {
    await (await start()).put('hourly', { ...HOURLY, missed });
    await stopAll();
    await pass(Math.round(hours * HOUR));
    const schedules = await start();
    expect(await ids()).toEqual(runs.map(idAt));
    expect(await schedules.get('hourly')).toMatchObject({ nextAt: at(Math.ceil(hours)) });
  });

  it.each(['enqueue', 'changeSchedule'] as const)(
    'neither lose nor repeat a run when %s fails and the payload then changes',
    async (call) => {
      const schedules = await start();
      await schedules.put('hourly', HOURLY);
      jest.spyOn(storage, call).mockRejectedValueOnce(new OrchdError('storage_unavailable', 'away'));
      await pass(HOUR);
      expect(await schedules.put('hourly', { ...HOURLY, payload: 2 })).toMatchObject({ nextAt: at(1) });
      await pass(1000);
      expect(await ids()).toEqual([idAt(1)]);
      expect(await schedules.get('hourly')).toMatchObject({ nextAt: at(2) });
    },
  );

  it('catch up after a few busy seconds, but not after an equally long outage', async () => {
    await (await start()).put('often', { type: 'report', everyMs: 1000 });
    await pass(5000);
    expect(await ids()).toHaveLength(5);
    await stopAll();
    await pass(5000);
    await start();
    expect(await ids()).toHaveLength(6);
  });

  it('add no job once they are deleted, even if a process has already listed them as due', async () => {
    const schedules = await start();
    await schedules.put('hourly', HOURLY);
    const listed = await storage.schedules();
    await schedules.delete('hourly');
    jest.spyOn(storage, 'schedules').mockResolvedValueOnce(listed);
    await pass(HOUR);
    expect(await ids()).toEqual([]);
  });

  it('wait for a process that has their handler', async () => {
    await (await start()).put('hourly', HOURLY);
    await stopAll();
    const schedules = await start({}, 'other');
    await pass(2 * HOUR);
    await pass(1000);
    expect(await schedules.overdue()).toMatchObject([{ name: 'hourly', nextAt: at(1) }]);
    expect(warn.mock.calls).toEqual([[expect.stringContaining("'hourly' is overdue")]]);
    await start();
    expect(await ids()).toEqual([idAt(2)]);
  });

  it('stay paused when they are replaced, make up nothing afterwards, and stop when they are deleted', async () => {
    const schedules = await start();
    await schedules.put('hourly', HOURLY);
    await schedules.pause('hourly');
    expect(await schedules.put('hourly', { type: 'report', everyMs: HOUR })).toMatchObject({ paused: true, nextAt: null });
    await pass(2.5 * HOUR);
    expect(await schedules.resume('hourly')).toMatchObject({ paused: false, nextAt: at(3) });
    await pass(HOUR / 2);
    await schedules.delete('hourly');
    await pass(HOUR);
    expect(await ids()).toEqual([idAt(3)]);
    for (const verb of ['pause', 'resume', 'delete', 'run'] as const)
      await expect(schedules[verb]('hourly')).rejects.toMatchObject({ code: 'not_found' });
  });

  it('reject a concurrent edit, and do not count a run or a repeated request as one', async () => {
    const schedules = await start();
    const { version: ifVersion } = await schedules.put('hourly', HOURLY, { ifVersion: 0 });
    await pass(HOUR);
    expect(await schedules.put('hourly', { ...HOURLY, cron: ' 0  * * * * ', timeZone: 'UTC' }, { ifVersion: 0 })).toMatchObject({
      created: false,
      version: ifVersion,
    });
    const edits = await Promise.allSettled([1, 2].map((payload) => schedules.put('hourly', { ...HOURLY, payload }, { ifVersion })));
    expect(edits).toMatchObject([{ value: { payload: 1 } }, { reason: { code: 'conflict' } }]);
    await expect(schedules.delete('hourly', { ifVersion })).rejects.toMatchObject({ code: 'conflict' });
  });

  it('coexist with declared ones of the same name, which can be run but not changed', async () => {
    const stored = await (await start()).put('hourly', HOURLY);
    const schedules = await start({ schedules: { hourly: { everyMs: HOUR, payload: 'declared' } } });
    expect(await schedules.list()).toMatchObject([
      { name: 'hourly', source: 'stored', version: stored.version },
      { name: 'report:hourly', source: 'code', nextAt: at(1) },
    ]);
    expect(await storage.get((await schedules.run('report:hourly')).id)).toMatchObject({ payload: '"declared"' });
    await expect(schedules.delete('report:hourly')).rejects.toMatchObject({ field: 'name' });
  });

  it('warn about the moved job of a paused declared one until that job is cancelled', async () => {
    const schedules = await start({ schedules: { hourly: { everyMs: HOUR } } });
    const id = `report:hourly:${new Date(at(1)).toISOString()}`;
    await storage.updateJob(id, { runAt: at(2) });
    expect(await schedules.pause('report:hourly')).toMatchObject({ paused: true, nextAt: null, warnings: [expect.stringContaining(id)] });
    await storage.cancel(id);
    expect(await schedules.get('report:hourly')).toMatchObject({ paused: true, warnings: [] });
  });

  it('resume a declared one without a warning about the job that workers have yet to enqueue', async () => {
    const schedules = await start({ schedules: { hourly: { everyMs: HOUR } } });
    await schedules.pause('report:hourly');
    await stopAll();
    expect(await schedules.resume('report:hourly')).toMatchObject({ paused: false, nextAt: at(1), warnings: [] });
  });

  const outcomes = (schedule: Schedule | null | undefined) => schedule?.recentRuns?.map((run) => [(run.at - at(0)) / HOUR, run.state]);

  it('list their queue and the outcome of recent runs, including cancelled, skipped and deleted ones', async () => {
    const first = await start();
    await first.put('hourly', HOURLY);
    await first.put('hourly-too', HOURLY);
    await pass(HOUR);
    await storage.pause('default');
    await pass(HOUR);
    await storage.cancel(idAt(2));
    await stopAll();
    await pass(3.5 * HOUR);
    const schedules = await start();
    const [listed] = await schedules.list();
    expect(listed).toMatchObject({ queue: null, effectiveQueue: 'default', overdue: false, warnings: [] });
    expect(outcomes(listed)?.join(' ')).toBe('5,ready 4,skipped 2,cancelled 1,done');
    await storage.cancel(idAt(5));
    await storage.forget(idAt(5));
    expect(outcomes(await schedules.get('hourly'))?.[0]).toEqual([5, 'deleted']);
    expect(await schedules.list({ text: 'TOO' })).toMatchObject([{ name: 'hourly-too' }]);
  });

  it('list the runs of a declared schedule, and do not announce a cancelled run as the next one', async () => {
    const options = { schedules: { hourly: { everyMs: HOUR } } };
    await start(options);
    await stopAll();
    await pass(3.5 * HOUR);
    const schedules = await start(options);
    await storage.cancel(`report:hourly:${new Date(at(4)).toISOString()}`);
    const [listed] = await schedules.list();
    expect(outcomes(listed)?.join(' ')).toBe('4,cancelled 3,skipped 1,done');
    expect(listed).toMatchObject({ nextAt: at(5), lastAt: at(1), warnings: [] });
  });

  it('warn about a type without a handler, and about a declared schedule without workers', async () => {
    await (await start()).put('hourly', HOURLY);
    await stopAll();
    const schedules = await start({ queue: 'unserved', schedules: { hourly: { everyMs: HOUR } } }, 'other');
    expect(await schedules.list()).toMatchObject([
      { name: 'hourly', effectiveQueue: null, warnings: [expect.stringContaining("no handler for 'report'")] },
      { name: 'other:hourly', warnings: [expect.stringContaining('no job yet')] },
    ]);
  });

  it('keep running with an ambiguous timing and list a warning, but a new one is rejected', async () => {
    const aws = { ...HOURLY, cron: '0 12 * * ? *' };
    await expect(start({ schedules: { london: { cron: '0 9 1 7 *', timeZone: 'BST' } } })).rejects.toMatchObject({
      field: 'schedules.london.timeZone',
      message: expect.stringContaining('Europe/London'),
    });
    const schedules = await start();
    await expect(schedules.put('aws', aws)).rejects.toMatchObject({ field: 'cron' });
    expect(() => schedules.preview(aws)).toThrow('AWS');
    expect(await schedules.put('aws', aws, { strict: false })).toMatchObject({ warnings: [expect.stringContaining("'0 12 * * *'")] });
    await schedules.put('aws', { ...aws, payload: 'edited' });
    await pass(HOUR / 2);
    await pass(HOUR);
    expect((await ids()).filter((id) => id.startsWith('schedule:aws:'))).toHaveLength(2);
  });

  it.each([
    ['cron', { cron: '61 * * * *' }],
    ['cron', { cron: '0 0 30 2 *' }],
    ['timeZone', { timeZone: 'Berlin' }],
    ['schedule', { everyMs: HOUR }],
    ['everyMs', { cron: undefined, everyMs: 5 }],
    ['everyMs', { cron: undefined, everyMs: Date.now() }],
    ['timeoutMs', { timeoutMs: Date.now() }],
    ['backoff.delay', { backoff: { delay: 5000 } }],
    ['missed', { missed: 'all' }],
    ['type', { type: 'reprot' }],
    ['queue', { queue: 'defualt' }],
    ['payload.at', { payload: { at: NaN } }],
    ['payload', { payload: 'x'.repeat(20_000) }],
    ['meta.tenant', { meta: { tenant: 7 } }],
    ['timezone', { timezone: 'UTC' }],
  ])('reject an invalid %s and report the field', async (field, wrong) => {
    const schedules = await start();
    await expect(schedules.put('hourly', { ...HOURLY, ...wrong } as ScheduleRequest)).rejects.toMatchObject({ field });
    expect(await schedules.list()).toEqual([]);
  });
});
