import { LIMITS, type StorageAdapter } from '../../contract/index.js';
import { ManualClock } from '../../testing/index.js';
import { add, all, eventually, FAILED, LEASE_MS, newJob, take, useRedis } from './adapter.fixture.js';
import { describeRedis } from './redis-server.fixture.js';

const SCHEDULE = { name: 'nightly', expected: null, next: { text: '{}', dueAt: 1 } };

describeRedis('managing jobs on Redis', () => {
  const redis = useRedis();
  let adapter: StorageAdapter;

  beforeEach(async () => {
    ({ adapter } = await redis.space.opened());
  });

  it('deletes durable records that have expired, even if nothing else is written', async () => {
    const clock = new ManualClock();
    const { adapter: writer } = await redis.space.opened({ clock });
    const record = { kind: 'outcome', text: 'secret', ttlMs: 1000, durable: true };
    await Promise.all(Array.from({ length: 500 }, (_, i) => writer.changeRecord({ ...record, name: String(i) })));
    await eventually(async () => expect(await adapter.listRecords('outcome')).toEqual([]));
    clock.advance(60_000);
    await eventually(async () => expect(await redis.space.keys('record*')).toEqual([]));
  });

  it("frees a group's slot only after all concurrent cancellations, although Redis does not sync", async () => {
    const group = { key: 'acme', limit: 1 };
    const jobs = Array.from({ length: 20 }, (_, i) => newJob({ group, payload: JSON.stringify('x'.repeat(i < 10 ? 10 : 300_000)) }));
    const ids = (await adapter.enqueue(jobs)).map(({ id }) => id);
    // A call is repeated, and loses its position, if Redis does not have its script yet.
    await adapter.deleteJob('missing');
    const cancels = ids.map((id) => adapter.cancel(id));
    await cancels[0];
    expect(await adapter.counts()).toMatchObject({ ready: 0, cancelled: 20 });
    await Promise.all(cancels);
  });

  it('keeps format 4 until a feature of format 5 is used', async () => {
    const [first, second] = [await add(adapter), await add(adapter), await add(adapter)];
    await adapter.cancel(first);
    await adapter.redrive(first);
    await adapter.updateJob(first, { payload: '1', priority: 1, runAt: Date.now() + LEASE_MS });
    await adapter.deleteJob(second);
    await adapter.ack((await take(adapter))[0]!, null, { remove: true });
    await adapter.changeRecord({ kind: 'setting', name: 'a', text: 'b', durable: true });
    await adapter.broadcast('news', 'hello');
    await adapter.changeSchedule(SCHEDULE);
    await adapter.prune({ keepFinished: 0, keepFinishedMs: 0, keepDeadMs: 0, keepDead: 1 });
    expect(await redis.space.formatVersion()).toBe('4');
  });

  it.each<[string, () => Promise<unknown>]>([
    ['removeOnDone', () => add(adapter, { removeOnDone: true })],
    ['removeOnDead', () => add(adapter, { removeOnDead: true })],
    ['a timed pause', () => adapter.pause('default', { forMs: 1000 })],
    ['an extended schedule', () => adapter.changeSchedule({ ...SCHEDULE, isExtended: true })],
    ['a schedule with a new kind of name', () => adapter.changeSchedule({ ...SCHEDULE, name: 'tenant:1' })],
    [
      'an emptied job',
      async () => {
        await add(adapter, { dedupeKey: 'key' });
        await adapter.nack((await take(adapter))[0]!, FAILED, { dead: true }, { remove: true });
      },
    ],
  ])('raises the format for %s', async (_, use) => {
    await use();
    expect(await redis.space.formatVersion()).toBe('5');
  });

  it('leaves no key of a removed or deleted job', async () => {
    const long = 'x'.repeat(500);
    await add(adapter, { payload: long, meta: { long }, removeOnDone: true, unique: { key: 'key' } });
    const [lease] = await take(adapter);
    await adapter.save(lease!, 'step', long);
    await adapter.extend([{ lease: lease!, log: ['line'] }], LEASE_MS);
    await adapter.ack(lease!, long);
    await adapter.deleteJob(await add(adapter, { payload: long, dedupeKey: 'key', group: { key: 'acme', limit: 1 } }));
    expect(await redis.space.keys()).toEqual(['ctl', 'fmt', 'ids', 'lanes', 's:default:5']);
  });

  it('sends concurrent actions in few calls, in order, even if they concern the same jobs', async () => {
    const ids = (await adapter.enqueue(Array.from({ length: 500 }, () => newJob()))).map(({ id }) => id);
    await redis.server.do('config', 'resetstat');
    await Promise.all(ids.flatMap((id) => [adapter.cancel(id), adapter.forget(id)]));
    expect(Number(/evalsha:calls=(\d+)/.exec((await redis.server.do('info', 'commandstats')) as string)![1])).toBeLessThan(50);
    expect(await all(adapter)).toEqual([]);
    expect(await adapter.counts()).toMatchObject({ ready: 0, cancelled: 0 });
  });

  it('completes a batch of actions whose jobs do not fit into one reply', async () => {
    const payload = JSON.stringify('x'.repeat(200_000));
    const jobs = await adapter.enqueue(Array.from({ length: 7 }, () => newJob({ payload })));
    const cancelled = await Promise.all(jobs.map(({ id }) => adapter.cancel(id)));
    expect(cancelled.map(({ id, state }) => [id, state])).toEqual(jobs.map(({ id }) => [id, 'cancelled']));
  });

  it('keeps a long owner without enlarging the hash, and not beyond its delivery', async () => {
    const id = await add(adapter);
    for (const owner of [`${'é'.repeat(20)}${'-'.repeat(50)}$&`, 'short']) {
      const [lease] = await adapter.claim({ queue: 'default', limit: 1, leaseMs: LEASE_MS, owner });
      expect([lease!.owner, (await adapter.get(id))!.owner]).toEqual([owner, owner]);
      await adapter.release(lease!);
    }
    expect(await redis.server.do('object', 'encoding', redis.space.key(`j:${id}`))).toBe('listpack');
  });

  it('indexes the names of more than 10,000 schedules, and pages through the due ones', async () => {
    const names = Array.from({ length: LIMITS.schedules }, (_, i) => `s${String(i).padStart(5, '0')}`);
    await redis.server.do('hset', redis.space.key('schedules'), ...names.flatMap((name) => [name, '{}']));
    await redis.server.do('zadd', redis.space.key('schedules-due'), ...names.flatMap((name, i) => [i % 4, name]));
    await adapter.changeSchedule(SCHEDULE);
    await adapter.changeSchedule({ name: names[4]!, expected: '{}', next: null });
    expect(await redis.space.formatVersion()).toBe('5');
    expect(await redis.server.do('zcard', redis.space.key('schedule-names'))).toBe(LIMITS.schedules);
    const page = await adapter.schedules({ dueBy: 0, after: names[0]!, limit: 1000 });
    expect(page.map(({ name }) => name)).toEqual(names.filter((_, i) => i % 4 === 0).slice(2, 1002));
    expect(await adapter.schedules()).toHaveLength(LIMITS.schedules);
  });
});
