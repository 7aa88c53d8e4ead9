import type { JobRecord, NewJob, StorageAdapter } from '../../contract/index.js';
import { CLEAN_UP_VALUE } from '../../shared-rules/saved-values.js';
import { add, eventually, LEASE_MS, newJob, take, useRedis } from './adapter.fixture.js';
import { describeRedis } from './redis-server.fixture.js';

const GROUP = { key: 'acme', limit: 1 };
const KEPT = { ...GROUP, keepSlot: true };

async function takeNew(adapter: StorageAdapter, fields: Partial<NewJob>): Promise<JobRecord> {
  await add(adapter, fields);
  return (await take(adapter))[0]!;
}

describeRedis('kept slots and overrides on Redis', () => {
  const redis = useRedis('file', '--maxmemory-policy', 'volatile-lru');
  let adapter: StorageAdapter;

  beforeEach(async () => {
    // A repair at the start could hide a fault.
    await redis.server.do('hset', redis.space.key('fmt'), 'audited', Date.now());
    ({ adapter } = await redis.space.opened());
  });

  describe('the format version', () => {
    it('is not raised by keepSlot: false, or by deleting an override', async () => {
      await add(adapter, { group: { ...GROUP, keepSlot: false } });
      await adapter.overrideGroup('default', 'acme', null);
      expect(await redis.space.formatVersion()).toBe('5');
    });

    it.each<[string, () => Promise<unknown>]>([
      ['a delayed job with keepSlot', () => add(adapter, { group: KEPT, delayMs: LEASE_MS })],
      ['an override', () => adapter.overrideGroup('default', 'acme', { limit: 2 })],
    ])('becomes 8 with %s, and the index repair restores it', async (_, use) => {
      await use();
      expect(await redis.space.formatVersion()).toBe('8');
      await redis.server.do('hset', redis.space.key('fmt'), 'version', '5');
      await redis.space.requestRepair();
      await eventually(async () => expect(await redis.space.formatVersion()).toBe('8'));
    });
  });

  it('keeps the type prefix of a job through a signal, an update and a clean-up', async () => {
    const job = await takeNew(adapter, { group: KEPT });
    await adapter.save(job, CLEAN_UP_VALUE, '');
    await adapter.release(job, { forSignal: { name: 'approval', seen: 0 } });
    await adapter.signal(job.id, 'comment', '');
    await adapter.updateJob(job.id, { priority: 9 });
    await adapter.cancel(job.id);
    expect(await redis.server.do('hget', redis.space.key(`j:${job.id}`), 'new')).toContain(' default ++=fault 9 ');
    const claim = { queue: 'default', limit: 1, owner: 'test', leaseMs: LEASE_MS, types: ['fault'] };
    expect(await adapter.claim(claim)).toMatchObject([{ type: 'fault', cleanUp: 'started' }]);
  });

  it('restores the slot of a waiting job in the index repair', async () => {
    await adapter.release(await takeNew(adapter, { id: 'asleep', group: { ...KEPT, limit: 2 } }), { inMs: LEASE_MS });
    const key = redis.space.key('c:slots:default acme');
    await redis.server.do('del', key);
    await redis.space.requestRepair();
    await eventually(async () => expect(await redis.server.do('smembers', key)).toEqual(['asleep']));
  });

  it('frees the slot of a waiting parent only after cancelling the large jobs that wait for it', async () => {
    const large = { payload: JSON.stringify('x'.repeat(400_000)), group: KEPT };
    const parent = await takeNew(adapter, large);
    await adapter.enqueue([newJob({ parent: parent.id, delayMs: LEASE_MS })], { lease: parent });
    await adapter.release(parent, { forChildren: true });
    const parked = await adapter.enqueue(Array.from({ length: 4 }, () => newJob(large)));
    const cancels = [parent, ...parked].map(({ id }) => adapter.cancel(id));
    await cancels[0];
    expect(await adapter.counts()).toMatchObject({ ready: 0, cancelled: 5 });
    await Promise.all(cancels);
  });

  it('changes an override on a full server, which does not evict it', async () => {
    await adapter.enqueue(Array.from({ length: 5 }, () => newJob({ group: GROUP })));
    await redis.server.do('config', 'set', 'maxmemory', '1');
    try {
      await expect(add(adapter)).rejects.toMatchObject({ code: 'storage_full' });
      await adapter.overrideGroup('default', 'acme', { limit: 3 });
      expect(await take(adapter, 5)).toHaveLength(3);
      expect((await adapter.groups('default')).groups).toMatchObject([{ override: { limit: 3 } }]);
    } finally {
      await redis.server.do('config', 'set', 'maxmemory', '0');
    }
  });

  it('reports that a list is partial if a queue has more overrides than it examines, and exports them all', async () => {
    const keys = Array.from({ length: 1200 }, (_, i) => `tenant ${i}`);
    await Promise.all(keys.map((key) => adapter.overrideGroup('default', key, { rate: null })));
    expect(await adapter.groups('default')).toMatchObject({ isPartial: true });
    expect(await adapter.groups('default', { key: 'tenant 7' })).toMatchObject({
      groups: [{ override: { rate: null } }],
      isPartial: false,
    });
    const exported = new Set<string>();
    for await (const { key } of (await adapter.exportAll()).groupOverrides!) exported.add(key);
    expect(exported).toEqual(new Set(keys));
  });
});
