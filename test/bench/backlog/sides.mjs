import { HandlerRegistry, QueueService, WorkerPool } from '@orchd/queue';
import { createStorage } from '@orchd/storage';
import { Queue, Worker } from 'bullmq';
import { urlOf } from '../lib/postgres-server.mjs';
import { POSTGRES_SIDES } from './postgres-sides.mjs';

const TYPE = 'benchmark';
const QUEUE = 'rivals';
const BATCH = 500;

/** This is 100 bytes as JSON. */
const PAYLOAD = { text: 'x'.repeat(89) };

/**
 * Adapts each queue to a common interface. `enqueue` adds one job, and `preload` adds many. `wait` starts the workers.
 */
export const SIDES = {
  orchd: (port) => openOrchd(onRedis(port)),
  bullmq: (port) => openBullmq({ connection: { host: '127.0.0.1', port } }),
  ...POSTGRES_SIDES,
  'orchd on PostgreSQL': (port) => openOrchd({ storage: 'postgres', postgresUrl: urlOf(port) }),
};

const onRedis = (port) => ({ storage: 'redis', redisUrl: `redis://127.0.0.1:${port}`, redisPrefix: QUEUE });

async function openOrchd(settings) {
  const storage = await createStorage(settings);
  await storage.open();
  const registry = new HandlerRegistry();
  const queue = new QueueService(storage, registry);
  const request = { type: TYPE, payload: PAYLOAD };
  let pool;
  return {
    enqueue: () => queue.enqueue(request),
    async preload(jobs, batch = BATCH) {
      for (let n = 0; n < jobs; n += batch) await queue.enqueueMany(Array.from({ length: Math.min(batch, jobs - n) }, () => request));
    },
    wait(inFlight, begun) {
      registry.register(TYPE, async () => begun?.());
      pool = new WorkerPool(storage, registry, { workers: inFlight });
      pool.start();
    },
    async close() {
      await pool?.finish();
      await storage.close();
    },
  };
}

async function openBullmq(options) {
  const queue = new Queue(QUEUE, options);
  await queue.waitUntilReady();
  let worker;
  return {
    enqueue: () => queue.add(TYPE, PAYLOAD),
    async preload(jobs, batch = BATCH) {
      for (let n = 0; n < jobs; n += batch) {
        await queue.addBulk(Array.from({ length: Math.min(batch, jobs - n) }, () => ({ name: TYPE, data: PAYLOAD })));
      }
    },
    wait(inFlight, begun) {
      worker = new Worker(QUEUE, async () => begun?.(), { ...options, concurrency: inFlight });
    },
    async close() {
      await worker?.close();
      await queue.close();
    },
  };
}
