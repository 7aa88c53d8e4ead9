// The recipe for a budget runs with the real library on real servers.
import { afterEach, beforeEach, expect, it } from '@jest/globals';
import { Redis } from 'ioredis';
import * as orchd from 'orchd';
import { createTestQueue } from 'orchd/testing';
import pg from 'pg';
import limiters from 'rate-limiter-flexible';
import { describePostgres, PostgresServer } from '../../libs/storage/src/adapters/postgres/postgres-server.fixture.js';
import { Guide } from '../harness/guide.js';
import { describeWith, eventually } from '../harness/index.js';
import { REDIS, RedisFixture } from '../harness/redis.js';

interface Sample {
  readonly summarize: orchd.JobDefinition<{ text: string; tokens: number }>;
  readonly handler: ReturnType<Sample['summarize']['handler']>;
}

const MINUTE_MS = 60_000;
const guide = new Guide('recipes/budget.md');
const log = { debug: () => undefined, warn: () => undefined, error: () => undefined };

describeWith([REDIS], 'a limit of tokens per minute', () => {
  const redis = new RedisFixture();
  const queues: { close(): Promise<unknown> }[] = [];
  const clients: Redis[] = [];
  let admin: Redis;
  let calls: string[];

  class TrackedRedis extends Redis {
    constructor(url: string) {
      super(url);
      clients.push(this);
    }
  }

  /** Resets the limiter's count. The new period lasts an hour, so that it never expires by itself on a slow machine. */
  const startPeriod = (key = 'model') => admin.set(`rlflx:${key}`, 0, 'PX', 60 * MINUTE_MS);

  beforeEach(async () => {
    calls = [];
    admin = new TrackedRedis(redis.server.url);
    await admin.flushall();
    await startPeriod();
  });

  afterEach(async () => {
    for (const queue of queues.splice(0)) await queue.close();
    await Promise.all(clients.splice(0).map((client) => client.quit()));
  });

  /** Each call has its own limiter and connection, as a process has. */
  async function load(page: Guide, onCall?: () => Promise<unknown>): Promise<Sample> {
    async function callModel(text: string): Promise<void> {
      calls.push(text);
      await onCall?.();
    }
    const imports = { orchd, ioredis: { Redis: TrackedRedis }, 'rate-limiter-flexible': limiters };
    const process = { env: { REDIS_URL: redis.server.url } };
    const { limiter } = await page.block<{ limiter: unknown }>(1, imports, { process });
    return page.block(0, imports, { callModel, limiter });
  }

  async function openTestQueue(page = guide) {
    const { summarize, handler } = await load(page);
    const queue = await createTestQueue({ handlers: [handler], queues: { model: 4 }, log });
    queues.push(queue);
    async function submit(text: string, tokens: number, group?: { key: string; limit: number }): Promise<string> {
      const { id } = await queue.enqueue(summarize.request({ text, tokens }, { group }));
      await queue.advance(0);
      return id;
    }
    return { queue, submit };
  }

  it('holds for two workers together, and no job uses an attempt to wait', async () => {
    async function startWorker() {
      // A worker runs one job at a time, so the first two calls come from different workers.
      const { summarize, handler } = await load(guide, () => eventually('a call from each worker', () => calls.length >= 2));
      const queue = await orchd.createQueue({
        storage: 'redis',
        redisUrl: redis.server.url,
        handlers: [handler],
        queues: { model: 1 },
        log,
      });
      queues.push(queue);
      return { queue, summarize };
    }
    const [{ queue, summarize }] = await Promise.all([startWorker(), startWorker()]);
    const texts = Array.from('abcdefgh');
    await queue.enqueueMany(texts.map((text) => summarize.request({ text, tokens: 30_000 }, { maxAttempts: 1 })));

    for (const expected of [3, 6, 8]) {
      await eventually(`${expected} calls, and the rejection of any further job`, async () => {
        const isPeriodUsed = expected === texts.length || Number(await admin.get('rlflx:model')) > 100_000;
        if (calls.length >= expected && isPeriodUsed) return (await queue.counts('model')).active === 0;
        // This skips the rest of the pause. It is repeated, because a late rejection from the previous period pauses the queue again.
        await queue.resume('model');
        await queue.bulk('run', { type: 'summarize' });
        return false;
      });
      expect(calls).toHaveLength(expected);
      await startPeriod();
    }
    expect(calls.toSorted()).toEqual(texts);
    expect(await queue.counts('model')).toMatchObject({ done: 8, dead: 0 });
  });

  it('pauses the queue until the count is reset, and does not carry rejected tokens into the next period', async () => {
    const { queue, submit } = await openTestQueue();
    await submit('first', 60_000);
    await submit('rejected', 60_000);
    await submit('small', 40_000);
    await startPeriod();
    await queue.advance(30 * MINUTE_MS);
    expect(calls).toEqual(['first']);
    await queue.advance(31 * MINUTE_MS);
    expect(calls.toSorted()).toEqual(['first', 'rejected', 'small']);
  });

  it('holds only the tenant that has used its tokens, with the changes that the page advises', async () => {
    const perTenant = guide.text
      .replace("consume('model'", 'consume(text')
      .replace('error.msBeforeNext', `$&, ${guide.quote(/`(\{ scope.*?)`/)}`);
    const { queue, submit } = await openTestQueue(new Guide(guide.name, perTenant));
    await startPeriod('acme');
    await submit('acme', 100_000, { key: 'acme', limit: 1 });
    const held = await submit('acme', 1, { key: 'acme', limit: 1 });
    await submit('other', 100_000, { key: 'other', limit: 1 });
    expect(calls).toEqual(['acme', 'other']);
    expect(await queue.get(held)).toMatchObject({ state: 'delayed', attempts: 0 });
  });

  it('discards a job that exceeds the whole limit, without delaying the next one', async () => {
    const { queue, submit } = await openTestQueue();
    expect(await queue.get(await submit('too large', 100_001))).toMatchObject({ state: 'dead' });
    await submit('largest', 100_000);
    expect(calls).toEqual(['largest']);
  });

  it('fails the attempt with the error of Redis, and calls the model only after Redis has recovered', async () => {
    const { queue, submit } = await openTestQueue();
    await admin.config('SET', 'maxmemory', '1');
    const id = await submit('text', 10).finally(() => admin.config('SET', 'maxmemory', '0'));
    expect(await queue.get(id)).toMatchObject({ state: 'delayed', log: expect.arrayContaining([expect.stringContaining('OOM')]) });
    expect(calls).toEqual([]);
    expect(await queue.runToCompletion(id)).toMatchObject({ state: 'done' });
  });
});

describePostgres('a budget on PostgreSQL', () => {
  it('is shared by the steps of two processes, and a finished step draws on it once', async () => {
    const server = await PostgresServer.start('fsync=off');
    const pools: pg.Pool[] = [];
    class Pool extends pg.Pool {
      constructor(config: pg.PoolConfig) {
        super(config);
        pools.push(this);
      }
    }
    const admin = new Pool({ connectionString: server.url() });
    const calls: string[] = [];
    async function loadAsk() {
      const imports = { orchd, pg: { Pool }, 'rate-limiter-flexible': limiters };
      const { limiter } = await guide.block<{ limiter: unknown }>(2, imports, { process: { env: { DATABASE_URL: server.url() } } });
      const callModel = async (text: string) => calls.push(text);
      return (await guide.block<{ ask: (text: string, tokens: number) => Promise<number> }>(0, imports, { callModel, limiter })).ask;
    }
    // The period lasts an hour, so that it never expires by itself on a slow machine.
    const startPeriod = () => admin.query(`UPDATE budget SET points = 0, expire = ${Date.now() + 60 * MINUTE_MS}`);
    await admin.query(`${guide.source(0, 'sql')} INSERT INTO budget VALUES ('rlflx:model')`);
    const [first, second] = [await loadAsk(), await loadAsk()];
    const handle = async (_: unknown, ctx: orchd.WorkflowContext) => {
      await ctx.step('outline', () => first('outline', 60_000));
      await ctx.step('draft', () => second('draft', 60_000));
    };
    const queue = await createTestQueue({ handlers: { write: handle }, steps: {}, log });
    try {
      await startPeriod();
      const { id } = await queue.enqueue({ type: 'write', maxAttempts: 1 });
      await queue.advance(30 * MINUTE_MS);
      expect(calls).toEqual(['outline']);
      await startPeriod();
      await queue.advance(31 * MINUTE_MS);
      expect([calls, (await queue.get(id))!.state]).toEqual([['outline', 'draft'], 'done']);
    } finally {
      await queue.close();
      await Promise.all(pools.map((pool) => pool.end()));
      await server.stop();
    }
  });
});
