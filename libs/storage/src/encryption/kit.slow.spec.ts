import { usePostgresKit } from '../adapters/postgres/kit.fixture.js';
import { describePostgres } from '../adapters/postgres/postgres-server.fixture.js';
import { useRedis } from '../adapters/redis/adapter.fixture.js';
import { redisKit } from '../adapters/redis/kit.fixture.js';
import { describeRedis } from '../adapters/redis/redis-server.fixture.js';
import { WalFixture } from '../adapters/wal/wal.fixture.js';
import { byTier } from '../testing/tier.fixture.js';
import { describeEncrypted } from './kit.fixture.js';

// The wrapper is the same on every storage, so the short tier runs the kit only on memory.
byTier({ short: describe.skip, full: describe })(`with keys${byTier({ short: ' (needs the full tier)', full: '' })}`, () => {
  describe('the WAL', () => describeEncrypted({ create: () => new WalFixture(), sample: new WalFixture().adapter, seeds: 0 }));
  describeRedis('Redis', () =>
    describeEncrypted(
      { ...redisKit(useRedis()), seeds: 0 },
      {
        // Redis keeps only the first part of an earlier error, which holds 32 bytes.
        'can lose the end of a long message, but not its start': ({ message }) =>
          expect(message).toBe(`${'é'.repeat(16)} is the start of error 0`),
      },
    ),
  );
  describePostgres('PostgreSQL', () => describeEncrypted({ ...usePostgresKit(), seeds: 0 }));
});
