import type { StorageAdapter } from '../../../contract/index.js';
import { add, eventually, LEASE_MS, take, useRedis } from '../adapter.fixture.js';
import { describeRedis } from '../redis-server.fixture.js';

const HOUR_MS = 3_600_000;
const HOURLY = { jobs: 1, perMs: HOUR_MS };
const RATED_CLAIM = { queue: 'rated', limit: 1, owner: 'test', leaseMs: LEASE_MS, rate: HOURLY };

function prune(adapter: StorageAdapter): Promise<number> {
  return adapter.prune({ keepFinishedMs: 0, keepFinished: 0, keepDeadMs: 0 });
}

describeRedis('the expiry of pauses and quotas on Redis', () => {
  const redis = useRedis('file', '--maxmemory-policy', 'volatile-lru');
  const makeDue = (name: string): Promise<unknown> => redis.server.do('zadd', redis.space.key('expiries'), 1, name);

  async function evictEverything(): Promise<void> {
    await redis.server.do('set', 'cached', 'page', 'EX', 3600);
    await redis.server.do('config', 'set', 'maxmemory', '1');
    await eventually(async () => expect(await redis.server.do('info', 'keyspace')).toContain('expires=0'));
    await redis.server.do('config', 'set', 'maxmemory', '0');
  }

  it('lets them survive eviction', async () => {
    const { adapter } = await redis.space.opened();
    await add(adapter, { group: { key: 'limited', limit: 1 } });
    await adapter.release((await take(adapter))[0]!, { inMs: HOUR_MS, holdGroup: true });
    await add(adapter, { group: { key: 'quota', limit: 1, rate: HOURLY } });
    await adapter.ack((await take(adapter))[0]!);
    await adapter.pauseGroup('default', 'paused', { forMs: HOUR_MS });
    await adapter.pauseGroup('default', 'idle');
    await Promise.all([add(adapter, { queue: 'rated' }), add(adapter, { queue: 'rated' })]);
    await adapter.claim(RATED_CLAIM);

    await evictEverything();
    for (const key of ['limited', 'quota', 'paused']) await add(adapter, { group: { key, limit: 1 } });
    expect(await take(adapter)).toEqual([]);
    expect(await adapter.claim(RATED_CLAIM)).toEqual([]);
    expect((await adapter.groups('default')).groups.map(({ key }) => key)).toEqual(['limited', 'paused', 'quota', 'idle']);
  });

  it('is removed by the index repair from the keys that version 1.1.0 wrote', async () => {
    const { adapter } = await redis.space.opened();
    await adapter.pauseGroup('default', 'acme', { forMs: HOUR_MS });
    const keys = ['c:hold:default acme', 'c:paused:default'].map((name) => redis.space.key(name));
    for (const key of keys) await redis.server.do('pexpire', key, HOUR_MS);
    await redis.server.do('set', redis.space.key('c:hold:default expired'), '1.0000 0 paused');
    await redis.space.requestRepair();
    for (const key of keys) await eventually(async () => expect(await redis.server.do('pttl', key)).toBe(-1));
    await eventually(async () => expect(await redis.space.keys('c:hold:*')).toEqual(['c:hold:default acme']));
  });

  it('does not delete what version 1.1.0 has prolonged without updating the index', async () => {
    const { adapter } = await redis.space.opened();
    await adapter.pauseGroup('default', 'acme');
    await add(adapter, { queue: 'rated' });
    await adapter.claim(RATED_CLAIM);
    const names = ['begun:rated', 'c:hold:default acme', 'c:paused:default'];
    await Promise.all(names.slice(0, 2).map(makeDue));
    await prune(adapter);
    expect(await redis.space.keys()).toEqual(expect.arrayContaining(names));
    expect(await redis.space.keys('expiries')).toEqual([]);
  });

  it('deletes the starts of an idle queue', async () => {
    const { adapter } = await redis.space.opened();
    await redis.server.do('zadd', redis.space.key('begun:rated'), Date.now() - 2 * HOUR_MS, 'start');
    await makeDue('begun:rated');
    await prune(adapter);
    expect(await redis.space.keys('begun:*')).toEqual([]);
  });

  it('deletes expired times when others are written, even if nothing prunes', async () => {
    const { adapter } = await redis.space.opened();
    await adapter.pauseGroup('default', 'brief', { forMs: 1 });
    await eventually(async () => {
      await adapter.pauseGroup('other', 'acme', { forMs: HOUR_MS });
      expect(await redis.space.keys('c:*')).toEqual(['c:hold:other acme', 'c:paused:other']);
    });
  });
});
