import { execFile } from 'node:child_process';
import { setTimeout } from 'node:timers/promises';
import { promisify } from 'node:util';
import { afterAll, afterEach, beforeAll, describe, expect, it, jest } from '@jest/globals';
import {
  createQueue,
  defineJob,
  DiscardJob,
  JobFailedError,
  ResultTimeoutError,
  type CreateQueueOptions,
  type WorkflowContext,
  type Job,
} from 'orchd';
import type { StorageSettings } from 'orchd/storage';
import { describePostgres, PostgresServer } from '../../libs/storage/src/adapters/postgres/postgres-server.fixture.js';
import { describeWith, eventually, ServiceFixture } from '../harness/index.js';
import { REDIS, RedisFixture } from '../harness/redis.js';

const WEEK = 604_800_000;
const log = { debug: () => undefined, warn: () => undefined, error: () => undefined };
const orchd = new ServiceFixture();

/** The producer has its own connection and does not know the handlers, so it learns everything from the storage. */
function itWaitsForAnotherProcess(place: () => StorageSettings): void {
  const queues: { close(): Promise<void> }[] = [];
  afterEach(async () => {
    await Promise.all(queues.splice(0).map((queue) => queue.close()));
  });

  async function start(handlers: CreateQueueOptions['handlers']) {
    const producer = await createQueue({ ...place(), log });
    queues.push(producer, await createQueue({ ...place(), log, handlers }));
    return producer;
  }

  it('gets a large result or an error, and then removes the job if the request or the handler asks for that', async () => {
    const handle = ({ payload, meta }: Job<number>) => {
      if (payload < 0 || meta !== undefined) throw new DiscardJob('rejected');
      return 'x'.repeat(payload);
    };
    const queue = await start({ kept: handle, removed: { handle, removeOnDone: true, removeOnDead: true } });
    const defined = defineJob<number, string>('kept', { removeOnDone: true });
    const text: string = await queue.enqueueAndWait(defined.request(100_000));
    expect(text).toHaveLength(100_000);
    expect(await queue.enqueueAndWait({ type: 'removed', payload: 2 })).toBe('xx');
    await expect(queue.enqueueAndWait({ type: 'removed', payload: -1 })).rejects.toThrow(JobFailedError);
    await expect(queue.enqueueAndWait({ type: 'kept', payload: -1, removeOnDead: true })).rejects.toThrow('rejected');
    await queue.enqueueAndWait({ type: 'kept', payload: 1, removeOnDead: true });
    expect((await queue.list()).jobs.filter(({ type }) => ['kept', 'removed'].includes(type))).toMatchObject([{ result: 'x' }]);
  });

  it('gives every wait the outcome of a job from a plain enqueue that its worker removes', async () => {
    const handle = ({ payload }: Job<number>) => {
      if (payload < 0) throw new DiscardJob('rejected');
      return 'é🙂'.repeat(payload);
    };
    const queue = await start({ plain: handle, gone: { handle, removeOnDone: true, removeOnDead: true } });
    const other = await createQueue({ ...place(), log });
    queues.push(other);
    const { id } = await queue.enqueue({ type: 'plain', payload: 50_000, removeOnDone: true, delayMs: WEEK });
    const waits = [queue.result(id), queue.result(id), other.result(id)];
    await other.get(id);
    await queue.runNow(id);
    expect(await Promise.all(waits)).toEqual(Array(3).fill('é🙂'.repeat(50_000)));
    expect(await queue.get(id)).toBeNull();
    expect(await queue.result((await queue.enqueue({ type: 'gone', payload: 1 })).id)).toBe('é🙂');
    await expect(queue.result((await queue.enqueue({ type: 'gone', payload: -1 })).id)).rejects.toThrow('rejected');
  });

  it('lets a process without workers exit after a wait, even if it does not close its queue', async () => {
    await start({ greet: () => 'hello' });
    const script = `require('orchd').createQueue(${JSON.stringify(place())}).then(async (queue) => {
      console.log(await queue.result((await queue.enqueue({ type: 'greet', delayMs: 200 })).id));
    });`;
    expect((await promisify(execFile)(process.execPath, ['-e', script], { timeout: 25_000 })).stdout).toContain('hello');
  });

  it('gives all callers with the same key the result of one job', async () => {
    let runs = 0;
    const queue = await start({ count: { handle: () => ++runs, removeOnDone: true } });
    const repeated = { type: 'count', dedupeKey: 'once' };
    expect([await queue.enqueueAndWait(repeated), await queue.enqueueAndWait(repeated)]).toEqual([1, 1]);
    const unique = { type: 'count', unique: { key: 'a' }, delayMs: WEEK };
    await expect(queue.enqueueAndWait(unique, { timeoutMs: 0 })).rejects.toThrow(ResultTimeoutError);
    const enqueue = jest.spyOn(queue, 'enqueue');
    const waiting = queue.enqueueAndWait(unique);
    await queue.runNow(((await enqueue.mock.results[0]!.value) as Job).id);
    expect(await waiting).toBe(2);
  });

  it('runs the schedules that are due before it is empty, and leaves the next job of a declared one', async () => {
    const timing = { everyMs: WEEK, startAt: Date.now() - 1000 };
    const idAt = (at: number) => `sync:weekly:${new Date(at).toISOString()}`;
    // The service behind a remote storage runs the stored schedules.
    const runsStored = place().storage !== 'remote';
    const producer = await createQueue({ ...place(), log });
    queues.push(producer);
    const run = async (handlers: CreateQueueOptions['handlers']) => {
      const worker = await createQueue({ ...place(), log, handlers, queues: { timed: 1 } });
      await worker.untilEmpty({ queue: 'timed' }).finally(() => worker.close());
    };
    const handle = jest.fn(() => null);
    if (runsStored) await producer.schedules.put('weekly', { type: 'report', queue: 'timed', ...timing });
    await run({ report: { handle, queue: 'timed' } });
    expect(handle).toHaveBeenCalledTimes(runsStored ? 1 : 0);

    await producer.enqueue({ type: 'sync', queue: 'timed', id: idAt(timing.startAt), runAt: timing.startAt });
    await run({ sync: { handle: () => setTimeout(100), queue: 'timed', schedules: { weekly: { ...timing, overlap: 'skip' } } } });
    expect((await producer.list({ type: 'sync' })).jobs).toMatchObject([{ state: 'done' }, { id: idAt(timing.startAt + WEEK) }]);
  });

  it('is empty only after a chain of jobs, children, groups and sleeps has run', async () => {
    const finished: number[] = [];
    const link = async ({ payload }: Job<number>, ctx: WorkflowContext) => {
      const child = { type: 'leaf', group: { key: 'one', limit: 1 } };
      await ctx.children('leaves', [child, child]);
      await ctx.sleep('pause', 30);
      if (payload < 4) await queue.enqueue({ type: 'link', payload: payload + 1 });
      finished.push(payload);
    };
    const queue = await start({ link: { handle: link, removeOnDone: true }, leaf: () => null });
    await queue.enqueue({ type: 'leaf', delayMs: WEEK });
    await queue.enqueue({ type: 'link', payload: 1 });
    await queue.untilEmpty();
    expect(finished.toSorted()).toEqual([1, 2, 3, 4]);
  });
}

