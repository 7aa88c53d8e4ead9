import { afterAll, afterEach, beforeAll, expect, it } from '@jest/globals';
import type { StorageSettings } from '@orchd/storage';
import { fork } from 'node:child_process';
import { once } from 'node:events';
import { createQueue } from 'orchd';
import { describePostgres, PostgresServer } from '../../libs/storage/src/adapters/postgres/postgres-server.fixture.js';
import { describeWith, eventually, ServiceFixture } from '../harness/index.js';
import { REDIS, RedisFixture } from '../harness/redis.js';

const STEP_MS = 5000;

/** The runs are far in the future, so that none becomes due on a slow machine. */
const DAY = `${new Date().getUTCFullYear() + 2}-01-01`;
const daily = (hour: number, payload: string) => ({ cron: `0 ${hour} * * *`, startAt: `${DAY}T00:00:00Z`, payload });
const OLD = { edited: daily(1, 'old'), kept: daily(2, 'same'), moved: daily(3, 'old') };
const NEW = { edited: daily(1, 'new'), kept: daily(2, 'same'), moved: daily(4, 'new') };
const OLD_RUNS = '1:00 old, 2:00 same, 3:00 old';
const NEW_RUNS = '1:00 new, 2:00 same, 4:00 new';

const fixture = new ServiceFixture('file');
const cleanUps: (() => Promise<unknown>)[] = [];
afterEach(async () => {
  for (const cleanUp of cleanUps.splice(0).reverse()) await cleanUp();
});

async function startWorker(settings: StorageSettings, schedules: typeof OLD) {
  const child = fork('test/harness/scheduling-worker.mjs', [JSON.stringify({ settings, schedules })], {
    execArgv: [],
    stdio: ['ignore', 'ignore', 'pipe', 'ipc'],
  });
  let output = '';
  child.stderr!.on('data', (chunk) => (output += String(chunk)));
  const exited = once(child, 'exit');
  cleanUps.push(() => {
    child.kill('SIGKILL');
    return exited;
  });
  const reply = () => Promise.race([once(child, 'message'), exited.then(() => Promise.reject(new Error(`the worker exited: ${output}`)))]);
  await reply();
  return {
    async advance(): Promise<void> {
      child.send(STEP_MS);
      await reply();
    },
    async stop(): Promise<void> {
      child.disconnect();
      expect(await exited).toEqual([0, null]);
    },
  };
}

async function expectOnlyNewRuns(settings: StorageSettings): Promise<void> {
  const operator = await createQueue(settings);
  cleanUps.push(() => operator.close());
  const jobs = async () => (await operator.list({})).jobs.toSorted((a, b) => a.runAt - b.runAt);
  const runs = async () =>
    (await jobs()).map(({ runAt, payload }) => `${new Date(runAt).getUTCHours()}:00 ${payload as string}`).join(', ');

  const old = await startWorker(settings, OLD);
  await eventually('the old runs are enqueued', async () => (await runs()) === OLD_RUNS);
  const [, kept] = await jobs();

  const current = await startWorker(settings, NEW);
  await eventually('the new worker replaces the runs', async () => (await runs()) === NEW_RUNS);
  await eventually('each version has its run while both are alive', async () => {
    await old.advance();
    return (await runs()).endsWith('3:00 old, 4:00 new');
  });

  await old.stop();
  await eventually('only the new runs remain', async () => {
    await current.advance();
    return (await runs()) === NEW_RUNS;
  });

  const remaining = await jobs();
  expect(remaining[1]).toEqual(kept);
  for (const { id } of remaining) await operator.runNow(id);
  expect(await Promise.all(remaining.map(({ id }) => operator.result(id)))).toEqual(['new', 'same', 'new']);
}

const TITLE = 'keeps only the new runs after a rolling deploy changes a schedule';

it(`${TITLE} on a shared directory`, () => expectOnlyNewRuns({ storage: 'wal', dataDir: fixture.folder(), shareDataDir: true }));

it(`${TITLE} on a remote storage`, async () => {
  const remoteToken = 'worker-0123456789abcdef';
  // A worker needs `read` to find the runs of its schedules, and `operate` to withdraw them.
  const tokens = `worker:work+enqueue+read+operate:${remoteToken}`;
  const { url } = await fixture.start({ flags: ['--role', 'api', '--remote-types', 'payout', '--api-token', tokens] });
  await expectOnlyNewRuns({ storage: 'remote', remoteUrl: url, remoteToken });
});

describeWith([REDIS], 'Redis', () => {
  const redis = new RedisFixture('--appendonly', 'yes');
  it(TITLE, () => expectOnlyNewRuns({ storage: 'redis', redisUrl: redis.server.url }));
});

describePostgres('PostgreSQL', () => {
  let server: PostgresServer;
  beforeAll(async () => {
    server = await PostgresServer.start('fsync=off');
  });
  afterAll(() => server.stop());
  it(TITLE, () => expectOnlyNewRuns({ storage: 'postgres', postgresUrl: server.url() }));
});
