import { memoryWarning } from '../../../contract/memory-warning.js';
import { add, eventually, useRedis } from '../adapter.fixture.js';
import { describeRedis } from '../redis-server.fixture.js';
import type { RedisStorageAdapter } from '../redis.adapter.js';

describeRedis("Redis's eviction policy", () => {
  const redis = useRedis('file', '--maxmemory', '100mb');
  const setPolicy = (name: string): Promise<unknown> => redis.server.do('config', 'set', 'maxmemory-policy', name);
  const evictionWarnings = (): string[] => redis.space.warnings.filter((line) => line.includes('evict'));

  /** Redis accepts only its own policies, so the proxy reports `volatile-random` as `provider-random`. */
  async function open(): Promise<{ adapter: RedisStorageAdapter; reconnect: () => Promise<void> }> {
    const { adapter, wire } = await redis.space.adapter();
    wire.rewriteReply = (text) => text.replaceAll('volatile-random', 'provider-random');
    await adapter.open();
    const reconnect = async (): Promise<void> => {
      wire.cut();
      wire.heal();
      await eventually(() => expect(redis.space.warnings).toContain('reconnected to Redis'));
    };
    return { adapter, reconnect };
  }

  async function warningWith(policy: string): Promise<string> {
    await setPolicy(policy);
    const { adapter } = await open();
    const counts = await adapter.counts();
    return memoryWarning(adapter.health(), { ...counts, done: 3 });
  }

  it('causes one warning if it is unknown, and the adapter still works', async () => {
    await setPolicy('volatile-random');
    const { adapter, reconnect } = await open();
    expect(evictionWarnings()).toEqual([expect.stringContaining('may evict jobs')]);
    await reconnect();
    await add(adapter);
    expect(evictionWarnings()).toHaveLength(1);
  });

  it.each(['noeviction', 'volatile-lru'])('causes no warning if it is %s, until it changes to an unknown one', async (policy) => {
    await setPolicy(policy);
    const { adapter } = await open();
    expect(evictionWarnings()).toEqual([]);
    await setPolicy('volatile-random');
    await eventually(async () => {
      await adapter.checkHealth();
      expect(evictionWarnings()).toHaveLength(1);
    });
  });

  it.each([
    ['volatile-lru', /evicts keys that expire \(maxmemory-policy volatile-lru\).*timed pauses/],
    ['volatile-random', /may evict jobs \(maxmemory-policy provider-random\)/],
  ])('makes the memory warning describe eviction if it is %s', async (policy, consequence) => {
    const warning = await warningWith(policy);
    expect(warning).toMatch(consequence);
    expect(warning).not.toContain('rejects new jobs');
    expect(warning).toMatch(/noeviction.*raise.*maxmemory.*--state done/);
  });

  it('is not among the figures, which applications export as numbers', async () => {
    await setPolicy('volatile-lru');
    const { adapter } = await open();
    await adapter.counts();
    expect(adapter.health().figures).toEqual({ memoryUsedRatio: expect.any(Number) });
  });

  it('makes the memory warning describe rejected jobs if it is noeviction', async () => {
    const warning = await warningWith('noeviction');
    expect(warning).toContain('rejects new jobs');
    expect(warning).not.toContain('evict');
  });
});
