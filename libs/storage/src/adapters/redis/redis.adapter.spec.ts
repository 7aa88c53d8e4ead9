import { describeStorageAdapter, type StorageFixture } from '../../testing/index.js';
import { add, Namespace, take, useRedis } from './adapter.fixture.js';
import { describeRedis } from './redis-server.fixture.js';
import { RedisStorageAdapter } from './redis.adapter.js';

describeRedis('Redis', () => {
  const redis = useRedis();

  /** Each case gets its own namespace. */
  async function create(): Promise<StorageFixture> {
    const space = new Namespace(redis.server);
    let last = await space.adapter();
    const second = async (): Promise<StorageFixture['adapter']> => (last = await space.opened()).adapter;
    return {
      adapter: last.adapter,
      timeScale: 2, // The cases share one event loop.
      advance: (ms) => new Promise((resolve) => setTimeout(resolve, ms)),
      async reopen() {
        await last.adapter.close();
        return second();
      },
      crash() {
        last.wire.cut();
        return second();
      },
      second,
      dispose: () => space.dispose(),
    };
  }

  describeStorageAdapter('RedisStorageAdapter', { create, sample: new RedisStorageAdapter(), concurrent: true });

  it('keeps the message of a requeue as the error of its job', async () => {
    const { adapter } = await redis.space.opened();
    await add(adapter);
    const [lease] = await take(adapter);
    await adapter.requeue(lease!, 'hung', 'silent for 5 ms');
    expect((await adapter.get(lease!.id))!.error).toMatchObject({ code: 'hung', message: 'silent for 5 ms' });
  });
});
