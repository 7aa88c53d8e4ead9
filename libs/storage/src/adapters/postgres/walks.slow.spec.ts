import { jest } from '@jest/globals';
import { describeWalks } from '../../testing/walks.fixture.js';
import { usePostgresKit } from './kit.fixture.js';
import { describePostgres } from './postgres-server.fixture.js';

// Several walks run at once, and each makes hundreds of calls.
jest.setTimeout(300_000);

describePostgres('PostgresStorageAdapter', () => describeWalks(usePostgresKit()));