describe('waiting on a remote storage', () => {
  let remoteUrl: string;
  beforeAll(async () => {
    remoteUrl = (await orchd.shared('--role', 'api')).url;
  });
  itWaitsForAnotherProcess(() => ({ storage: 'remote', remoteUrl }));
});

describeWith([REDIS], 'waiting on Redis', () => {
  const redis = new RedisFixture();
  itWaitsForAnotherProcess(() => ({ storage: 'redis', redisUrl: redis.server.url }));
});

describePostgres('waiting on PostgreSQL', () => {
  let server: PostgresServer;
  beforeAll(async () => {
    server = await PostgresServer.start('fsync=off');
  });
  afterAll(() => server.stop());
  itWaitsForAnotherProcess(() => ({ storage: 'postgres', postgresUrl: server.url() }));
});

describe('orchd --until-empty', () => {
  const job = { type: 'simulated', payload: { work_ms: 20 } };

  it.each([
    ['0 after running the due jobs', [job, job, { ...job, delayMs: WEEK }], 0, '2 done, 0 dead'],
    ['1 if a job died', [job, { ...job, payload: { work_ms: 60_000 }, timeoutMs: 1, maxAttempts: 1 }], 1, '1 done, 1 dead'],
    ['1 if nothing can run a job', [{ type: 'unknown' }], 1, "1 of type 'unknown' in 'default' (no_handler)"],
  ])('exits with %s', async (_, jobs, code, message) => {
    const dataDir = orchd.folder();
    const queue = await createQueue({ dataDir, log });
    await queue.enqueueMany(jobs);
    await queue.close();
    const service = orchd.launch({ storage: 'wal', dataDir, flags: ['--until-empty'] });
    expect(await service.exited).toEqual({ code, signal: null });
    expect(service.stdout).toContain(message);
  });

  it.each([
    [[], 3],
    [['--role', 'api'], 4],
  ])('reports the paused and delayed jobs of the queues that it waits for, with the flags %j', async (flags, remaining) => {
    const dataDir = orchd.folder();
    const queue = await createQueue({ dataDir, log });
    await queue.enqueueMany([job, job, { ...job, delayMs: WEEK }, { ...job, queue: 'other', delayMs: WEEK }]);
    await queue.pause('default', { forMs: WEEK });
    await queue.close();
    const service = orchd.launch({ storage: 'wal', dataDir, flags: ['--until-empty', ...flags] });
    expect(await service.exited).toEqual({ code: 0, signal: null });
    expect(service.stdout).toContain(`no job can run now: 0 done, 0 dead, ${remaining} paused or delayed`);
  });

  it('logs its progress, and exits with 1 if a signal stops it first', async () => {
    const dataDir = orchd.folder();
    const queue = await createQueue({ dataDir, log });
    await queue.enqueue({ ...job, payload: { work_ms: 600_000 } });
    await queue.close();
    const service = orchd.launch({ storage: 'wal', dataDir, flags: ['--until-empty', '--shutdown-grace-ms', '1'] });
    await eventually('the progress line', () => service.stdout.includes('progress: 0 done, 0 dead, 1 active, 0 waiting'));
    expect(await service.stop()).toEqual({ code: 1, signal: null });
  });
});
