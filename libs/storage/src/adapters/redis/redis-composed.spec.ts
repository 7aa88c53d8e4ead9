import type { JobRecord, MovedJob, NewJob, StorageAdapter } from '../../contract/index.js';
import { add, drain, eventually, FAILED, LEASE_MS, newJob, take, useRedis } from './adapter.fixture.js';
import { describeRedis } from './redis-server.fixture.js';

const HOUR_MS = 3_600_000;
const GROUP = { key: 'acme', limit: 1 };
const CLAIM = { queue: 'default', limit: 10, owner: 'test', leaseMs: LEASE_MS };

async function takeNew(adapter: StorageAdapter, fields: Partial<NewJob> = {}): Promise<JobRecord> {
  await add(adapter, fields);
  return (await take(adapter))[0]!;
}

describeRedis('groups, unique keys, children and steps on Redis', () => {
  const redis = useRedis();

  /** Returns how many commands Redis runs during the action, including those inside scripts. */
  async function commandsDuring(action: () => Promise<unknown>): Promise<number> {
    await redis.server.do('config', 'resetstat');
    await action();
    return Number(/total_commands_processed:(\d+)/.exec((await redis.server.do('info', 'stats')) as string)![1]);
  }

  describe('the format version', () => {
    it('stays 4, with no key or field of format 5, while nothing new is stored', async () => {
      const { adapter } = await redis.space.opened();
      const job = await takeNew(adapter, { id: 'job', meta: { tenant: 'acme' }, dedupeKey: 'key' });
      await adapter.claim({ ...CLAIM, maxActive: 1 });
      await adapter.getByKey('type', 'key');
      await adapter.saved('job', { of: 'steps' });
      await expect(adapter.save({ id: 'job', epoch: 1 }, 'step', '')).rejects.toMatchObject({ code: 'lease_lost' });
      await expect(add(adapter, { id: 'job', group: GROUP })).rejects.toMatchObject({ code: 'conflict' });
      await adapter.nack(job, FAILED, { retryInMs: HOUR_MS });
      await adapter.promote('job');
      await drain(adapter);

      expect(await redis.space.formatVersion()).toBe('4');
      expect(await redis.space.keys()).toEqual(['counts', 'ctl', 'd:key', 'done', 'fmt', 'i:', 'ids', 'j:job', 'lanes', 's:default:5']);
      const fields = await Promise.all(['fmt', 'j:job'].map((key) => redis.server.do('hkeys', redis.space.key(key))));
      expect(fields.flat().join(' ')).not.toMatch(/probed5|turn|waits|slot/);
    });

    it.each<[string, (adapter: StorageAdapter) => Promise<unknown>]>([
      ['a group', (adapter) => add(adapter, { group: GROUP })],
      ['a delayed job in a group', (adapter) => add(adapter, { group: GROUP, delayMs: HOUR_MS })],
      ['a unique key', (adapter) => add(adapter, { unique: { key: 'key' } })],
      ['a child', (adapter) => adapter.enqueue([newJob({ id: 'parent' }), newJob({ parent: 'parent' })])],
      ['a wait for children', async (adapter) => adapter.release(await takeNew(adapter), { forChildren: true, inMs: HOUR_MS })],
      ['a step', async (adapter) => adapter.save(await takeNew(adapter), 'step', '')],
    ])('becomes 5 with %s, and the namespace opens again', async (_, use) => {
      await use((await redis.space.opened()).adapter);
      expect(await redis.space.formatVersion()).toBe('5');
      expect((await redis.space.opened()).adapter.health().writable).toBe(true);
    });
  });

  it.each(['parent first', 'children first'])('leaves no key behind when all jobs are deleted, %s', async (order) => {
    const { adapter } = await redis.space.opened();
    const long = 'é'.repeat(255);
    const group = { key: long, limit: 1 };
    const parent = await takeNew(adapter, { id: 'parent' });
    await adapter.save(parent, 'step', 'value');
    const children = ['dead', 'cancelled', 'done'];
    await adapter.enqueue(
      children.map((id) => newJob({ id, parent: 'parent', group })),
      { lease: parent },
    );
    await add(adapter, { group, unique: { key: long }, payload: long });
    await add(adapter, { unique: { key: long, replace: { maxDelayMs: 0 } } });
    await adapter.release(parent, { forChildren: true, inMs: HOUR_MS });
    await adapter.nack((await take(adapter))[0]!, FAILED, { dead: true });
    if (order === 'parent first') {
      await adapter.cancel('parent');
      await adapter.forget('parent');
    }
    await adapter.redrive('dead');
    await adapter.cancel('cancelled');
    await drain(adapter);
    for (const id of children) await adapter.forget(id);
    await eventually(async () => {
      await adapter.prune({ keepFinishedMs: 1, keepFinished: 0, keepDeadMs: 1 });
      expect((await adapter.counts()).done).toBe(0);
    });
    expect(await redis.space.keys()).toEqual(['ctl', 'fmt', 'ids', 'lanes', 's:default:5']);
  });

  it('does no more work for a job when many jobs are parked in many groups', async () => {
    const { adapter } = await redis.space.opened();
    const park = (count: number, key: (i: number) => string): Promise<unknown> =>
      adapter.enqueue(Array.from({ length: count }, (_, i) => newJob({ group: { key: key(i), limit: 1 } })));
    const runOne = async (): Promise<void> => adapter.ack((await take(adapter))[0]!);
    await park(3, () => 'acme');
    await runOne();
    const few = await commandsDuring(runOne);
    await park(2000, (i) => (i % 2 === 0 ? 'acme' : `tenant-${i % 500}`));
    // The write probe and the repair add commands now and then, so one undisturbed run is enough.
    await eventually(async () => expect(await commandsDuring(runOne)).toBeLessThanOrEqual(few + 5));
  });

  it('still counts a running job toward maxActive after a full reply has passed over its entry', async () => {
    const { adapter } = await redis.space.opened();
    await add(adapter, { type: 'video', payload: 'x'.repeat(600_000) });
    await add(adapter, { type: 'mail' });
    await add(adapter, { type: 'video' });
    expect(await adapter.claim({ ...CLAIM, types: ['mail'] })).toHaveLength(1);
    expect(await adapter.claim(CLAIM)).toHaveLength(1);
    expect(await adapter.claim({ ...CLAIM, maxActive: 2 })).toEqual([]);
  });

  it('imports more saved values than one script takes, and keeps none of a job that is not imported', async () => {
    const { adapter } = await redis.space.opened();
    const record = (await adapter.get(await add(adapter, { dedupeKey: 'taken' })))!;
    const saved = Array.from({ length: 1200 }, (_, i) => ({ name: `child-${i}`, state: 'done' as const, text: String(i) }));
    const moved: MovedJob = { ...record, fingerprint: null, delayMs: null, finishedForMs: null, saved };
    expect(await adapter.importJobs([{ ...moved, id: 'rival' }], 0)).toEqual(['taken']);
    expect(await redis.space.keys('c:*')).toEqual([]);

    expect(await adapter.importJobs([{ ...moved, id: 'parent', dedupeKey: null }], 0)).toEqual(['imported']);
    expect((await adapter.get('parent'))!.children).toMatchObject({ done: 1200 });
    const keys = await redis.space.keys('c:*');
    expect(await Promise.all(keys.map((key) => redis.server.do('pttl', redis.space.key(key))))).toEqual([-1, -1, -1]);
  });

  describe('the index repair', () => {
    const del = (keys: readonly string[]): Promise<unknown> => redis.server.do('del', ...keys.map((key) => redis.space.key(key)));

    it('rebuilds wait queues, slots, unique keys and open children from the job hashes', async () => {
      const first = (await redis.space.opened()).adapter;
      await first.nack(await takeNew(first, { id: 'retrying', group: GROUP }), FAILED, { retryInMs: HOUR_MS });
      const children = ['z', 'a', 'urgent'].map((id) => newJob({ id, parent: 'parent', group: GROUP, priority: id === 'urgent' ? 9 : 5 }));
      await first.enqueue([newJob({ id: 'parent', forChildren: true }), ...children]);
      const holder = await add(first, { unique: { key: 'key' }, delayMs: HOUR_MS });
      await first.close();
      const keys = await redis.space.keys();
      await del([...(await redis.space.keys('c:*')), 'parked', 'delayed', 'fmt']);

      const { adapter } = await redis.space.opened();
      await eventually(async () => expect((await adapter.counts()).delayed).toBe(6));
      expect(await redis.space.keys()).toEqual(keys);
      expect(await redis.space.formatVersion()).toBe('5');
      expect(await adapter.getByKey('fault', 'key')).toMatchObject({ id: holder });
      await add(adapter, { id: 'later', group: GROUP });
      expect(await adapter.queues()).toMatchObject([{ ready: 0, waitingForSlot: 4 }]);
      await adapter.promote('retrying');
      expect(await drain(adapter)).toEqual(['retrying', 'urgent', 'z', 'a', 'parent', 'later']);
    });

    it("does not give an emptied parent its children's outcomes back", async () => {
      const first = (await redis.space.opened()).adapter;
      await first.enqueue([
        newJob({ id: 'parent', forChildren: true, dedupeKey: 'once', removeOnDone: true }),
        newJob({ parent: 'parent' }),
      ]);
      await drain(first);
      await first.close();
      // The repair deletes this key after it has scanned all jobs.
      await redis.server.do('set', redis.space.key('c:unique:lost'), 'missing');
      await redis.space.requestRepair();

      const { adapter } = await redis.space.opened();
      await eventually(async () => expect(await redis.space.keys('c:unique:*')).toEqual([]));
      expect(await adapter.get('parent')).toMatchObject({ emptied: true });
      expect((await adapter.saved('parent', { of: 'outcomes' })).values).toEqual([]);
    });

    it('unblocks the group and the parent of deleted hashes, and deletes what those jobs have left', async () => {
      const first = (await redis.space.opened()).adapter;
      const holder = await takeNew(first, { group: GROUP, unique: { key: 'key' } });
      await first.save(holder, 'step', 'value');
      const lost = Array.from({ length: 300 }, (_, i) => newJob({ id: `lost-${i}`, parent: 'parent', group: GROUP }));
      await first.enqueue([newJob({ id: 'parent', forChildren: true }), ...lost, newJob({ id: 'next', group: GROUP })]);
      await first.close();
      await del([holder, ...lost].map(({ id }) => `j:${id}`));
      await redis.space.requestRepair();

      const { adapter } = await redis.space.opened();
      await eventually(async () => expect(await redis.space.keys('c:*')).toEqual(['c:ranks:default 5:fault', 'c:slots:default acme']));
      expect((await drain(adapter)).sort()).toEqual(['next', 'parent']);
      expect(await redis.space.keys('parked')).toEqual([]);
    });
  });
});
