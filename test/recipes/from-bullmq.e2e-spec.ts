// Each scenario runs on BullMQ, and on orchd as docs/getting-started/from-bullmq.md maps it. Both must lead to the same observation.
import { afterEach, beforeEach, expect, it } from '@jest/globals';
import * as nest from '@nestjs/common';
import { Test } from '@nestjs/testing';
import * as bullmq from 'bullmq';
import { Redis } from 'ioredis';
import * as crypto from 'node:crypto';
import { once } from 'node:events';
import * as orchd from 'orchd';
import * as orchdNest from 'orchd/queue';
import { StorageModule } from 'orchd/storage';
import { createTestQueue } from 'orchd/testing';
import { moveFromBullMQ } from '../../examples/switching/src/from-bullmq.js';
import { useRedis } from '../../libs/storage/src/adapters/redis/adapter.fixture.js';
import { describeRedis } from '../../libs/storage/src/adapters/redis/redis-server.fixture.js';
import { eventually } from '../harness/index.js';
import { Guide } from '../harness/guide.js';

const HOUR_MS = 3_600_000;

interface PageHelpers {
  readonly storageDefaults: { outageWaitMs: number };
  readonly queueDefaults: orchd.CreateQueueOptions;
  readonly workerDefaults: orchd.CreateQueueOptions;
  readonly toPriority: (priority?: number) => number;
  readonly toId: (queueName: string, jobId: string) => string;
  readonly addOnce: (queue: orchd.QueueService, request: orchd.JobRequest) => Promise<void>;
}

interface PageModule {
  readonly sendMail: orchd.JobDefinition<{ to: string }>;
  readonly sendDigest: orchd.JobDefinition<{ userId: number }>;
  readonly MailModule: nest.Type;
}

const guide = new Guide('getting-started/from-bullmq.md');
const IMPORTS: Record<string, unknown> = { orchd, 'orchd/queue': orchdNest, '@nestjs/common': nest, 'node:crypto': crypto };

const { storageDefaults, queueDefaults, workerDefaults, toPriority, toId, addOnce } = await guide.block<PageHelpers>(1, IMPORTS);

const row = <T>(label: string, variables: object) =>
  guide.row<T>(label, { addOnce, sendMail: orchd.defineJob('send', { queue: 'mail' }), id: 'ada', ...variables });

const ignore = (): void => undefined;

function fail(): never {
  throw new Error('no such address');
}

const hoursUntil = (timestamp: number): number => Math.round(((timestamp - Date.now()) / HOUR_MS) * 10) / 10;

