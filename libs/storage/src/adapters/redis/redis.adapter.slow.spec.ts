import { describeStorageAdapter } from '../../testing/index.js';
import { describePadded } from '../../testing/padded-kit.fixture.js';
import { byTier } from '../../testing/tier.fixture.js';
import { add, take, useRedis } from './adapter.fixture.js';
import { redisKit } from './kit.fixture.js';
import { describeRedis } from './redis-server.fixture.js';

describeRedis('Redis', () => {
  const redis = useRedis();

  // The random walks are in walks.slow.spec.ts.
  describeStorageAdapter('RedisStorageAdapter', { ...redisKit(redis), seeds: 0 });
  describePadded(redisKit(redis), 300_000, byTier({ short: /^(claim|groups .*)$/, full: /claim|groups|cancel|promote|redrive/ }));

  it('keeps the message of a requeue as the error of its job', async () => {
    const { adapter } = await redis.space.opened();
    await add(adapter);
    const [lease] = await take(adapter);
    await adapter.requeue(lease!, 'hung', 'silent for 5 ms');
    expect((await adapter.get(lease!.id))!.error).toMatchObject({ code: 'hung', message: 'silent for 5 ms' });
  });
});
