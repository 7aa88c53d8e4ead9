import { afterAll, beforeAll } from '@jest/globals';
import { RedisServer } from '../../libs/storage/src/adapters/redis/redis-server.fixture.js';
import { command, type Need } from './describe-with.js';

export const REDIS: Need = command('redis-server');

/**
 * The storage that a test gets unless it specifies one. It is Redis in Jest's `e2e-redis` project, and for any file with
 * `ORCHD_TEST_STORAGE=redis npm run test:e2e -- FILE`.
 */
export const SUITE_STORAGE = 'suiteStorage' in globalThis || process.env.ORCHD_TEST_STORAGE === 'redis' ? 'redis' : 'wal';

const LONGEST_PREFIX = 64;

/** Runs a Redis server for all tests of one file. */
export class RedisFixture {
  #server: RedisServer | null = null;

  constructor(...args: string[]) {
    beforeAll(async () => {
      this.#server = REDIS.met ? await RedisServer.start(...args) : null;
    });
    afterAll(() => this.#server?.stop());
  }

  /** Returns the flags for a Redis namespace that replaces this data directory. */
  flagsFor(dataDir: string): string[] {
    return ['--redis-url', this.server.url, '--redis-prefix', dataDir.replace(/[^A-Za-z0-9_.-]/g, '-').slice(-LONGEST_PREFIX)];
  }

  get server(): RedisServer {
    return this.#server!;
  }
}
