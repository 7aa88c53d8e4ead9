import { afterAll, beforeAll, expect, it } from '@jest/globals';
import { execFileSync } from 'node:child_process';
import { randomBytes } from 'node:crypto';
import { join } from 'node:path';
import { pathToFileURL } from 'node:url';
import { createQueue, type CreateQueueOptions, type Job, type Queue, type WorkflowContext } from 'orchd';
import pg from 'pg';
import { describeValue } from '../../libs/queue/src/job/typed-values.fixture.js';
import { describePostgres, PostgresServer } from '../../libs/storage/src/adapters/postgres/postgres-server.fixture.js';
import { describeQueues } from '../harness/every-storage.js';
import { describeWith, eventually, ServiceFixture } from '../harness/index.js';
import { REDIS, RedisFixture } from '../harness/redis.js';
import { commitSeed } from '../harness/seeded-random.js';
import { handle, options, valuesOf } from './typed-workflow.js';

const SEED = commitSeed();
const ESBUILD = join(import.meta.dirname, '../../node_modules/.bin/esbuild');

const ignore = (): void => undefined;
const log = { debug: ignore, warn: ignore, error: ignore };
const orchd = new ServiceFixture();

function open(settings: CreateQueueOptions): Promise<Queue> {
  return createQueue({ log, maxAttempts: 1, handlers: { order: { handle, ...options } }, ...settings });
}

/** Resolves with the id of a job that has saved its values. */
async function save(queue: Queue, seed: number): Promise<string> {
  const { id } = await queue.enqueue({ type: 'order', payload: seed });
  await eventually('the wait', async () => /delayed|dead/.test((await queue.get(id))!.state));
  expect((await queue.get(id))!.error).toBeNull();
  return id;
}

async function expectReplay(queue: Queue, id: string, seed: number): Promise<void> {
  const values = valuesOf(seed);
  const report = { steps: values.map(describeValue), cursor: describeValue(values) };
  await queue.signal(id, 'replay');
  expect(await queue.result(id)).toEqual({ first: { ...report, calls: values.length + 1 }, replay: { ...report, calls: 0 } });
}

async function expectSameValues(settings: CreateQueueOptions): Promise<void> {
  await using queue = await open(settings);
  const [replayed, cancelled] = await Promise.all([save(queue, SEED), save(queue, SEED + 1)]);
  await expectReplay(queue, replayed, SEED);

  await queue.cancel(cancelled);
  expect(await queue.waitFor(cancelled)).toMatchObject({ state: 'cancelled', cleanUp: 'done' });
  const { values } = await queue.saved(cancelled, { of: 'steps', name: 'clean-up' });
  expect(values.at(-1)!.value).toEqual(valuesOf(SEED + 1).map(describeValue));
}

describeQueues(orchd, (place) => {
  it(`steps, cursors and stepValue return generated values (seed ${SEED})`, async () => expectSameValues(await place()));
});

it(`returns generated values from an encrypted storage (seed ${SEED})`, () =>
  expectSameValues({ dataDir: orchd.folder(), encryptionKeys: [randomBytes(32).toString('base64')] }));

it.each(['thread', 'process'] as const)(`returns generated values in a %s (seed ${SEED})`, async (runIn) => {
  const file = join(orchd.folder(), 'order.mjs');
  const source = join(import.meta.dirname, 'typed-workflow.ts');
  execFileSync(ESBUILD, [source, '--bundle', '--platform=node', '--format=esm', `--outfile=${file}`, '--log-level=error']);
  await expectSameValues({ storage: 'memory', handlers: { order: { module: pathToFileURL(file), runIn } } });
});

describePostgres('with PostgreSQL', () => {
  let server: PostgresServer;
  let pool: pg.Pool;
  beforeAll(async () => {
    server = await PostgresServer.start('fsync=off');
    pool = new pg.Pool({ connectionString: server.url() });
  });
  afterAll(async () => {
    await pool.end();
    await server.stop();
  });

  async function inTransaction(ending: 'COMMIT' | 'ROLLBACK', work: (transaction: pg.PoolClient) => Promise<void>): Promise<void> {
    const client = await pool.connect();
    try {
      await client.query('BEGIN');
      await work(client);
      await client.query(ending);
    } finally {
      client.release();
    }
  }

  it(`returns the generated values that transactions have committed, and none that were rolled back (seed ${SEED})`, async () => {
    const [values, discarded] = [valuesOf(SEED), valuesOf(SEED + 1)];
    const seen: string[] = [];
    async function order(_: Job, ctx: WorkflowContext): Promise<void> {
      const result = await ctx.step(
        'book',
        ({ attempt, complete }) =>
          attempt === 1
            ? inTransaction('ROLLBACK', (transaction) => complete({ transaction, result: discarded }))
            : inTransaction('COMMIT', (transaction) => complete({ transaction, result: values })),
        { maxAttempts: 2, backoff: { delayMs: 1 } },
      );
      if ((await ctx.cursor()) === undefined) {
        await inTransaction('COMMIT', (transaction) => ctx.save(values, { transaction }));
        seen.push(describeValue(await ctx.cursor()));
        await inTransaction('ROLLBACK', (transaction) => ctx.save(discarded, { transaction }));
      }
      seen.push(describeValue(result), describeValue(await ctx.cursor()));
      await ctx.waitForSignal('replay');
    }
    await using queue = await open({ storage: 'postgres', postgresUrl: server.url(), postgresSchema: 'booked', handlers: { order } });
    const { id } = await queue.enqueue({ type: 'order' });
    await eventually('the wait', async () => (await queue.get(id))!.waitsFor === 'signal');
    await queue.signal(id, 'replay');
    await queue.result(id);
    expect(seen).toEqual(Array(5).fill(describeValue(values)));
  });

  describeWith([REDIS], 'and Redis', () => {
    const redis = new RedisFixture();

    it(`replays generated values after orchd migrate has moved them through every durable storage (seed ${SEED})`, async () => {
      const [source, target] = [orchd.folder(), orchd.folder()];
      const before = await open({ dataDir: source });
      const id = await save(before, SEED).finally(() => before.close());
      const places = [`wal:${source}`, redis.server.url, server.url(), `wal:${target}`];
      for (const [i, to] of places.slice(1).entries()) {
        const command = orchd.launchBare({ flags: ['migrate', '--from', places[i]!, '--to', to] });
        expect({ ...(await command.exited), stderr: command.stderr }).toMatchObject({ code: 0 });
      }
      await using after = await open({ dataDir: target });
      await expectReplay(after, id, SEED);
    });
  });
});
