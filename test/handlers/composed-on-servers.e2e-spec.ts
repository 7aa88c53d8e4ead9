import { afterAll, beforeAll, expect, it } from '@jest/globals';
import { cpSync } from 'node:fs';
import { join } from 'node:path';
import { HandlerRegistry, QueueService, WorkerPool, type WorkflowContext } from 'orchd/queue';
import { createStorage, SAVED_KINDS, type StorageAdapter, type StorageSettings } from 'orchd/storage';
import { migrate } from 'orchd/storage/migration';
import pg from 'pg';
import { describePostgres, PostgresServer } from '../../libs/storage/src/adapters/postgres/postgres-server.fixture.js';
import { describeWith, eventually, ServiceFixture } from '../harness/index.js';
import { REDIS, RedisFixture } from '../harness/redis.js';

const COMPOSED_LOG = join(import.meta.dirname, '../../libs/storage/src/adapters/wal/golden/v2-composed/whole');
const warn = () => undefined;
const folders = new ServiceFixture();

function copyOfLog(): string {
  const dataDir = folders.folder();
  cpSync(COMPOSED_LOG, dataDir, { recursive: true });
  return dataDir;
}

async function withStorage<T>(settings: StorageSettings, use: (storage: StorageAdapter) => Promise<T>): Promise<T> {
  const storage = await createStorage({ ...settings, warn });
  await storage.open();
  return use(storage).finally(() => storage.close());
}

/** Returns what composition adds to each job. Times are left out, because opening the log requeues its active jobs at that moment. */
async function composition(storage: StorageAdapter): Promise<object[]> {
  const { jobs } = await storage.list({ limit: 1000 });
  return Promise.all(
    jobs.map(async ({ id }) => {
      const { state, payload, waitsFor, group, unique, parent, children } = (await storage.get(id))!;
      const saved = await Promise.all(SAVED_KINDS.map(async (of) => (await storage.saved(id, { of })).values));
      return { id, state, payload, waitsFor, group, unique, parent, children, saved };
    }),
  );
}

function itMovesComposedJobs(target: () => StorageSettings): void {
  it('receives the groups, keys, children and steps of a WAL unchanged', async () => {
    const expected = await withStorage({ storage: 'wal', dataDir: copyOfLog() }, composition);
    for (const waitsFor of ['group', 'children']) expect(expected).toContainEqual(expect.objectContaining({ waitsFor }));
    await migrate({ from: copyOfLog(), to: target(), warn });
    expect(await withStorage(target(), composition)).toEqual(expected);
  });
}

describeWith([REDIS], 'Redis', () => {
  const redis = new RedisFixture();
  itMovesComposedJobs(() => ({ storage: 'redis', redisUrl: redis.server.url }));
});

describePostgres('PostgreSQL', () => {
  let server: PostgresServer;
  let transaction: pg.Client;
  const inSchema = (postgresSchema: string): StorageSettings => ({ storage: 'postgres', postgresUrl: server.url(), postgresSchema });

  beforeAll(async () => {
    server = await PostgresServer.start('fsync=off');
    transaction = new pg.Client({ connectionString: server.url() });
    await transaction.connect();
  });

  afterAll(async () => {
    await transaction.end();
    await server.stop();
  });

  async function inTransaction<T>(end: 'COMMIT' | 'ROLLBACK', work: () => Promise<T>): Promise<T> {
    await transaction.query('BEGIN');
    return work().finally(() => transaction.query(end));
  }

  function withWorkers(
    schema: string,
    handlers: Record<string, (ctx: WorkflowContext) => unknown>,
    use: (queue: QueueService) => Promise<void>,
  ) {
    return withStorage(inSchema(schema), async (storage) => {
      const registry = new HandlerRegistry();
      for (const [type, handle] of Object.entries(handlers)) registry.register(type, (_, ctx) => handle(ctx));
      const pool = new WorkerPool(storage, registry);
      const queue = new QueueService(storage, registry, {}, pool);
      pool.start();
      await use(queue).finally(() => pool.finish());
    });
  }

  itMovesComposedJobs(() => inSchema('moved'));

  it("stores a parent with its children only if the caller's transaction commits", () =>
    withWorkers('trees', { child: () => 1, parent: (ctx) => ctx.outcomes().results() }, async (queue) => {
      const enqueue = () => queue.enqueue({ type: 'parent', children: [{ type: 'child' }, { type: 'child' }] }, { transaction });
      await inTransaction('ROLLBACK', enqueue);
      const { id } = await inTransaction('COMMIT', enqueue);
      expect(await queue.waitFor(id)).toMatchObject({ state: 'done', result: [1, 1] });
      expect((await queue.list()).jobs).toHaveLength(3);
    }));

  it("keeps a cursor only if the handler's transaction commits, and continues a sleeping job when it is run now", () => {
    const job = async (ctx: WorkflowContext) => {
      if ((await ctx.cursor()) === undefined) {
        await inTransaction('COMMIT', () => ctx.save(1, { transaction }));
        await inTransaction('ROLLBACK', () => ctx.save(2, { transaction }));
      }
      await ctx.sleep('pause', 3_600_000);
      return ctx.cursor();
    };
    return withWorkers('cursors', { job }, async (queue) => {
      const { id } = await queue.enqueue({ type: 'job' });
      await eventually('the job to sleep', async () => (await queue.get(id))!.state === 'delayed');
      await queue.runNow(id);
      expect(await queue.waitFor(id)).toMatchObject({ state: 'done', result: 1, attempts: 0 });
    });
  });
});
