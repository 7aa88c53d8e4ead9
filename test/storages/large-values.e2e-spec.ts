import { afterEach, describe, expect, it, jest } from '@jest/globals';
import { fileURLToPath } from 'node:url';
import type { StorageSettings } from 'orchd/storage';
import { describePostgres, PostgresServer } from '../../libs/storage/src/adapters/postgres/postgres-server.fixture.js';
import { RedisServer } from '../../libs/storage/src/adapters/redis/redis-server.fixture.js';
import { byTier, describeWith, ServiceFixture } from '../harness/index.js';
import { REDIS } from '../harness/redis.js';

jest.setTimeout(300_000);

type Row = readonly [path: string, kind: string];

const PROGRAM = fileURLToPath(new URL('large-values.mjs', import.meta.url));
const KINDS = ['string', 'objects', 'bytes'];
/** The paths of large-values.mjs that use a few jobs, each with the kind of value that the short tier sends. */
const FEW_JOBS: readonly Row[] = [
  ['an inline handler', 'bytes'],
  ['a batch handler', 'objects'],
  ['a thread', 'objects'],
  ['a process', 'string'],
  ['listeners and watches', 'string'],
  ['steps and their timeline', 'objects'],
  ['HTTP and the CLI', 'string'],
];
/** Redis gives up on a read after a second, which is too short for 32 such jobs. */
const POSTGRES_ONLY: readonly Row[] = [
  ['concurrent calls that change nothing', 'string'],
  ['a remote worker, and its expired leases', 'string'],
  ["a parent's children", 'string'],
];
/** The jobs of these paths do not fit into the heap together. */
const MANY_JOBS: readonly Row[] = [
  ['a backlog with results', 'string'],
  ['results of removed jobs', 'string'],
  ['lists and searches', 'string'],
  ['the dashboard', 'string'],
  ['the dashboard with failing types', 'string'],
  ['bulk actions', 'string'],
  ['migrate', 'string'],
];

const programs = new ServiceFixture();

function itSurvives(rows: readonly Row[], settings: () => Promise<StorageSettings>, target?: () => Promise<string>): void {
  it.each(rows)('%s: %s', async (path, kind) => {
    const program = programs.launchBare({
      command: [process.execPath, '--max-old-space-size=256', PROGRAM],
      flags: [path, kind, JSON.stringify(await settings())],
      env: { TARGET_URL: path === 'migrate' ? await target?.() : undefined },
    });
    const { code } = await program.exited;
    expect(code === 0 ? 'finished' : `exit code ${code}: ${program.stderr}`).toBe('finished');
  });
}

describe('values of 4 MB under a heap of 256 MB', () => {
  // Each row has its own servers, so that their memory is released.
  const servers: { stop(): Promise<void> }[] = [];
  afterEach(() => Promise.all(servers.splice(0).map((server) => server.stop())));

  async function redisUrl(): Promise<string> {
    const server = await RedisServer.start();
    servers.push(server);
    return server.url;
  }

  async function postgresUrl(): Promise<string> {
    const server = await PostgresServer.start('fsync=off');
    servers.push(server);
    return server.url();
  }

  describe('on the WAL', () => {
    const rows: Row[] = [['a full storage', 'string'], ...byTier({ short: [], full: FEW_JOBS })];
    itSurvives(rows, async () => ({ storage: 'wal', dataDir: programs.folder() }));
  });

  describeWith([REDIS], 'on Redis', () => {
    const everyKind = FEW_JOBS.flatMap(([path]) => KINDS.map((kind): Row => [path, kind]));
    const rows = [...byTier({ short: FEW_JOBS, full: everyKind }), ...MANY_JOBS];
    itSurvives(rows, async () => ({ storage: 'redis', redisUrl: await redisUrl() }), redisUrl);
  });

  describePostgres('on PostgreSQL', () => {
    const short: Row[] = [FEW_JOBS[0]!, ['bulk actions', 'string']];
    const rows = byTier({ short, full: [...MANY_JOBS.filter(([path]) => path !== 'migrate'), ...POSTGRES_ONLY] });
    itSurvives(rows, async () => ({ storage: 'postgres', postgresUrl: await postgresUrl() }));
  });
});
