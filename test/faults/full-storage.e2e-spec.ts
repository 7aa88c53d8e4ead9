import { afterEach, beforeEach, describe, expect, it } from '@jest/globals';
import { mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { pathToFileURL } from 'node:url';
import { HandlerRegistry, QueueService, WorkerPool } from '@orchd/queue';
import { createStorage, type StorageAdapter } from '@orchd/storage';
import { WalStorageAdapter } from '@orchd/storage/wal';
import { eventually } from '../../libs/storage/src/adapters/redis/adapter.fixture.js';
import { describeWith } from '../harness/index.js';
import { REDIS, RedisFixture } from '../harness/redis.js';

const LARGE = 'x'.repeat(20_000);
const PARENT = `export const handle = (job, ctx) => ctx.children('parts', [{ type: 'part', payload: 'x'.repeat(40000) }]).results();`;

let directory: string;
let storage: StorageAdapter;
let registry: HandlerRegistry;
let pool: WorkerPool;
let queue: QueueService;
let warnings: string[];

async function open(adapter: StorageAdapter): Promise<void> {
  storage = adapter;
  await storage.open();
  warnings = [];
  const warn = (line: string): number => warnings.push(line);
  registry = new HandlerRegistry();
  registry.register('part', () => 'ran');
  pool = new WorkerPool(storage, registry, { workers: 1, shutdownGraceMs: 0, log: { debug: () => undefined, warn, error: warn } });
  queue = new QueueService(storage, registry, { maxAttempts: 1 }, pool);
}

beforeEach(async () => {
  directory = await mkdtemp(join(tmpdir(), 'orchd-full-'));
});
afterEach(async () => {
  await pool.finish();
  await storage.close();
  await rm(directory, { recursive: true });
});

/** Enqueues a parent that runs in a thread, and then other jobs until the storage is full. */
async function fillBehindParent(): Promise<{ id: string; lastId: string }> {
  const module = pathToFileURL(join(directory, 'parent.mjs'));
  await writeFile(module, PARENT);
  registry.register('parent', module, { runIn: 'thread' });
  const { id } = await queue.enqueue({ type: 'parent' });
  let lastId = id;
  const fill = async (): Promise<void> => {
    for (let i = 0; i < 1000; i++) lastId = (await queue.enqueue({ type: 'part', payload: LARGE })).id;
  };
  await expect(fill()).rejects.toMatchObject({ code: 'storage_full' });
  return { id, lastId };
}

/** Runs a workflow that makes every kind of write, except for adding children, after the storage has filled up. */
async function expectRunningJobToFinish(fill?: () => Promise<unknown>): Promise<void> {
  registry.register('broken', () => Promise.reject(new Error('down')));
  registry.register(
    'order',
    async (_, ctx) => {
      const children = await ctx.children('parts', [{ type: 'broken' }]);
      await fill?.();
      for (let i = 0; i < 250; i++) await ctx.step(`page ${i}`, () => 'x'.repeat(900));
      await expect(queue.enqueue({ type: 'part' })).rejects.toMatchObject({ code: 'storage_full' });
      await children.results().catch(() => ctx.step('refund', () => true));
      await ctx.save(1);
      await ctx.sleep('pause', 1);
      ctx.send('almost');
      ctx.progress(100);
    },
    { steps: {} },
  );
  const { id } = await queue.enqueue({ type: 'order', removeOnDone: true });
  const finished = queue.waitFor(id);
  pool.start();
  expect(await finished).toMatchObject({ state: 'done' });
  const [child] = (await storage.list({ state: 'dead' })).jobs;
  expect(await storage.signals(child!.id, { name: 'orchd:no-retry' })).toHaveLength(1);
}

describeWith([REDIS], 'a full Redis', () => {
  const redis = new RedisFixture();
  const limit = (size: string): Promise<unknown> => redis.server.do('config', 'set', 'maxmemory', size);
  beforeEach(async () => {
    await redis.server.do('flushall');
    await limit('6mb');
    await open(await createStorage({ storage: 'redis', redisUrl: redis.server.url }));
  });

  it('drains the jobs behind a parent, which continues after the purge that the error advises', async () => {
    const { id, lastId } = await fillBehindParent();
    await limit('5mb');
    pool.start();
    expect(await queue.waitFor(lastId)).toMatchObject({ state: 'done' });
    await eventually(() => expect(warnings.join()).toContain("lower keepFinished, or call queue.purge({ states: ['done'] })"));
    await queue.purge({ states: ['done'] });
    expect(await queue.waitFor(id)).toMatchObject({ state: 'done', result: ['ran'] });
  });

  it('lets a running workflow finish', () => expectRunningJobToFinish(() => limit('1')));
});

describe('a WAL at its memory limit', () => {
  beforeEach(() => open(new WalStorageAdapter({ dir: join(directory, 'data'), maxMemoryBytes: 200_000 })));

  it('drains the jobs behind a parent, and then the parent', async () => {
    const { id } = await fillBehindParent();
    pool.start();
    expect(await queue.waitFor(id)).toMatchObject({ state: 'done', result: ['ran'] });
    expect(warnings.join()).toContain('room for its children');
  });

  it('lets a running workflow finish', () => expectRunningJobToFinish());
});
