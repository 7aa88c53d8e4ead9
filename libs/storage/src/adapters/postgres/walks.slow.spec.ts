import { WALKS } from '../../testing/chapters/walk.js';
import { describeChapters } from '../../testing/describe-storage-adapter.js';
import { usePostgresKit } from './kit.fixture.js';
import { describePostgres } from './postgres-server.fixture.js';

describePostgres('PostgresStorageAdapter', () => describeChapters(WALKS, usePostgresKit()));
