import type { StorageFixture, StorageFixtureFactory } from '../../testing/index.js';
import { Namespace, type TestRedis } from './adapter.fixture.js';
import { RedisStorageAdapter } from './redis.adapter.js';

export function redisKit(redis: TestRedis): StorageFixtureFactory {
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

  return { create, sample: new RedisStorageAdapter(), concurrent: true };
}
