import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { describePostgres, PostgresServer } from '../adapters/postgres/postgres-server.fixture.js';
import { describeRedis, RedisServer } from '../adapters/redis/redis-server.fixture.js';
import type { StorageAdapter } from '../contract/index.js';
import type { PlaceSettings, StorageSettings } from '../settings/storage.settings.js';
import { createStorage } from '../storage.factory.js';

export const KINDS = ['wal', 'redis', 'postgres'] as const;

/** Provides empty locations of all three storages, and closes the adapters after each test. */
class Places {
  redis!: RedisServer;
  postgres!: PostgresServer;
  #root = '';
  #count = 0;
  readonly #adapters: StorageAdapter[] = [];

  constructor() {
    beforeAll(async () => {
      this.#root = mkdtempSync(join(tmpdir(), 'orchd-moving-'));
      [this.redis, this.postgres] = await Promise.all([RedisServer.start(), PostgresServer.start('fsync=off')]);
    });
    afterEach(() => Promise.all(this.#adapters.splice(0).map((storage) => storage.close())));
    afterAll(async () => {
      await Promise.all([this.redis.stop(), this.postgres.stop()]);
      rmSync(this.#root, { recursive: true });
    });
  }

  empty(storage: (typeof KINDS)[number]): PlaceSettings {
    const name = `place_${++this.#count}`;
    if (storage === 'redis') return { storage, redisUrl: this.redis.url, redisPrefix: name };
    if (storage === 'postgres') return { storage, postgresUrl: this.postgres.url(), postgresSchema: name };
    return { storage, dataDir: join(this.#root, name), walSegmentBytes: 65_536 };
  }

  async open(settings: StorageSettings): Promise<StorageAdapter> {
    const storage = await createStorage(settings);
    this.#adapters.push(storage);
    await storage.open();
    return storage;
  }

  async use<T>(settings: StorageSettings, work: (storage: StorageAdapter) => Promise<T>): Promise<T> {
    const storage = await this.open(settings);
    return work(storage).finally(() => storage.close());
  }
}

export function describePlaces(title: string, body: (places: Places) => void): void {
  describeRedis(title, () => describePostgres('on all storages', () => body(new Places())));
}
