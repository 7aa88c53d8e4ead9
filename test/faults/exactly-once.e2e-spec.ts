import { afterAll, beforeAll, expect, it } from '@jest/globals';
import { spawn, type ChildProcess } from 'node:child_process';
import { once } from 'node:events';
import { join } from 'node:path';
import type { StorageAdapter } from 'orchd/storage';
import { postgres } from 'orchd/storage/postgres';
import pg from 'pg';
import { describePostgres, PostgresServer } from '../../libs/storage/src/adapters/postgres/postgres-server.fixture.js';
import { eventually, seeded, type SeededRandom } from '../harness/index.js';

/** For a run of a minute or more, set `ORCHD_KILL9_ROUNDS=100`. */
const KILLS = Number(process.env.ORCHD_KILL9_ROUNDS ?? 4);
/** With `return`, handlers commit without `ctx.complete`, which sooner or later makes this test fail. */
const END = process.env.ORCHD_TEST_END ?? 'complete';
const WORKERS = 2;
const BATCH = 20;
const BATCHES_PER_KILL = 5;
const JOB = { queue: 'default', type: 'effect', payload: 'null', maxAttempts: 1000 };
/** Half of the jobs use `ctx.complete`. The others commit a step, and then sleep and sometimes fail. */
const PAYLOADS = ['null', '"step"'];
const PATIENCE_MS = 600_000;
const LONGEST_START_MS = 20_000;

describePostgres('jobs that are enqueued, and completed, in transactions', () => {
  let server: PostgresServer;
  let storage: StorageAdapter;
  const workers = new Set<ChildProcess>();

  beforeAll(async () => {
    server = await PostgresServer.start('fsync=off');
    await server.do('CREATE TABLE effect (job text); CREATE TABLE wish (job text)');
    storage = postgres({ url: server.url() });
    await storage.open();
  });

  afterAll(async () => {
    await Promise.all([...workers].map(kill));
    await storage.close();
    await server.stop();
  });

  async function start(): Promise<void> {
    const args = [join(import.meta.dirname, '../harness/transaction-worker.mjs'), server.url(), END];
    const child = spawn(process.execPath, args, { stdio: ['ignore', 'pipe', 'inherit'] });
    workers.add(child);
    await Promise.race([once(child.stdout, 'data'), once(child, 'exit')]);
    if (child.exitCode !== null) throw new Error(`a worker failed to start, with exit code ${child.exitCode}`);
  }

  async function kill(child: ChildProcess): Promise<void> {
    workers.delete(child);
    if (child.kill('SIGKILL')) await once(child, 'close');
  }

  /** Enqueues jobs and records each one in the same transaction. One of the transactions is rolled back. */
  async function wish(random: SeededRandom): Promise<void> {
    const transaction = new pg.Client({ connectionString: server.url() });
    await transaction.connect();
    const rolledBack = random.between(1, BATCHES_PER_KILL);
    for (let batch = 1; batch <= BATCHES_PER_KILL; batch++) {
      await transaction.query('BEGIN');
      const jobs = Array.from({ length: BATCH }, (_, i) => ({ ...JOB, payload: PAYLOADS[i % 2]!, maxRequeues: 1000 }));
      const made = await storage.enqueue(jobs, { transaction });
      await transaction.query('INSERT INTO wish SELECT unnest($1::text[])', [made.map(({ id }) => id)]);
      await transaction.query(batch === rolledBack ? 'ROLLBACK' : 'COMMIT');
    }
    await transaction.end();
  }

  it(
    'take effect exactly once while workers are killed at random, and never after a rollback',
    async () => {
      await Promise.all(Array.from({ length: WORKERS }, start));
      await seeded(async (random) => {
        for (let kills = 0; kills < KILLS; kills++) {
          // The kill comes while the workers are busy with the new jobs, however fast the machine is.
          const doneAtKill = (await storage.counts()).done + random.between(1, BATCH);
          await wish(random);
          await eventually('some of the jobs to finish', async () => (await storage.counts()).done >= doneAtKill);
          await Promise.all([kill(random.pick([...workers])), start()]);
        }
        const isDone = async (): Promise<boolean> => {
          const { ready, delayed, active } = await storage.counts();
          return ready + delayed + active === 0;
        };
        await eventually('all jobs to finish', isDone, PATIENCE_MS);
        const wrong = await server.do(`
          SELECT job, count(effect.job)::int AS effects FROM wish FULL JOIN effect USING (job) GROUP BY job
          HAVING count(effect.job) <> 1 OR count(wish.job) <> 1`);
        expect(wrong).toEqual([]);
        const [{ wishes: wished }] = (await server.do('SELECT count(*)::int AS wishes FROM wish')) as [{ wishes: number }];
        expect(wished).toBe(KILLS * (BATCHES_PER_KILL - 1) * BATCH);
        expect(await storage.counts()).toMatchObject({ done: wished, dead: 0 });
      });
    },
    PATIENCE_MS + KILLS * LONGEST_START_MS,
  );
});
