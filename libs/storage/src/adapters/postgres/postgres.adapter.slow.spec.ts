import { jest } from '@jest/globals';
import { describeStorageAdapter } from '../../testing/index.js';
import { describePadded } from '../../testing/padded-kit.fixture.js';
import { byTier } from '../../testing/tier.fixture.js';
import { usePostgresKit } from './kit.fixture.js';
import { describePostgres } from './postgres-server.fixture.js';

jest.setTimeout(300_000);

describePostgres('PostgreSQL', () => {
  const kit = usePostgresKit();
  // The random walks are in walks.slow.spec.ts.
  describeStorageAdapter('PostgresStorageAdapter', { ...kit, seeds: 0 });
  if (byTier({ short: false, full: true })) describePadded(kit, 6_000_000);
});
