// The same few operations for each library. `work` starts workers with their own connections, and resolves with a function that stops them.
import { createRequire } from 'node:module';
import { join } from 'node:path';

const PAYLOAD = { to: 'ada@example.org', text: 'x'.repeat(200) };
const REQUEST = { type: 'job', payload: PAYLOAD };

export const LIBRARIES = {
  orchd: async (settings) => orchd(await import('orchd'), settings),
  baseline: (settings) => orchd({ createQueue: baselineQueue }, settings),

  async BullMQ({ redisUrl, postgresUrl }) {
    const { createPostgresBackend, Queue, QueueEvents, Worker } = await import('bullmq');
    const options = { connection: redisUrl ? { url: redisUrl } : { connectionString: postgresUrl, migrate: true } };
    const backend = redisUrl ? [] : [createPostgresBackend];
    const queue = new Queue('job', options, ...backend);
    await queue.waitUntilReady();
    let events;
    return {
      enqueue: () => queue.add('job', PAYLOAD),
      enqueueMany: (count) => queue.addBulk(Array(count).fill({ name: 'job', data: PAYLOAD })),
      count: async () => (await queue.getJobCounts()).waiting,
      async call() {
        if (events === undefined) await (events = new QueueEvents('job', options, ...backend)).waitUntilReady();
        return (await queue.add('job', PAYLOAD)).waitUntilFinished(events);
      },
      async work(concurrency, handler) {
        const worker = new Worker('job', handler, { ...options, concurrency }, ...backend);
        return () => worker.close();
      },
    };
  },

  'graphile-worker': (settings) => graphile(settings, {}),
  'graphile-worker, batched': (settings) =>
    graphile(settings, { preset: { worker: { localQueue: { size: 128 }, completeJobBatchDelay: 0, failJobBatchDelay: 0 } } }),
};

async function orchd({ createQueue }, settings) {
  // Only one queue can open a directory, so that queue has both the callers and the workers.
  let queue = settings.dataDir ? null : await createQueue(settings);
  return {
    enqueue: (transaction) => (transaction ? queue.enqueue(REQUEST, { transaction }) : queue.enqueue(REQUEST)),
    enqueueMany: (count) => queue.enqueueMany(Array(count).fill(REQUEST)),
    count: async () => (await queue.counts('default')).ready,
    call: async () => queue.result((await queue.enqueue(REQUEST)).id),
    async work(workers, job) {
      const worker = await createQueue({ ...settings, workers, handlers: { job } });
      queue ??= worker;
      return () => worker.close();
    },
  };
}

/** Uses the classes of the checkout in `BENCH_BASELINE`, because version 0.2.0 has no `createQueue`. */
async function baselineQueue({ workers, handlers, ...settings }) {
  const load = createRequire(join(process.env.BENCH_BASELINE, 'package.json'));
  const { HandlerRegistry, QueueService, WorkerPool } = load('@orchd/queue');
  const storage = await load('@orchd/storage').createStorage(settings);
  await storage.open();
  const registry = new HandlerRegistry();
  registry.register('job', handlers.job);
  const pool = new WorkerPool(storage, registry, { workers });
  pool.start();
  return new QueueService(storage, registry, {}, pool);
}

async function graphile({ postgresUrl: connectionString }, options) {
  const { Logger, makeWorkerUtils, run } = await import('graphile-worker');
  const logger = new Logger(() => () => undefined);
  const utils = await makeWorkerUtils({ connectionString, logger });
  await utils.migrate();
  return {
    enqueue: (transaction) =>
      transaction?.query("SELECT graphile_worker.add_job('job', $1::json)", [JSON.stringify(PAYLOAD)]) ?? utils.addJob('job', PAYLOAD),
    enqueueMany: (count) => utils.addJobs(Array(count).fill({ identifier: 'job', payload: PAYLOAD })),
    async work(concurrency, job) {
      const runner = await run({ connectionString, concurrency, logger, taskList: { job }, ...options });
      return () => runner.stop();
    },
  };
}
