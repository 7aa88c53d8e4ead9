import { AsyncLocalStorage } from 'node:async_hooks';
import { inspect } from 'node:util';
import { afterAll, beforeAll, expect, it } from '@jest/globals';
import { drizzle } from 'drizzle-orm/node-postgres';
import knexOf from 'knex';
import { CamelCasePlugin, Kysely, ParseJSONResultsPlugin, PostgresDialect } from 'kysely';
import { createQueue, type AnyTransaction, type Job, type WorkflowContext } from 'orchd';
import { postgres } from 'orchd/storage/postgres';
import { createTestQueue } from 'orchd/testing';
import pg from 'pg';
import { DataSource } from 'typeorm';
import { describePostgres, PostgresServer } from '../../libs/storage/src/adapters/postgres/postgres-server.fixture.js';
import { withQuery } from '../../libs/storage/src/contract/orm-transactions.js';

const JOB = { queue: 'default', type: 'noop', payload: `{"text":"it's ? :a $1 \\u00e9"}` };
const QUIET = { debug: () => undefined, warn: () => undefined, error: () => undefined };
const STOP = new Error('rolled back');

type Work = (transaction: AnyTransaction) => Promise<void>;

describePostgres('the transactions of database libraries', () => {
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

  const libraries: Record<string, (work: Work) => Promise<void>> = {
    async pg(work) {
      const client = await pool.connect();
      try {
        await client.query('BEGIN');
        await work(client);
        await client.query('COMMIT');
      } catch (error) {
        await client.query('ROLLBACK');
        throw error;
      } finally {
        client.release();
      }
    },
    async TypeORM(work) {
      const dataSource = await new DataSource({ type: 'postgres', url: server.url() }).initialize();
      await dataSource.transaction((manager) => work(manager)).finally(() => dataSource.destroy());
    },
    async Knex(work) {
      const knex = knexOf({ client: 'pg', connection: server.url() });
      await knex.transaction((trx) => work(trx)).finally(() => knex.destroy());
    },
    async Kysely(work) {
      const db = new Kysely<object>({
        dialect: new PostgresDialect({ pool: new pg.Pool({ connectionString: server.url() }) }),
        plugins: [new ParseJSONResultsPlugin(), new CamelCasePlugin()],
      });
      await db
        .transaction()
        .execute((trx) => work(trx))
        .finally(() => db.destroy());
    },
    async Drizzle(work) {
      await drizzle(pool).transaction((tx) => work(tx));
    },
  };

  it.each(Object.keys(libraries))('store a job at the commit only, and survive a conflict (%s)', async (name) => {
    const storage = postgres({ url: server.url() });
    await storage.open();
    const key = { dedupeKey: name, fingerprint: name };
    const id = async (job: object, transaction: AnyTransaction): Promise<string> =>
      (await storage.enqueue([{ ...JOB, ...job }], { transaction }))[0]!.id;
    const ids: string[] = [];
    await libraries[name]!(async (transaction) => {
      ids.push(await id({}, transaction), await id(key, transaction));
      expect(await id(key, transaction)).toBe(ids[1]);
      await expect(id({ ...key, fingerprint: 'another' }, transaction)).rejects.toMatchObject({ code: 'conflict' });
      expect(await storage.get(ids[0]!)).toBeNull();
    });
    for (const made of ids) expect(await storage.get(made)).toMatchObject({ state: 'ready', payload: JOB.payload });
    const undone = libraries[name]!(async (transaction) => {
      ids.push(await id({}, transaction));
      throw STOP;
    });
    await expect(undone).rejects.toThrow(STOP.message);
    expect(await storage.get(ids[2]!)).toBeNull();
    await storage.close();
  });

  it.each(Object.keys(libraries))("report the server's error without the statement or the payload (%s)", async (name) => {
    const queue = await createQueue({
      storage: 'postgres',
      postgresUrl: server.url(),
      enqueueMiddleware: [
        async (_requests, { transaction }, next) => {
          const text = `SELECT set_config('transaction_read_only', $2, true) WHERE '{"a":1}'::jsonb ? $1`;
          await transaction!.query(text, ['a', 'on']);
          return next();
        },
      ],
    });
    const failing = libraries[name]!(async (transaction) => {
      await queue.enqueue({ type: 'noop', payload: 'secret' }, { transaction });
    });
    const message = /^PostgreSQL rejected a statement in your transaction: cannot execute \w+ in a read-only transaction$/;
    await expect(failing.finally(() => queue.close())).rejects.toThrow(message);
  });

  it.each(Object.keys(libraries))('print no payload or signal with the cause of an error (%s)', async (name) => {
    const queue = await createQueue({ storage: 'postgres', postgresUrl: server.url(), postgresSchema: `print_${name.toLowerCase()}` });
    try {
      const { id } = await queue.enqueue({ type: 'noop' });
      const calls = [
        (transaction: AnyTransaction) => queue.enqueue({ type: 'noop', payload: 'tr0ub4dor' }, { transaction }),
        (transaction: AnyTransaction) => queue.signal(id, 'go', 'tr0ub4dor', { transaction }),
      ];
      for (const call of calls) {
        const error = await libraries[name]!(async (transaction) => {
          await withQuery(transaction)!.query('SET TRANSACTION READ ONLY', []);
          await call(transaction);
        }).catch((thrown: unknown) => thrown);
        const printed = inspect(error, { depth: null, maxStringLength: null });
        expect(printed).toContain("code: '25006'");
        expect(printed + ((error as Error).cause as Error).message).not.toContain('tr0ub4dor');
      }
    } finally {
      await queue.close();
    }
  });

  it.each(Object.keys(libraries))('stop a job whose step or cursor would join them through the async context (%s)', async (name) => {
    const current = new AsyncLocalStorage<object>();
    const transactional = (work: Work) => libraries[name]!((transaction) => current.run({ transaction }, work, transaction));
    const handlers: Record<string, (job: Job, ctx: WorkflowContext) => Promise<unknown>> = {
      step: (_, ctx) => transactional(() => ctx.step('a', () => undefined)),
      cursor: (_, ctx) => transactional(() => ctx.save(1)),
      inside: (_, ctx) => ctx.step('a', (step) => transactional((transaction) => step.complete({ transaction }))),
      passed: (_, ctx) => transactional((transaction) => ctx.save(1, { transaction })),
    };
    await using queue = await createQueue({
      storage: 'postgres',
      postgresUrl: server.url(),
      postgresSchema: `ambient_${name.toLowerCase()}`,
      handlers,
      log: QUIET,
    });
    const jobs = await Promise.all(Object.keys(handlers).map(async (type) => queue.waitFor((await queue.enqueue({ type })).id)));
    const stopped = ['dead', expect.stringContaining('was called inside a transaction')];
    expect(jobs.map((job) => (job?.error ? [job.state, job.error.message] : job?.state))).toEqual([stopped, stopped, 'done', 'done']);
  });

  it('let a step run next to a pool that is in use, an ORM, and transactions that have finished', async () => {
    const dataSource = await new DataSource({ type: 'postgres', url: server.url() }).initialize();
    const knex = knexOf({ client: 'pg', connection: server.url() });
    const kysely = new Kysely<object>({ dialect: new PostgresDialect({ pool }) });
    const committed = await kysely.startTransaction().execute();
    await committed.commit().execute();
    const stores: unknown[] = [pool, dataSource, dataSource.manager, knex, kysely, committed, drizzle(pool)];
    await dataSource.transaction((manager) => Promise.resolve(stores.push(manager, manager.queryRunner)));
    await knex.transaction((trx) => Promise.resolve(stores.push(trx)));
    const current = new AsyncLocalStorage<unknown>();
    const steps = (_: Job, ctx: WorkflowContext) =>
      Promise.all(stores.flatMap((store) => [store, { store }]).map((store, i) => current.run(store, () => ctx.step(`${i}`, () => i))));
    await using queue = await createQueue({ storage: 'memory', handlers: { steps } });

    // These transactions reuse the connections of those that have finished.
    const job = dataSource.transaction(() =>
      drizzle(pool).transaction(async () => queue.waitFor((await queue.enqueue({ type: 'steps' })).id)),
    );
    expect(await job.finally(() => Promise.all([dataSource.destroy(), knex.destroy()]))).toMatchObject({ state: 'done' });
  });

  /** Runs `work` in a transaction of the library, and rolls it back. */
  const rollBack = (name: string, work: Work): Promise<void> =>
    expect(libraries[name]!((transaction) => work(transaction).then(() => Promise.reject(STOP)))).rejects.toThrow(STOP.message);

  it.each(Object.keys(libraries))('send signals, save steps and cursors, and complete jobs at the commit only (%s)', async (name) => {
    const inTransaction = libraries[name]!;
    let runs = 0;
    const workflow = async (_job: Job, ctx: WorkflowContext): Promise<void> => {
      const step = await ctx.step('step', (attempt) => inTransaction((transaction) => attempt.complete({ transaction, result: 'step' })));
      const signal = await ctx.waitForSignal('go');
      const result = { step, signal, cursor: await ctx.cursor<string>(), runs: ++runs };
      await inTransaction((transaction) => ctx.save('cursor', { transaction }));
      const complete: Work = (transaction) => ctx.complete({ transaction, result });
      await (runs === 1 ? rollBack(name, complete) : inTransaction(complete));
    };
    const queue = await createQueue({
      storage: 'postgres',
      postgresUrl: server.url(),
      postgresSchema: `with_${name.toLowerCase()}`,
      handlers: { workflow },
    });
    try {
      const { id } = await queue.enqueue({ type: 'workflow' });
      await rollBack(name, async (transaction) => {
        await queue.signal(id, 'go', 'rolled back', { transaction });
      });
      await inTransaction(async (transaction) => {
        await queue.signal(id, 'go', 'committed', { transaction });
      });
      expect(await queue.result(id)).toMatchObject({ step: 'step', signal: { value: 'committed' }, cursor: 'cursor', runs: 2 });
    } finally {
      await queue.close();
    }
  });

  it.each(Object.keys(libraries))('store all jobs of enqueueMany at the commit, or none (%s)', async (name) => {
    const queue = await createQueue({ storage: 'postgres', postgresUrl: server.url(), postgresSchema: `many_${name.toLowerCase()}` });
    const enqueue =
      (payload: string): Work =>
      async (transaction) => {
        await queue.enqueueMany(
          [
            { type: 'noop', payload },
            { type: 'noop', payload, dedupeKey: 'key' },
          ],
          { transaction },
        );
      };
    try {
      await rollBack(name, enqueue('rolled back'));
      await libraries[name]!(enqueue('committed'));
      expect((await queue.list()).jobs.map(({ payload }) => payload)).toEqual(['committed', 'committed']);
    } finally {
      await queue.close();
    }
  });

  it.each(Object.keys(libraries))('are accepted by the test queue (%s)', async (name) => {
    const queue = await createTestQueue({ handlers: { noop: () => undefined } });
    await libraries[name]!(async (transaction) => {
      const { id } = await queue.enqueue({ type: 'noop' }, { transaction });
      expect(await queue.get(id)).toMatchObject({ type: 'noop' });
    }).finally(() => queue.close());
  });

  it('cannot be replaced with the library itself, which would commit the job at once', async () => {
    const storage = postgres({ url: server.url() });
    await storage.open();
    const knex = knexOf({ client: 'pg', connection: server.url() });
    const dataSource = await new DataSource({ type: 'postgres', url: server.url() }).initialize();
    const kysely = new Kysely<object>({ dialect: new PostgresDialect({ pool }) });
    try {
      for (const transaction of [pool, knex, kysely, drizzle(pool), dataSource, dataSource.manager])
        await expect(storage.enqueue([{ ...JOB, id: 'outside' }], { transaction })).rejects.toMatchObject({
          code: 'invalid_argument',
          message: expect.stringContaining('has not begun'),
        });
      expect(await storage.get('outside')).toBeNull();
    } finally {
      await Promise.all([storage.close(), knex.destroy(), dataSource.destroy()]);
    }
  });

  it('report storage_busy for a key that another transaction holds', async () => {
    const storage = postgres({ url: server.url() });
    await storage.open();
    for (const name of Object.keys(libraries)) {
      await libraries.pg!(async (first) => {
        await storage.enqueue([{ ...JOB, id: `taken-${name}` }], { transaction: first });
        await libraries[name]!(async (second) => {
          const refused = storage.enqueue([{ ...JOB, id: `taken-${name}` }], { transaction: second });
          await expect(refused).rejects.toMatchObject({ code: 'storage_busy' });
        });
      });
    }
    await storage.close();
  });
});
