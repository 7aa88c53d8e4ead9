import { jest } from '@jest/globals';

// @ts-expect-error -- This alias of the oldest version in the peer dependency range has no types.
jest.unstable_mockModule('pg', () => import('pg-8.11'));
const { managedWalk } = await import('../../../testing/chapters/walk.js');
const { describeChapters } = await import('../../../testing/describe-storage-adapter.js');
const { usePostgresKit } = await import('../kit.fixture.js');
const { describePostgres } = await import('../postgres-server.fixture.js');

describePostgres('PostgreSQL through pg 8.11', () => describeChapters([managedWalk], { ...usePostgresKit(), seeds: 1 }));
