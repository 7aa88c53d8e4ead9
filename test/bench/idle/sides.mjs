import { HandlerRegistry, QueueService, WorkerPool } from '@orchd/queue';
import { createStorage } from '@orchd/storage';
import { Queue, Worker } from 'bullmq';
import { Logger, makeWorkerUtils, run } from 'graphile-worker';
import { PgBoss } from 'pg-boss';

const SILENT = new Logger(() => () => undefined);

/**
 * Each side has a `producer`, which resolves with `{ enqueue(queue), close }`, and a `worker`, which serves the queues and resolves with
 * `{ close }`. They share no connection, so a job has to wake its worker through the server.
 */
export const SIDES = [
  { name: 'orchd', server: 'Redis', ...orchd((redisUrl) => ({ storage: 'redis', redisUrl })) },
  {
    name: 'BullMQ',
    server: 'Redis',
    async producer(url, [name]) {
      const queue = new Queue(name, { connection: { url } });
      await queue.waitUntilReady();
      return { enqueue: () => queue.add('job', {}), close: () => queue.close() };
    },
    async worker(url, queues, onJob) {
      const workers = queues.map((name) => new Worker(name, async () => onJob(), { connection: { url } }));
      await Promise.all(workers.map((worker) => worker.waitUntilReady()));
      return { close: () => Promise.all(workers.map((worker) => worker.close())) };
    },
  },
  { name: 'orchd', server: 'PostgreSQL', ...orchd((postgresUrl) => ({ storage: 'postgres', postgresUrl })) },
  {
    name: 'pg-boss',
    server: 'PostgreSQL',
    async producer(connectionString, [name]) {
      const boss = await startBoss({ connectionString, supervise: false, schedule: false }, [name]);
      return { enqueue: () => boss.send(name, {}), close: () => boss.stop() };
    },
    async worker(connectionString, queues, onJob) {
      const boss = await startBoss({ connectionString, useListenNotify: true }, queues);
      for (const name of queues) await boss.work(name, async () => onJob());
      return { close: () => boss.stop() };
    },
  },
  {
    name: 'graphile-worker',
    server: 'PostgreSQL',
    async producer(connectionString, [name]) {
      const utils = await makeWorkerUtils({ connectionString, logger: SILENT });
      await utils.migrate();
      return { enqueue: () => utils.addJob(name, {}), close: () => utils.release() };
    },
    async worker(connectionString, queues, onJob) {
      const taskList = Object.fromEntries(queues.map((name) => [name, async () => onJob()]));
      const runner = await run({ connectionString, noHandleSignals: true, taskList, logger: SILENT });
      return { close: () => runner.stop() };
    },
  },
];

function orchd(settingsFor) {
  async function open(url) {
    const storage = await createStorage(settingsFor(url));
    await storage.open();
    return storage;
  }
  return {
    async producer(url, [name]) {
      const storage = await open(url);
      const queue = new QueueService(storage, new HandlerRegistry());
      return { enqueue: () => queue.enqueue({ type: 'job', queue: name, payload: {} }), close: () => storage.close() };
    },
    async worker(url, queues, onJob) {
      const storage = await open(url);
      const registry = new HandlerRegistry();
      registry.register('job', async () => onJob());
      const pool = new WorkerPool(storage, registry, { queues: Object.fromEntries(queues.map((name) => [name, { workers: 1 }])) });
      // The pool only polls schedules if the process has a QueueService.
      new QueueService(storage, registry, {}, pool);
      pool.start();
      return { close: () => pool.finish().then(() => storage.close()) };
    },
  };
}

async function startBoss(options, queues) {
  const boss = new PgBoss({ max: 4, ...options });
  boss.on('error', console.error);
  await boss.start();
  for (const name of queues) await boss.createQueue(name, { notify: true });
  return boss;
}
