// Code that is moved to orchd as the manual advises has to behave as it did before, also under faults.
import { afterEach, describe, expect, it } from '@jest/globals';
import { Test } from '@nestjs/testing';
import { setImmediate } from 'node:timers/promises';
import * as orchd from 'orchd';
import { JobHandler, QueueModule, QueueService, WorkerPool, WorkerPoolModule, type JobOf } from 'orchd/queue';
import { StorageModule } from 'orchd/storage';
import { RedisStorageAdapter } from 'orchd/storage/redis';
import { createTestQueue, ManualClock } from 'orchd/testing';
import { useRedis } from '../../libs/storage/src/adapters/redis/adapter.fixture.js';
import { describeRedis } from '../../libs/storage/src/adapters/redis/redis-server.fixture.js';
import { Guide } from '../harness/guide.js';
import { eventually } from '../harness/index.js';

const HOUR_MS = 3_600_000;
const START = Date.parse('2030-01-01T00:00+09:00');
const log = { debug: () => undefined, warn: () => undefined, error: () => undefined };
const fromBullMQ = new Guide('getting-started/from-bullmq.md');

const opened: { close(): Promise<unknown> }[] = [];
afterEach(async () => {
  for (const queue of opened.splice(0)) await queue.close();
});

async function open(handlers: orchd.CreateQueueOptions['handlers']) {
  const queue = await createTestQueue({ handlers, log, startAt: START });
  opened.push(queue);
  return queue;
}

/** Opens a queue whose handler always throws. `starts` collects the milliseconds from `START` to each call. */
async function openFailing(withHandler: (handle: () => never) => orchd.CreateQueueOptions['handlers']) {
  const starts: number[] = [];
  const queue = await open(
    withHandler(() => {
      starts.push(queue.clock.wallMs() - START);
      throw new Error('no such address');
    }),
  );
  return { queue, starts };
}

describe('a method that had @Cron', () => {
  const guide = new Guide('getting-started/from-nestjs-schedule.md');
  const inTokyo = { Intl: { DateTimeFormat: () => new Intl.DateTimeFormat('en', { timeZone: 'Asia/Tokyo' }) } };
  const load = () => guide.block<{ asCron: (cron: string) => orchd.HandlerOptions }>(0, {}, inTokyo);
  const schedule = (options: orchd.HandlerOptions) => openFailing((handle) => ({ invoices: { ...options, handle } }));

  it('runs once a day in local time, even if it throws', async () => {
    const { asCron } = await load();
    const { queue, starts } = await schedule(asCron('0 3 * * *'));
    await queue.advance(48 * HOUR_MS);
    expect(starts).toEqual([3 * HOUR_MS, 27 * HOUR_MS]);
  });

  it('runs in the given time zone', async () => {
    const { queue, starts } = await schedule(await guide.row('timeZone', await load()));
    await queue.advance(24 * HOUR_MS);
    expect(starts).toEqual([11 * HOUR_MS]);
  });

  it('runs once per interval, even if it throws', async () => {
    const { queue, starts } = await schedule(await guide.row('@Interval', {}));
    await queue.advance(150_000);
    expect(starts).toEqual([60_000, 120_000]);
  });

  it('makes up for a missed run, unless the run expires', async () => {
    async function startsAfterPause(options: orchd.HandlerOptions) {
      const { queue, starts } = await schedule(options);
      await queue.pause('default');
      await queue.advance(5 * HOUR_MS);
      await queue.resume('default');
      await queue.advance(24 * HOUR_MS);
      return starts;
    }
    const { asCron } = await load();
    expect(await startsAfterPause(asCron('0 3 * * *'))).toEqual([5 * HOUR_MS, 27 * HOUR_MS]);
    expect(await startsAfterPause(await guide.row('downtime', { asCron }))).toEqual([27 * HOUR_MS]);
  });
});

describe('a job that ran on Bull', () => {
  const guide = fromBullMQ.section('Bull and `@nestjs/bull`');

  it('waits 1, 3, 7 and 15 times the delay of its backoff', async () => {
    const sendMail = await guide.row<orchd.JobDefinition<null>>('exponential', { defineJob: orchd.defineJob });
    const { queue, starts } = await openFailing((handle) => [sendMail.handler(handle)]);
    await queue.enqueue(sendMail.request(null, { maxAttempts: 5 }));
    await queue.advance(HOUR_MS);
    expect(starts.slice(1).map((start, i) => start - starts[i]!)).toEqual([1000, 3000, 7000, 15_000]);
  });

  it("keeps to its group's quota from the first minute", async () => {
    const sendMail = orchd.defineJob('mail.send', { maxAttempts: 1 });
    const { queue, starts } = await openFailing((handle) => [sendMail.handler(handle)]);
    const request = await guide.row<orchd.JobRequest>('groupKey', { sendMail, data: null, id: 'acme' });
    await queue.enqueueMany(Array.from({ length: 20 }, () => request));
    await queue.advance(59_999);
    expect(starts).toHaveLength(5);
  });
});