describeRedis('docs/getting-started/from-bullmq.md', () => {
  const redis = useRedis();
  const opened: { close(): Promise<void> }[] = [];
  /** The handlers of a scenario record their observations here. */
  let seen: unknown[];

  beforeEach(async () => {
    seen = [];
    await redis.server.do('FLUSHALL');
  });
  afterEach(async () => {
    for (const each of opened.splice(0).reverse()) await each.close();
  });

  const connection = () => ({ connection: { host: '127.0.0.1', port: redis.server.port } });

  async function ready<T extends { close(): Promise<void>; waitUntilReady(): Promise<unknown> }>(client: T): Promise<T> {
    opened.push(client);
    await client.waitUntilReady();
    return client;
  }

  const bullQueue = (name = 'mail') => ready(new bullmq.Queue<unknown>(name, connection()));
  const bullWorker = (run: (job: bullmq.Job<unknown>, token?: string) => unknown, options: Partial<bullmq.WorkerOptions> = {}) =>
    ready(new bullmq.Worker<unknown>('mail', async (job, token) => run(job, token), { ...options, ...connection() }));

  /** The queue `mail` runs nothing until `workerPool.start()` is called. */
  async function orchdQueue(handle: orchd.HandlerFunction, options: orchd.HandlerOptions = {}): Promise<orchd.Queue> {
    const queue = await orchd.createQueue({
      ...queueDefaults,
      ...workerDefaults,
      storage: 'redis',
      redisUrl: redis.server.url,
      queues: { mail: 1, other: 1 },
      handlers: { send: { ...options, queue: 'mail', handle } },
      autoStart: false,
      log: { debug: ignore, warn: ignore, error: ignore },
    });
    opened.push(queue);
    return queue;
  }

  const bullFinished = (queue: bullmq.Queue<unknown>, count: number) =>
    eventually(`${count} finished jobs`, async () => (await queue.getJobCountByTypes('completed', 'failed')) === count);

  async function orchdFinished(queue: orchd.Queue, count: number): Promise<void> {
    await eventually(`${count} finished jobs`, async () => {
      const { done, dead } = await queue.counts('mail');
      return done + dead === count;
    });
  }

  function scenario(title: string, expected: unknown[], sides: Record<'bullmq' | 'orchd', () => Promise<void>>): void {
    it(title, async () => {
      const observed: Record<string, unknown> = {};
      for (const [name, run] of Object.entries(sides)) {
        seen = [];
        await run();
        observed[name] = seen;
      }
      expect(observed).toEqual({ bullmq: expected, orchd: expected });
    });
  }

  const failures = [1, 2, 3].map((attempt) => `attempt ${attempt} failed: no such address`);
  scenario("applies a queue's defaults to each name of a processor, and calls its listener", ['a digest for user 7', ...failures, [0, 1]], {
    async bullmq() {
      const defaultJobOptions = { attempts: 3, removeOnComplete: true, removeOnFail: 1000 };
      const queue = await ready(new bullmq.Queue<unknown>('mail', { ...connection(), defaultJobOptions }));
      const worker = await bullWorker((job) => (job.name === 'digest' ? seen.push(`a digest for user ${String(job.data)}`) : fail()));
      worker.on('failed', (job, error) => seen.push(`attempt ${job!.attemptsMade} failed: ${error.message}`));
      await queue.add('digest', 7);
      await queue.add('send', 'nobody');
      await eventually('three failures', async () => seen.length === 4);
      seen.push([await queue.getCompletedCount(), await queue.getFailedCount()]);
    },
    async orchd() {
      const { MailModule, sendMail, sendDigest } = await guide.block<PageModule>(0, IMPORTS, {
        console: { log: (line: string) => seen.push(line) },
      });
      const imports = [
        StorageModule.forRoot({ ...storageDefaults, storage: 'redis', redisUrl: redis.server.url }),
        orchdNest.QueueModule.forRoot(queueDefaults),
        orchdNest.WorkerPoolModule.forRoot(workerDefaults),
        MailModule,
      ];
      const app = await Test.createTestingModule({ imports }).compile();
      app.useLogger(false);
      opened.push(await app.init());
      const queue = app.get(orchdNest.QueueService);
      await queue.enqueue(sendDigest.request({ userId: 7 }));
      await queue.enqueue(sendMail.request({ to: 'nobody' }));
      await eventually('three failures', async () => seen.length === 4);
      const { done, dead } = await queue.counts('mail');
      seen.push([done, dead]);
    },
  });

  scenario('makes one attempt by default, and more if the job asks for them', ['once 0', 'thrice 0', 'thrice 1', 'thrice 2'], {
    async bullmq() {
      const queue = await bullQueue();
      await queue.add('send', 'once');
      await queue.add('send', 'thrice', { attempts: 3 });
      await bullWorker((job) => seen.push(`${String(job.data)} ${job.attemptsMade}`) && fail());
      await bullFinished(queue, 2);
    },
    async orchd() {
      const queue = await orchdQueue((job) => seen.push(`${String(job.payload)} ${job.attempts}`) && fail());
      await queue.enqueue({ type: 'send', payload: 'once' });
      await queue.enqueue({ type: 'send', payload: 'thrice', maxAttempts: 3 });
      queue.workerPool!.start();
      await orchdFinished(queue, 2);
    },
  });

  scenario('doubles the backoff beyond an hour, without jitter', [1, 2, 4], {
    async bullmq() {
      const queue = await bullQueue();
      const { id } = await queue.add('send', null, { attempts: 9, backoff: { type: 'exponential', delay: HOUR_MS } });
      await bullWorker(fail);
      for (const attempts of [1, 2, 3]) {
        await eventually('a failure', async () => (await queue.getJob(id!))!.attemptsMade === attempts);
        const job = (await queue.getJob(id!))!;
        seen.push(hoursUntil(job.processedOn! + job.delay));
        await job.promote();
      }
    },
    async orchd() {
      const queue = await orchdQueue(fail, { backoff: { delayMs: (attempt) => HOUR_MS * 2 ** (attempt - 1) } });
      const { id } = await queue.enqueue({ type: 'send', maxAttempts: 9 });
      queue.workerPool!.start();
      for (const attempts of [1, 2, 3]) {
        await eventually('a failure', async () => (await queue.get(id))!.attempts === attempts);
        seen.push(hoursUntil((await queue.get(id))!.runAt));
        await queue.runNow(id);
      }
    },
  });

  scenario('postpones a job without using an attempt, and does not retry an unrecoverable error', [0, 0, 0], {
    async bullmq() {
      const queue = await bullQueue();
      await queue.add('send', null, { attempts: 5 });
      await bullWorker(
        async (job, token) => {
          const run = seen.push(job.attemptsMade);
          if (run === 3) throw new bullmq.UnrecoverableError('no');
          await (run === 1 ? job.moveToDelayed(Date.now() + 20, token) : queue.rateLimit(20));
          throw run === 1 ? new bullmq.DelayedError() : new bullmq.RateLimitError();
        },
        { limiter: { max: 100, duration: 20 } },
      );
      await bullFinished(queue, 1);
    },
    async orchd() {
      const errors = [new orchd.SnoozeJob(20), new orchd.RateLimited(20), new orchd.DiscardJob('no')];
      const queue = await orchdQueue((job) => Promise.reject(errors[seen.push(job.attempts) - 1]!));
      await queue.enqueue({ type: 'send', maxAttempts: 5 });
      queue.workerPool!.start();
      await orchdFinished(queue, 1);
    },
  });

  const priorities = [10, 1, undefined, 2];
  scenario('runs a job without a priority first, and then the lowest number', ['none', 1, 2, 10], {
    async bullmq() {
      const queue = await bullQueue();
      for (const priority of priorities) await queue.add('send', priority ?? 'none', { priority });
      await bullWorker((job) => seen.push(job.data));
      await bullFinished(queue, 4);
    },
    async orchd() {
      const queue = await orchdQueue((job) => seen.push(job.payload));
      for (const priority of priorities) await queue.enqueue({ type: 'send', payload: priority ?? 'none', priority: toPriority(priority) });
      queue.workerPool!.start();
      await orchdFinished(queue, 4);
    },
  });

  scenario('counts and drains one queue, and keeps its delayed jobs', [[2, 1], [0, 1], 1], {
    async bullmq() {
      const [queue, other] = [await bullQueue(), await bullQueue('other')];
      for (const delay of [0, 0, HOUR_MS]) await queue.add('send', null, { delay });
      await other.add('send', null);
      const counts = () => queue.getJobCounts().then(({ waiting, delayed }) => [waiting, delayed]);
      seen.push(await counts());
      await queue.drain();
      seen.push(await counts(), await other.getWaitingCount());
    },
    async orchd() {
      const queue = await orchdQueue(fail);
      for (const delayMs of [0, 0, HOUR_MS]) await queue.enqueue({ type: 'send', delayMs });
      await queue.enqueue({ type: 'send', queue: 'other' });
      const counts = () => queue.counts('mail').then(({ ready, delayed }) => [ready, delayed]);
      seen.push(await counts());
      await queue.purge({ queue: 'mail', states: ['ready'] });
      seen.push(await counts(), (await queue.counts('other')).ready);
    },
  });

  scenario('resolves a wait with the result, and rejects it if the job fails', ['sent', 'rejected: no such address'], {
    async bullmq() {
      const [queue, events] = [await bullQueue(), await ready(new bullmq.QueueEvents('mail', { ...connection(), lastEventId: '0' }))];
      await bullWorker((job) => (job.data ? 'sent' : fail()));
      for (const data of [true, false]) {
        const job = await queue.add('send', data);
        seen.push(await job.waitUntilFinished(events).catch((error: Error) => `rejected: ${error.message}`));
      }
    },
    async orchd() {
      const queue = await orchdQueue((job) => (job.payload ? 'sent' : fail()));
      queue.workerPool!.start();
      const send = orchd.defineJob<boolean, string>('send', { queue: 'mail' });
      for (const payload of [true, false]) {
        const result = queue.enqueueAndWait(send.request(payload));
        seen.push(await result.catch((error: orchd.JobFailedError) => `rejected: ${error.job.error!.message}`));
      }
    },
  });

  scenario('pages through failed jobs, the latest first', [[5, 4], [3, 2], [1]], {
    async bullmq() {
      const queue = await bullQueue();
      for (const data of [1, 2, 3, 4, 5]) await queue.add('send', data);
      await bullWorker(fail);
      await bullFinished(queue, 5);
      for (const start of [0, 2, 4]) seen.push((await queue.getFailed(start, start + 1)).map((job) => job.data));
    },
    async orchd() {
      const queue = await orchdQueue(fail);
      for (const payload of [1, 2, 3, 4, 5]) await queue.enqueue({ type: 'send', payload });
      queue.workerPool!.start();
      await orchdFinished(queue, 5);
      let cursor: string | undefined;
      do {
        const { jobs, nextCursor } = await queue.list({ queue: 'mail', state: 'dead', order: 'ended', limit: 2, cursor });
        seen.push(jobs.map((job) => job.payload));
        cursor = nextCursor ?? undefined;
      } while (cursor);
    },
  });

  /** Returns the state of a job with one attempt whose handler throws during a shutdown. */
  async function stateAfterShutdown(options: orchd.HandlerOptions): Promise<string> {
    const queue = await orchdQueue(async (_job, ctx) => {
      const closing = once(ctx.shutdown, 'abort');
      void queue.close();
      await closing;
      fail();
    }, options);
    const started = new Promise((resolve) => queue.on('started', resolve));
    const { id } = await queue.enqueue({ type: 'send' });
    queue.workerPool!.start();
    await started;
    await queue.close();
    return (await (await orchdQueue(fail)).get(id))!.state;
  }

  it('repeats a job that fails during a shutdown, unless it has atMostOnce, whereas BullMQ never does', async () => {
    const queue = await bullQueue();
    const worker = await bullWorker(() => {
      void worker.close();
      fail();
    });
    await queue.add('send', null);
    await bullFinished(queue, 1);
    expect(await queue.getFailedCount()).toBe(1);

    expect(await stateAfterShutdown({ atMostOnce: true })).toBe('dead');
    expect(await stateAfterShutdown({ maxRequeues: 0 })).toBe('ready');
  });

  const jobId = 'ada+news@example.org';
  scenario('ignores a reused id within one queue, until its job is removed', ['first', 'other', 'third'], {
    async bullmq() {
      const [queue, other] = [await bullQueue(), await bullQueue('other')];
      for (const data of ['first', 'second']) await queue.add('send', data, { jobId });
      await other.add('send', 'other', { jobId });
      seen.push((await queue.getJob(jobId))!.data, (await other.getJob(jobId))!.data);
      await (await queue.getJob(jobId))!.remove();
      await queue.add('send', 'third', { jobId });
      seen.push((await queue.getJob(jobId))!.data);
    },
    async orchd() {
      const [queue, id, otherId] = [await orchdQueue(fail), toId('mail', jobId), toId('other', jobId)];
      for (const payload of ['first', 'second']) await addOnce(queue, { type: 'send', id, payload });
      await addOnce(queue, { type: 'send', queue: 'other', id: otherId, payload: 'other' });
      seen.push((await queue.get(id))!.payload, (await queue.get(otherId))!.payload);
      await queue.delete(id);
      await addOnce(queue, { type: 'send', id, payload: 'third' });
      seen.push((await queue.get(id))!.payload);
    },
  });

  scenario('frees the id of a job that is removed when it completes', [1, 2], {
    async bullmq() {
      const queue = await bullQueue();
      await bullWorker((job) => seen.push(job.data));
      for (const data of [1, 2]) {
        await queue.add('send', data, { jobId, removeOnComplete: true });
        await eventually('the removal', async () => !(await queue.getJob(jobId)));
      }
    },
    async orchd() {
      const [queue, id] = [await orchdQueue((job) => seen.push(job.payload)), toId('mail', jobId)];
      queue.workerPool!.start();
      for (const payload of [1, 2]) {
        await addOnce(queue, { type: 'send', id, payload, removeOnDone: true });
        await eventually('the removal', async () => !(await queue.get(id)));
      }
    },
  });

  scenario('deduplicates until the job has finished', [1, 3], {
    async bullmq() {
      const queue = await bullQueue();
      for (const data of [1, 2]) await queue.add('send', data, { deduplication: { id: 'ada' } });
      await bullWorker((job) => seen.push(job.data));
      await bullFinished(queue, 1);
      await queue.add('send', 3, { deduplication: { id: 'ada' } });
      await bullFinished(queue, 2);
    },
    async orchd() {
      const queue = await orchdQueue((job) => seen.push(job.payload));
      for (const payload of [1, 2]) await queue.enqueue({ type: 'send', payload, unique: { key: 'ada' } });
      queue.workerPool!.start();
      await orchdFinished(queue, 1);
      await queue.enqueue({ type: 'send', payload: 3, unique: { key: 'ada' } });
      await orchdFinished(queue, 2);
    },
  });

  scenario('debounces to one delayed job with the last data', [3], {
    async bullmq() {
      const queue = await bullQueue();
      const deduplication = { id: 'ada', ttl: HOUR_MS, extend: true, replace: true };
      for (const data of [1, 2, 3]) await queue.add('send', data, { delay: HOUR_MS, deduplication });
      seen = (await queue.getDelayed()).map((job) => job.data);
    },
    async orchd() {
      const queue = await orchdQueue(fail);
      for (const payload of [1, 2, 3])
        await queue.enqueue({ type: 'send', payload, debounce: { key: 'ada', ms: HOUR_MS, maxMs: 86_400_000 } });
      seen = (await queue.list({ queue: 'mail', state: 'delayed' })).jobs.map((job) => job.payload);
    },
  });

  const families = [
    [1, 2],
    [3, 0],
  ];
  scenario("gives a parent its children's results, and fails it if a child fails", [[10, 20], 'failed: 2'], {
    async bullmq() {
      const [queue, flow] = [await bullQueue(), await ready(new bullmq.FlowProducer(connection()))];
      for (const family of families) {
        const children = family.map((n) => ({ name: 'send', queueName: 'mail', data: { n }, opts: { failParentOnFailure: true } }));
        await flow.add({ name: 'parent', queueName: 'mail', children });
      }
      await bullWorker(async (job) =>
        job.name === 'parent'
          ? seen.push(Object.values(await job.getChildrenValues()).sort())
          : (job.data as { n: number }).n * 10 || fail(),
      );
      await bullFinished(queue, 6);
      seen.push(`failed: ${await queue.getFailedCount()}`);
    },
    async orchd() {
      const queue = await orchdQueue(async (job, ctx) =>
        job.payload === null ? seen.push(await ctx.outcomes().results()) : Number(job.payload) * 10 || fail(),
      );
      for (const family of families) await queue.enqueue({ type: 'send', children: family.map((payload) => ({ type: 'send', payload })) });
      queue.workerPool!.start();
      await orchdFinished(queue, 6);
      seen.push(`failed: ${(await queue.counts('mail')).dead}`);
    },
  });

  const cron = '0 3 1 1 *';
  scenario('runs a schedule at the same time in a time zone', ['12-31T18:00:00.000Z'], {
    async bullmq() {
      const queue = await bullQueue();
      await queue.upsertJobScheduler('yearly', { pattern: cron, tz: 'Asia/Tokyo' });
      seen.push(new Date((await queue.getJobScheduler('yearly'))!.next!).toISOString().slice(5));
    },
    async orchd() {
      const queue = await orchdQueue(fail);
      const { nextAt } = await queue.schedules.put('yearly', { type: 'send', cron, timeZone: 'Asia/Tokyo', overlap: 'skip' });
      seen.push(new Date(nextAt!).toISOString().slice(5));
    },
  });

  it('connects with any password, and keeps the jobs of two prefixes apart', async () => {
    const password = 'a/b@c%d#e';
    const admin = new Redis(redis.server.url);
    await admin.config('SET', 'requirepass', password);
    async function open(prefix: string): Promise<orchd.Queue> {
      const given = { ...connection().connection, password, db: 2, prefix };
      const options = { ...(await row<object>('host, port', given)), ...(await row<object>('`prefix`', given)) };
      const queue = await orchd.createQueue({ storage: 'redis', ...options });
      opened.push(queue);
      return queue;
    }
    try {
      const [production, staging] = [await open('shop:production'), await open('{shop:staging}')];
      const { id } = await production.enqueue({ type: 'send' });
      expect([(await production.get(id))?.id, await staging.get(id)]).toEqual([id, null]);
      expect(await admin.info('keyspace')).toContain('db2:');
    } finally {
      await admin.config('SET', 'requirepass', '');
      await admin.quit();
    }
  });

  it("prunes the records of a schedule's removed runs", async () => {
    let declared!: { name: string };
    const QueueModule = { forFeature: (options: typeof declared) => (declared = options) };
    const { sendDigest } = await guide.block<PageModule>(0, { ...IMPORTS, 'orchd/queue': { ...orchdNest, QueueModule } });
    const { name, ...mail } = declared;
    const queue = await createTestQueue({ ...workerDefaults, queues: { [name]: mail }, handlers: [sendDigest.handler(ignore)] });
    opened.push(queue);
    await queue.schedules.put('digest', { type: sendDigest.type, everyMs: HOUR_MS });
    await queue.advance(72 * HOUR_MS);
    expect([24, 25]).toContain((await queue.counts(name)).done);
  });

  it('throttles to one job per minute, although finished jobs are removed and the data differs', async () => {
    const queue = await orchdQueue((job) => seen.push(job.payload), { removeOnDone: true });
    queue.workerPool!.start();
    for (const second of [0, 1, 59, 60, 61]) {
      await row('ttl: 60_000', { queue, data: second, Date: { now: () => second * 1000 } });
      await queue.untilEmpty();
    }
    expect(seen).toEqual([0, 60]);
  });

  it("lets an urgent job and another tenant overtake a tenant's backlog", async () => {
    const queue = await orchdQueue((job) => seen.push(job.payload));
    for (const job of [{ data: 1 }, { data: 2 }, { data: 3 }, { data: 'other', id: 'bob' }, { data: 'urgent', priority: 9 }])
      await queue.enqueue(await row<orchd.JobRequest>('A priority computed', { priority: 5, ...job }));
    queue.workerPool!.start();
    await orchdFinished(queue, 5);
    expect(seen).toEqual(['urgent', 1, 2, 'other', 3]);
  });

  const batch = [
    { key: 'a', delay: 0 },
    { key: 'a', delay: 1 },
    { key: 'b', delay: HOUR_MS },
  ];
  scenario('skips the duplicates of a batch, and lists the jobs of several states', [0, HOUR_MS], {
    async bullmq() {
      const queue = await bullQueue();
      await queue.addBulk(batch.map(({ key, delay }) => ({ name: 'send', data: delay, opts: { delay, deduplication: { id: key } } })));
      seen = (await queue.getJobs(['waiting', 'delayed'])).map((job) => job.data);
    },
    async orchd() {
      const queue = await orchdQueue(fail);
      await queue.enqueueMany(batch.map(({ key, delay }) => ({ type: 'send', payload: delay, delayMs: delay, unique: { key } })));
      seen = (await row<{ jobs: orchd.Job[] }>('queue.getJobs', { queue })).jobs.map((job) => job.payload);
    },
  });

  it('reports whether an empty queue is paused', async () => {
    const queue = await orchdQueue(fail);
    for (const name of ['other', 'mail']) {
      await queue.pause(name);
      seen.push(await row('isPaused', { queue }));
    }
    expect(seen).toEqual([false, true]);
  });

  it('moves unfinished jobs, schedulers and a run that was missed during the switch, even if it is repeated', async () => {
    const old = await bullQueue();
    const waiting = Array.from({ length: 1001 }, (_, i) => `waiting ${i}`);
    await old.addBulk(waiting.map((data) => ({ name: 'send', data })));
    await (await bullWorker(fail, { autorun: false, skipStalledCheck: true })).getNextJob('lost');
    await old.add('send', 'prioritized', { priority: 2 });
    const delayed = await old.add('send', 'delayed', { jobId, delay: HOUR_MS, timestamp: Date.now() - HOUR_MS / 2 });
    await delayed.changeDelay(2 * HOUR_MS);
    await old.upsertJobScheduler('hourly', { every: HOUR_MS, limit: 3 }, { name: 'send', data: 'missed' });
    await old.upsertJobScheduler('yearly', { pattern: cron, tz: 'Asia/Tokyo' }, { name: 'send', data: 'future' });

    const queue = await orchdQueue((job) => seen.push(job.payload));
    const toRequest = (type: string, payload: unknown, { priority }: bullmq.JobsOptions) => ({
      type,
      payload,
      priority: toPriority(priority),
    });
    await moveFromBullMQ(old, queue, { toId, toRequest });
    await moveFromBullMQ(old, queue, { toId, toRequest });
    queue.workerPool!.start();
    await queue.untilEmpty();

    expect(seen).toEqual([...waiting, 'missed', 'prioritized']);
    const { jobs } = await queue.list({ state: 'delayed' });
    expect(jobs.map(({ id, runAt }) => [id, hoursUntil(runAt)])).toEqual([[toId('mail', jobId), 2]]);
    expect(await queue.schedules.list()).toMatchObject([
      { name: 'mail:hourly', nextAt: (await old.getJobScheduler('hourly'))!.next! + HOUR_MS, maxRuns: 2 },
      { name: 'mail:yearly', nextAt: (await old.getJobScheduler('yearly'))!.next, payload: 'future' },
    ]);
  });
});
