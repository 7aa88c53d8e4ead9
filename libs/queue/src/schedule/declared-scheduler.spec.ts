import { jest } from '@jest/globals';
import { OrchdError, type JobRecord } from '@orchd/storage';
import type { HandlerOptions } from '../handler/handler.js';
import { HandlerRegistry } from '../handler/handler.registry.js';
import { QueueService } from '../queue.service.js';
import { silentLog } from '../logging/log.js';
import type { JobSchedules } from '../recurrence/job-schedule.js';
import { WorkerPool } from '../worker-pool.js';
import { PoolFixture, turns, until } from '../worker-pool/pool.fixture.js';
import type { WorkerPoolOptions } from '../worker-pool/pool-options.js';

const HOUR = 3_600_000;
const DAY = 24 * HOUR;
/** The fixture's clock starts at midnight on 1 January 2030. */
const NIGHTLY = { nightly: { cron: '0 3 * * *', payload: { full: true } } } satisfies JobSchedules;
const FIRST = 'report:nightly:2030-01-01T03:00:00.000Z';
const SECOND = 'report:nightly:2030-01-02T03:00:00.000Z';

describe('Declared schedules', () => {
  let fixture: PoolFixture;
  const others: WorkerPool[] = [];

  beforeEach(async () => {
    fixture = await PoolFixture.create();
  });

  afterEach(async () => {
    for (const pool of others) pool.hurry();
    await Promise.all(others.splice(0).map((pool) => pool.finish()));
    await fixture.close();
  });

  const start = async (pool = fixture.pool): Promise<void> => {
    pool.start();
    await turns();
  };

  /** Creates another process on the same storage, with its own version of the handler. */
  const another = (schedules: JobSchedules, options: HandlerOptions = {}, workers: WorkerPoolOptions = {}): WorkerPool => {
    const registry = new HandlerRegistry();
    registry.register('report', () => null, { ...options, schedules });
    const pool = new WorkerPool(fixture.storage, registry, { clock: fixture.clock, random: () => 0, ...workers });
    new QueueService(fixture.storage, registry, {}, pool);
    others.push(pool);
    return pool;
  };

  const jobs = async (): Promise<readonly JobRecord[]> => (await fixture.storage.list()).jobs;
  const ids = async (): Promise<string[]> => (await jobs()).map(({ id }) => id);

  it('keep the next job in the queue, and enqueue the following one when it is due', async () => {
    fixture.handle('report', { schedules: NIGHTLY, maxAttempts: 7 });
    await start();
    expect(await jobs()).toMatchObject([
      { id: FIRST, state: 'delayed', runAt: Date.UTC(2030, 0, 1, 3), payload: '{"full":true}', maxAttempts: 7 },
    ]);
    fixture.clock.advance(3 * HOUR - 1);
    await turns();
    expect(fixture.entries).toHaveLength(0);
    fixture.clock.advance(1);
    const { job, resolve } = await fixture.entry(1);
    expect(job).toMatchObject({ id: FIRST, payload: { full: true } });
    resolve();
    await fixture.inState(FIRST, 'done');
    await until(async () => (await ids()).includes(SECOND), 'the second night');
  });

  it('take effect even when their handlers are registered after the start', async () => {
    await start();
    for (const type of ['report', 'bill']) fixture.handle(type, { schedules: NIGHTLY });
    await turns();
    expect(await ids()).toEqual([FIRST.replace('report', 'bill'), FIRST]);
  });

  it('follow the daylight saving time of their zone', async () => {
    fixture.handle('report', { schedules: { early: { cron: '30 5 * * *', timeZone: 'Europe/Berlin' } } });
    await start();
    expect(await ids()).toEqual(['report:early:2030-01-01T04:30:00.000Z']);
    fixture.clock.jumpWall(180 * DAY);
    fixture.clock.advance(60_000);
    await until(async () => (await ids()).includes('report:early:2030-06-30T03:30:00.000Z'), 'a summer day');
  });

  it('can be intervals, which are aligned across processes', async () => {
    fixture.handle('report', { schedules: { often: { everyMs: 90_000 } } });
    fixture.clock.advance(100_000);
    await start();
    expect(await ids()).toEqual(['report:often:2030-01-01T00:03:00.000Z']);
  });

  it('enqueue one job even with several processes', async () => {
    fixture.handle('report', { schedules: NIGHTLY });
    await start();
    await start(another(NIGHTLY));
    expect(await ids()).toEqual([FIRST]);
  });

  it('make up for an outage with one job', async () => {
    await start(another(NIGHTLY));
    await Promise.all(others.splice(0).map((pool) => pool.finish()));
    fixture.clock.advance(5 * DAY);
    fixture.handle('report', { schedules: NIGHTLY });
    await start();
    (await fixture.entry(1)).resolve();
    await until(async () => (await jobs()).length === 2, 'the next night');
    expect((await jobs()).map(({ id, state }) => [id, state])).toEqual([
      [FIRST, 'done'],
      ['report:nightly:2030-01-06T03:00:00.000Z', 'delayed'],
    ]);
  });

  it('do not pile up while their queue is paused, and continue when it is resumed', async () => {
    fixture.handle('report', { schedules: { often: { everyMs: 1000 } } });
    await start();
    await fixture.queue.pause('default');
    for (let second = 0; second < 20; second++) {
      fixture.clock.advance(1000);
      await turns();
    }
    const waiting = await ids();
    expect(waiting).toEqual(['report:often:2030-01-01T00:00:01.000Z', 'report:often:2030-01-01T00:00:02.000Z']);
    await fixture.queue.resume('default');
    (await fixture.entry(1)).resolve();
    (await fixture.entry(2)).resolve();
    fixture.clock.advance(1000);
    await until(async () => (await ids()).length === 3, 'the next job');
    expect((await ids())[2]! > 'report:often:2030-01-01T00:00:20').toBe(true);
  });

  it('do not pile up behind a long job, nor with each restart', async () => {
    const often: JobSchedules = { often: { everyMs: 1000 } };
    await start(another(often, {}, { workers: 1 }));
    const seconds = async (count: number) => {
      for (let second = 0; second < count; second++) {
        fixture.clock.advance(1000);
        await turns();
      }
    };
    await fixture.queue.pause('default');
    for (let restart = 0; restart < 4; restart++) {
      await seconds(5);
      await others.splice(0)[0]!.finish();
      await start(another(often, {}, { workers: 1 }));
    }
    expect((await ids()).length).toBeLessThanOrEqual(3);
    await others.splice(0)[0]!.finish();
    await fixture.queue.resume('default');
    fixture.handle('report', { schedules: often }); // This job never finishes.
    await start();
    await fixture.entry(1);
    await seconds(20);
    expect((await fixture.queue.stats()).counts.active).toBeGreaterThan(0);
    expect((await jobs()).filter(({ starts }) => starts === 0).length).toBeLessThanOrEqual(3);
  });

  it.each<[string, JobSchedules, string]>([
    ['other times', { nightly: { ...NIGHTLY.nightly, cron: '0 4 * * *' } }, 'report:nightly:2030-01-01T04:00:00.000Z'],
    ['another payload', { nightly: { ...NIGHTLY.nightly, payload: { full: false } } }, FIRST],
  ])('replace the job of an earlier version: %s', async (_, changed, planned) => {
    await start(another({ ...NIGHTLY, weekly: { cron: '0 3 * * *' } }));
    fixture.handle('report', { schedules: changed });
    await start();
    await until(async () => (await ids())[0] === planned, 'the new version');
    const [mine, neighbour, ...rest] = await jobs();
    expect(mine).toMatchObject({ id: planned, state: 'delayed', payload: JSON.stringify(changed.nightly!.payload) });
    expect([neighbour!.id, rest]).toEqual(['report:weekly:2030-01-01T03:00:00.000Z', []]);
  });

  it('move to another queue with their handler', async () => {
    await start(another(NIGHTLY, { queue: 'default' }));
    const moved = another(NIGHTLY, { queue: 'reports' }, { queues: { reports: 1 } });
    await start(moved);
    await until(async () => (await jobs())[0]?.queue === 'reports', 'the move');
    expect(await ids()).toEqual([FIRST]);
  });

  it('leave other jobs with a similar ID alone', async () => {
    const neighbour = await fixture.enqueueRaw({ id: 'report:nightly:zebra', delayMs: DAY });
    const foreign = new HandlerRegistry();
    foreign.register('report:nightly', () => null, { schedules: { weekly: { cron: '0 4 * * 0' } } });
    const pool = new WorkerPool(fixture.storage, foreign, { clock: fixture.clock, random: () => 0 });
    new QueueService(fixture.storage, foreign, {}, pool);
    others.push(pool);
    await start(pool);
    const before = await ids();
    fixture.handle('report', { schedules: NIGHTLY });
    await start();
    expect(await ids()).toEqual([FIRST, ...before]);
    expect(before).toEqual(['report:nightly:weekly:2030-01-06T04:00:00.000Z', neighbour]);
  });

  it('plan again when a fast clock is corrected', async () => {
    fixture.clock.jumpWall(10 * DAY);
    fixture.handle('report', { schedules: NIGHTLY });
    await start();
    fixture.clock.jumpWall(-10 * DAY);
    fixture.clock.advance(60_000);
    await until(async () => (await ids()).includes(FIRST), 'the job of this night');
    await turns();
    fixture.clock.advance(3 * HOUR);
    (await fixture.entry(1)).resolve();
    await turns();
    fixture.clock.advance(60_000);
    await until(async () => (await ids()).includes(SECOND), 'that of the next');
  });

  it('put their job back within a minute when a process with another version of the schedule has removed it', async () => {
    fixture.handle('report', { schedules: NIGHTLY });
    await start();
    await start(another({ nightly: { cron: '0 4 * * *' } }));
    expect(await ids()).toEqual(['report:nightly:2030-01-01T04:00:00.000Z']);
    fixture.clock.advance(60_000);
    await until(async () => (await ids()).includes(FIRST), 'the job');
  });

  it('keep the job of an earlier version if it is about to start', async () => {
    await start(another(NIGHTLY));
    fixture.clock.advance(3 * HOUR - 1000);
    fixture.handle('report', { schedules: { nightly: { cron: '0 3 * * *', payload: 'new' } } });
    await start();
    expect(await jobs()).toMatchObject([{ id: FIRST, state: 'delayed', payload: '{"full":true}' }]);
  });

  it('skip a job that was cancelled, even after a restart', async () => {
    fixture.handle('report', { schedules: NIGHTLY });
    await start();
    await fixture.queue.cancel(FIRST);
    await start(another(NIGHTLY));
    fixture.clock.advance(3 * HOUR);
    await turns();
    fixture.clock.advance(0);
    await until(async () => (await ids()).includes(SECOND), 'the second night');
    expect(await fixture.record(FIRST)).toMatchObject({ state: 'cancelled', starts: 0 });
  });

  const minutes = async (count: number): Promise<void> => {
    for (let step = 0; step < count * 12; step++) {
      fixture.clock.advance(5000);
      await turns();
    }
  };

  it.each<[string, (producer: QueueService) => Promise<unknown>, string[]]>([
    ['pruning', () => fixture.storage.forget(FIRST), []],
    ['delete', (producer) => producer.delete(FIRST), [FIRST]],
    ['purge', (producer) => producer.purge({ states: ['cancelled'] }), [FIRST]],
  ])('restore a cancelled run only if its job is deleted on purpose: %s', async (_, remove, expected) => {
    await start(another(NIGHTLY));
    await minutes(1);
    const producer = new QueueService(fixture.storage, new HandlerRegistry(), { log: silentLog });
    await producer.bulk('cancel', { type: 'report' });
    await minutes(1);
    await remove(producer);
    await start(another(NIGHTLY));
    expect(await ids()).toEqual(expected);
  });

  it('record the cancellation of a run durably, so that it survives a restart of the storage', async () => {
    await start(another(NIGHTLY));
    const changeRecord = jest.spyOn(fixture.storage, 'changeRecord');
    await fixture.queue.cancel(FIRST);
    expect(changeRecord).toHaveBeenCalledWith(expect.objectContaining({ kind: 'cancelled-run', name: FIRST, durable: true }));
  });

  it('cancel a run again that has got a second job after pruning', async () => {
    await start(another(NIGHTLY));
    await fixture.queue.cancel(FIRST);
    await fixture.storage.forget(FIRST);
    await minutes(1);
    await fixture.enqueueRaw({ id: FIRST, delayMs: HOUR });
    await minutes(1);
    expect(await jobs()).toMatchObject([{ id: FIRST, state: 'cancelled' }]);
  });

  it('replace the job of a run that was moved and moved back', async () => {
    await start(another(NIGHTLY));
    for (const hour of [2, 3]) await fixture.queue.update(FIRST, { runAt: Date.UTC(2030, 0, 1, hour) });
    await start(another({ nightly: { ...NIGHTLY.nightly, payload: 'new' } }));
    expect(await jobs()).toMatchObject([{ id: FIRST, payload: '"new"' }]);
  });

  it('do not withdraw a run that was started early because of a manual run', async () => {
    fixture.handle('report', { schedules: { nightly: { ...NIGHTLY.nightly, overlap: 'skip' } } });
    await start();
    await fixture.queue.runNow(FIRST);
    await fixture.entry(1);
    await fixture.queue.schedules.run('report:nightly');
    const cancel = jest.spyOn(fixture.storage, 'cancel');
    fixture.clock.jumpWall(3 * HOUR - 60_100);
    await minutes(1);
    expect(cancel).not.toHaveBeenCalled();
  });

  it('cannot be paused on a storage without shared records', async () => {
    fixture.storage.keepOnlyCore();
    fixture.handle('report', { schedules: NIGHTLY });
    await expect(fixture.queue.schedules.pause('report:nightly')).rejects.toMatchObject({ field: 'name' });
  });

  describe('while paused', () => {
    const NAME = 'report:nightly';

    beforeEach(async () => {
      fixture.handle('report', { schedules: NIGHTLY });
      await fixture.queue.schedules.pause(NAME);
    });

    it('log the pause once, and get a job as soon as they are resumed', async () => {
      const warn = jest.fn();
      await start(another(NIGHTLY, {}, { log: { ...silentLog, warn } }));
      await minutes(2);
      expect(warn.mock.calls).toEqual([[expect.stringContaining(`'${NAME}': it is paused`)]]);
      expect(await ids()).toEqual([]);
      await fixture.queue.schedules.resume(NAME);
      await until(async () => (await ids()).includes(FIRST), 'the job');
    });

    it('do not pause a schedule whose name is the start of theirs', async () => {
      await start(another({ ...NIGHTLY, night: NIGHTLY.nightly }));
      expect(await ids()).toEqual([FIRST.replace('nightly', 'night')]);
    });

    it('still skip a run that an operator has cancelled, once they are resumed', async () => {
      await fixture.queue.schedules.resume(NAME);
      await start();
      await fixture.queue.cancel(FIRST);
      await fixture.queue.schedules.pause(NAME);
      await fixture.queue.schedules.resume(NAME);
      await minutes(1);
      expect(await jobs()).toMatchObject([{ id: FIRST, state: 'cancelled' }]);
    });

    it('keep a run if they are resumed while a worker is cancelling its job', async () => {
      await fixture.queue.enqueue({ id: FIRST, type: 'report', payload: { full: true }, runAt: Date.UTC(2030, 0, 1, 3) });
      const cancel = fixture.storage.cancel.bind(fixture.storage);
      const spy = jest
        .spyOn(fixture.storage, 'cancel')
        .mockImplementationOnce((id) => fixture.queue.schedules.resume(NAME).then(() => cancel(id)));
      await start();
      expect(spy).toHaveBeenCalled();
      expect(await jobs()).toMatchObject([{ id: FIRST, state: 'delayed' }]);
    });
  });

  it('keep their job if workers differ only in routing or removal', async () => {
    const registry = new HandlerRegistry();
    registry.register('report', () => null, { schedules: NIGHTLY });
    const routing = new WorkerPool(fixture.storage, registry, { clock: fixture.clock, queues: { default: 1, routed: 1 } });
    const queue = new QueueService(fixture.storage, registry, {}, routing);
    const enqueue = queue.enqueue.bind(queue);
    queue.enqueue = (request, options) => enqueue({ ...request, queue: 'routed' }, { sentAs: options?.sentAs ?? request });
    others.push(routing);
    for (const pool of [routing, another(NIGHTLY, { removeOnDone: true }), another(NIGHTLY)]) {
      await start(pool);
      const before = await jobs();
      await minutes(2);
      expect(await jobs()).toEqual(before);
    }
  });

  it('warn once about a disagreement and about a leftover job, and keep all jobs', async () => {
    await start(another({ renamed: NIGHTLY.nightly }));
    await others.pop()!.finish();
    await start(another({ nightly: { cron: '0 4 * * *' } }, {}, { log: silentLog }));
    const warn = jest.fn();
    await start(another(NIGHTLY, {}, { log: { ...silentLog, warn } }));
    await minutes(3);
    expect(warn.mock.calls).toEqual([
      [expect.stringContaining('withdrew the job report:nightly:2030-01-01T04:00:00.000Z')],
      [expect.stringContaining("'report:nightly': running workers declare it differently")],
      [expect.stringContaining('orchd jobs cancel report:renamed:2030-01-01T03:00:00.000Z')],
    ]);
    expect(await ids()).toHaveLength(3);
  });

  it.each([true, false])('repeat the replacement only on a storage with shared records: %s', async (records) => {
    Object.defineProperty(fixture.storage, 'capabilities', { value: { ...fixture.storage.capabilities, records } });
    await start(another(NIGHTLY, {}, { log: silentLog }));
    await start(another({ nightly: { cron: '0 4 * * *' } }, {}, { log: silentLog }));
    await others.pop()!.finish();
    await minutes(2);
    expect(await ids()).toEqual(records ? [FIRST] : [FIRST, 'report:nightly:2030-01-01T04:00:00.000Z']);
  });

  it('try again after a second when the storage fails', async () => {
    fixture.handle('report', { schedules: NIGHTLY });
    const enqueue = fixture.storage.enqueue.bind(fixture.storage);
    fixture.storage.enqueue = () => Promise.reject(new OrchdError('storage_unavailable', 'gone'));
    await start();
    expect(fixture.logged).toEqual(['scheduler: storage_unavailable: gone']);
    fixture.storage.enqueue = enqueue;
    fixture.clock.advance(1000);
    await until(async () => (await ids()).length === 1, 'the job');
  });

  it('are left to other processes if the queue is not served or schedules are off', async () => {
    const warn = jest.fn();
    await start(another(NIGHTLY, { queue: 'reports' }, { log: { ...silentLog, warn } }));
    expect(warn.mock.calls).toEqual([
      [expect.stringContaining("'report' has the queue 'reports', which no worker of this process serves")],
    ]);
    const idle = await PoolFixture.create({ schedules: false });
    idle.handle('report', { schedules: NIGHTLY });
    idle.pool.start();
    idle.clock.advance(HOUR);
    await turns();
    expect([await ids(), (await idle.storage.list()).jobs]).toEqual([[], []]);
    await idle.close();
  });

  it('require a QueueService', () => {
    const registry = new HandlerRegistry();
    registry.register('report', () => null, { schedules: NIGHTLY });
    const pool = new WorkerPool(fixture.storage, registry);
    expect(() => pool.start()).toThrow(expect.objectContaining({ code: 'invalid_argument', field: 'schedules' }));
  });

  it.each<[string, unknown, string]>([
    ['a list', [NIGHTLY.nightly], 'schedules'],
    ['a string', { nightly: '0 3 * * *' }, 'schedules.nightly'],
    ['a name with a space', { 'a b': NIGHTLY.nightly }, 'schedules.a b'],
    ['a name too long for an id', { ['n'.repeat(100)]: NIGHTLY.nightly }, `schedules.${'n'.repeat(100)}`],
    ['neither cron nor everyMs', { nightly: {} }, 'schedules.nightly'],
    ['both', { nightly: { cron: '0 3 * * *', everyMs: 1000 } }, 'schedules.nightly'],
    ['an unknown field', { nightly: { cron: '0 3 * * *', tz: 'UTC' } }, 'schedules.nightly.tz'],
    ['an invalid pattern', { nightly: { cron: '0 25 * * *' } }, 'schedules.nightly.cron'],
    ['a date', { nightly: { cron: '2031-01-01T03:00:00' } }, 'schedules.nightly.cron'],
    ['a year', { nightly: { cron: '0 0 3 * * * 2031' } }, 'schedules.nightly.cron'],
    ['a day that never comes', { nightly: { cron: '0 3 30 2 *' } }, 'schedules.nightly.cron'],
    ['an unknown time zone', { nightly: { cron: '0 3 * * *', timeZone: 'Mars/Base' } }, 'schedules.nightly.timeZone'],
    ['a time zone for an interval', { nightly: { everyMs: 1000, timeZone: 'UTC' } }, 'schedules.nightly.timeZone'],
    ['less than a second', { nightly: { everyMs: 999 } }, 'schedules.nightly.everyMs'],
    ['a fraction', { nightly: { everyMs: 1000.5 } }, 'schedules.nightly.everyMs'],
    ['a payload that is not JSON', { nightly: { everyMs: 1000, payload: 1n } }, 'schedules.nightly.payload'],
  ])('are rejected at registration, with the field: %s', (_, schedules, field) => {
    expect(() => fixture.handle('report', { schedules: schedules as JobSchedules })).toThrow(
      expect.objectContaining({ code: 'invalid_argument', field }),
    );
    expect(fixture.pool.handles('report')).toBe(false);
  });
});