describe('a job that ran on BullMQ', () => {
  const sendMail = orchd.defineJob<string>('mail.send', { queue: 'mail', maxAttempts: 1 });

  it('repeats with its data up to its limit, although the application stores it at every start', async () => {
    const payloads: unknown[] = [];
    const queue = await open({ report: (job) => payloads.push(job.payload) });
    const { toId } = await fromBullMQ.block<{ toId: unknown }>(1, {});
    for (let start = 0; start < 3; start++) {
      await fromBullMQ.row('{ repeat', { queue, toId, id: 'ada', data: 7 });
      await queue.advance(6 * 24 * HOUR_MS);
    }
    expect(payloads).toEqual(Array.from({ length: 10 }, () => 7));
  });

  it('keeps the stack frames of its last attempt', async () => {
    const { queue } = await openFailing((handle) => ({ send: handle }));
    const { id } = await queue.enqueue({ type: 'send', maxAttempts: 1 });
    await queue.drain();
    const [innermost] = await fromBullMQ.row<unknown[]>('job.stacktrace', { queue, id });
    expect(JSON.stringify(innermost)).toMatch(/at .*moving\.e2e-spec\.ts:\d+/);
  });

  it('runs in Nest in a queue that is made at run time, and waits while its workers are paused', async () => {
    class MailProcessor {
      @JobHandler(sendMail)
      send(job: JobOf<typeof sendMail>) {
        return job.queue;
      }
    }
    const imports = [
      StorageModule.forRoot({ storage: 'memory' }),
      QueueModule.forRoot(),
      WorkerPoolModule.forRoot({ queues: { mail: 1 } }),
    ];
    const app = await Test.createTestingModule({ imports, providers: [MailProcessor] }).compile();
    app.useLogger(false);
    opened.push(await app.init());
    const [queue, pool] = [app.get(QueueService), app.get(WorkerPool)];
    const row = <T>(label: string) => fromBullMQ.row<T>(label, { queue, pool, sendMail, id: 'acme', data: 'ada' });

    const { id } = await row<{ id: string }>("new Queue('mail-' + id)");
    await row("new Worker('mail-' + id");
    expect(await queue.result(id)).toBe('mail-acme');

    await row('worker.pause()');
    await row('worker.close()');
    const waiting = [await queue.enqueue(sendMail.request('ada')), await row<{ id: string }>("new Queue('mail-' + id)")];
    pool.setWorkers('other', 1);
    await queue.enqueueAndWait(sendMail.request('ada', { queue: 'other' }));
    for (const job of waiting) expect(await queue.get(job.id)).toMatchObject({ state: 'ready' });
  });
});

describeRedis("an application with BullMQ's defaults", () => {
  const redis = useRedis();

  it("enqueues through an outage that outlasts orchd's default", async () => {
    const { storageDefaults } = await fromBullMQ.block<{ storageDefaults: object }>(1, {});
    const clock = new ManualClock(Date.now());
    async function connect(options: object) {
      const adapter = new RedisStorageAdapter({ ...options, url: redis.server.url, clock });
      const queue = await orchd.createQueue({ adapter, log });
      opened.push(queue);
      return queue;
    }
    const queues = [await connect({}), await connect(storageDefaults)];
    await redis.server.kill();
    for (const queue of queues) {
      await eventually('the outage', () =>
        queue.counts('default').then(
          () => false,
          (error: unknown) => orchd.hasCode(error, 'storage_unavailable'),
        ),
      );
    }
    const outcomes = Promise.allSettled(queues.map((queue) => queue.enqueue({ type: 'mail' })));
    await setImmediate();
    clock.advance(60_000);
    await redis.server.begin();
    await eventually('the reconnection', async () => {
      clock.advance(25);
      return (await queues[1]!.counts('default').catch(() => null))?.ready;
    });
    expect(await outcomes).toMatchObject([{ reason: { code: 'storage_unavailable' } }, { status: 'fulfilled' }]);
  });
});
