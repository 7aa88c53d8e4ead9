import { memoryWarning } from '../../../shared-rules/memory-warning.js';
import { add, eventually, useRedis } from '../adapter.fixture.js';
import { describeRedis } from '../redis-server.fixture.js';
import type { RedisStorageAdapter } from '../redis.adapter.js';

describeRedis("Redis's eviction policy", () => {
  const redis = useRedis('file', '--maxmemory', '100mb');
  const setPolicy = (name: string): Promise<unknown> => redis.server.do('config', 'set', 'maxmemory-policy', name);

  /** Redis accepts only its own policies, so the proxy reports `volatile-random` as `provider-random`. */
  async function open(): Promise<RedisStorageAdapter> {
    const { adapter, wire } = await redis.space.adapter();
    wire.rewriteReply = (text) => text.replaceAll('volatile-random', 'provider-random');
    await adapter.open();
    return adapter;
  }

  async function warningWith(policy: string): Promise<string> {
    await setPolicy(policy);
    const adapter = await open();
    const counts = await adapter.counts();
    return memoryWarning(adapter.health(), { ...counts, done: 3 });
  }

  it("prevents the start if it is a provider's own", async () => {
    await setPolicy('volatile-random');
    await expect(open()).rejects.toThrow(/provider-random.*turn eviction off/);
    expect(await redis.space.keys()).toEqual([]);
  });

  it.each(['noeviction', 'volatile-lru'])("is accepted if it is %s, until it changes to a provider's own", async (policy) => {
    await setPolicy(policy);
    const adapter = await open();
    await add(adapter);
    await setPolicy('volatile-random');
    await eventually(() => expect(add(adapter)).rejects.toThrow('provider-random'));
  });

  it('makes the memory warning describe eviction if it is volatile-lru', async () => {
    const warning = await warningWith('volatile-lru');
    expect(warning).toMatch(/evicts keys that expire \(maxmemory-policy volatile-lru\)/);
    expect(warning).not.toContain('rejects new jobs');
    expect(warning).toMatch(/raise.*maxmemory.*--state done/);
  });

  it('is not among the figures, which applications export as numbers', async () => {
    await setPolicy('volatile-lru');
    const adapter = await open();
    await adapter.counts();
    expect(adapter.health().figures).toEqual({ memoryUsedRatio: expect.any(Number) });
  });

  it('makes the memory warning describe rejected jobs if it is noeviction', async () => {
    const warning = await warningWith('noeviction');
    expect(warning).toContain('rejects new jobs');
    expect(warning).not.toContain('evict');
  });
});
