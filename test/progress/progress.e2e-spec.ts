import { afterAll, beforeAll, it } from '@jest/globals';
import type { StorageSettings } from 'orchd/storage';
import { describePostgres, PostgresServer } from '../../libs/storage/src/adapters/postgres/postgres-server.fixture.js';
import { atATime } from '../harness/at-a-time.js';
import { byTier, describeWith, repeatsOfTier } from '../harness/index.js';
import { REDIS, RedisFixture } from '../harness/redis.js';
import { times, type Fleet } from './fleet.js';
import { generate } from './generate.js';
import { run } from './run.js';
import { shrink } from './shrink.js';

const { ORCHD_PROGRESS_PROGRAMS, ORCHD_TEST_FIRST_SEED = 1, ORCHD_TEST_FLEET } = process.env;
const TIMEOUT_MS = Math.max(600_000, 10_000 * Number(ORCHD_PROGRESS_PROGRAMS ?? 0));

function fleets(count: number): [name: string, fleet: Fleet][] {
  if (ORCHD_TEST_FLEET) return [['the given fleet', JSON.parse(ORCHD_TEST_FLEET) as Fleet]];
  const seeds = times(Number(ORCHD_PROGRESS_PROGRAMS ?? count), (i) => Number(ORCHD_TEST_FIRST_SEED) + i);
  return seeds.map((seed) => [`seed ${seed}`, generate(seed)]);
}

/** Resolves with a line for each fleet that fails. In memory, the first failure of each check is shrunk. */
async function failures(count: number, server?: StorageSettings): Promise<string[]> {
  const lines: string[] = [];
  const failedChecks = new Set<string>();
  // On a server, a fleet spends most of its time waiting.
  await atATime(server ? 3 : 1, fleets(count), async ([name, fleet]) => {
    const violation = await run(fleet, server).catch((cause: unknown) => {
      throw new Error(`${name} cannot be run`, { cause });
    });
    if (!violation) return;
    lines.push(`${name}, ${violation.check}: ${violation.problem}`);
    if (failedChecks.has(violation.check)) return;
    failedChecks.add(violation.check);
    const smallest = server ? { fleet } : await shrink({ fleet, violation }, run);
    lines.push(`ORCHD_TEST_FLEET='${JSON.stringify(smallest.fleet)}'`);
  });
  return lines;
}

function itMakesProgress(title: string, count: number, server?: () => StorageSettings): void {
  async function test(): Promise<void> {
    const lines = await failures(count, server?.());
    // A matcher would escape the quotes of the fleets, which could then not be pasted into a shell.
    if (lines.length > 0) throw new Error(lines.join('\n'));
  }
  it(title, test, TIMEOUT_MS);
}

const SERVER_FLEETS = byTier({ short: 3, full: 24 });

itMakesProgress('makes progress with generated fleets in memory', byTier({ short: 160, full: 500 }));

const storages = repeatsOfTier(['redis', 'postgres']);

if (storages.includes('redis'))
  describeWith([REDIS], 'on Redis', () => {
    const redis = new RedisFixture();
    itMakesProgress('makes progress with generated fleets', SERVER_FLEETS, () => ({ storage: 'redis', redisUrl: redis.server.url }));
  });

if (storages.includes('postgres'))
  describePostgres('on PostgreSQL', () => {
    let server: PostgresServer;
    beforeAll(async () => {
      server = await PostgresServer.start('fsync=off');
    });
    afterAll(() => server.stop());
    itMakesProgress('makes progress with generated fleets', SERVER_FLEETS, () => ({ storage: 'postgres', postgresUrl: server.url() }));
  });
