// The measurements of composition.bench.mjs. Each runs in a child process, on an empty storage.
import { HandlerRegistry, QueueService, WorkerPool } from '@orchd/queue';
import { createStorage } from '@orchd/storage';

const WORKERS = 64;
const BATCH = 1000;
const PAYLOAD = { text: 'x'.repeat(89) };
const MB = 2 ** 20;

const noOp = async () => {};

async function openQueue(settings, handlers) {
  const storage = await createStorage(settings);
  await storage.open();
  const registry = new HandlerRegistry();
  for (const [type, handler] of Object.entries(handlers)) registry.register(type, handler);
  const pool = new WorkerPool(storage, registry, { workers: WORKERS, keepFinished: 0, keepFinishedMs: 0 });
  return { queue: new QueueService(storage, registry, {}, pool), pool };
}

async function inBatches(count, job, send) {
  for (let first = 0; first < count; first += BATCH)
    await send(Array.from({ length: Math.min(BATCH, count - first) }, (_, i) => job(first + i)));
}

function signal() {
  let resolve;
  const promise = new Promise((done) => (resolve = done));
  return { promise, resolve };
}

/** Returns a handler, and a promise of the rate at which it is called after a warm-up. The measurement ends after `runMs`, or after `most` calls. */
function rateMeter(runMs, most) {
  const rate = signal();
  const created = performance.now();
  let calls = 0;
  let start;
  const handler = async () => {
    const now = performance.now();
    calls++;
    if (start === undefined && (calls >= most / 4 || now - created > runMs / 2)) start = { now, calls };
    else if (start !== undefined && (calls >= most || now - start.now > runMs))
      rate.resolve(((calls - start.calls) * 1000) / (now - start.now));
  };
  return { handler, rate: rate.promise };
}

/** Returns no-op jobs per second. Only the first half of the jobs run, so that every job in a group admits another one. */
export async function groupRate({ settings, jobs, groups, runMs, rate }) {
  let meter;
  const { queue, pool } = await openQueue(settings, { job: () => meter.handler() });
  const job = (n) => ({ type: 'job', payload: PAYLOAD, ...(groups > 0 && { group: { key: `tenant-${n % groups}`, limit: 1, rate } }) });
  await inBatches(jobs, job, (batch) => queue.enqueueMany(batch));
  meter = rateMeter(runMs, jobs / 2);
  pool.start();
  return meter.rate;
}

/** Like `groupRate`, for pg-boss. It fetches batches, as in the PostgreSQL benchmark. */
export async function pgBossGroupRate({ settings, jobs, groups, runMs }) {
  const { PgBoss } = await import('pg-boss');
  const boss = new PgBoss({ connectionString: settings.postgresUrl, useListenNotify: true });
  await boss.start();
  await boss.createQueue('job', { notify: true });
  const job = (n) => ({ data: PAYLOAD, group: { id: `tenant-${n % groups}` } });
  await inBatches(jobs, job, (batch) => boss.insert('job', batch));
  const { handler, rate } = rateMeter(runMs, jobs / 2);
  // After a batch that is not full, pg-boss waits for its next poll, so use the shortest interval that it allows.
  const polling = { pollingIntervalSeconds: 0.5, notifyPollingIntervalSeconds: 0.5 };
  await boss.work('job', { batchSize: WORKERS, burstWhenBatchFull: true, groupConcurrency: 1, ...polling }, (batch) =>
    Promise.all(batch.map(handler)),
  );
  return rate;
}

/** Returns the milliseconds until the only job of a small group starts, while the workers are busy with a large group. */
export async function smallGroupDelay({ settings, jobs }) {
  const [busy, started] = [signal(), signal()];
  let handled = 0;
  const large = async () => {
    if (++handled === BATCH) busy.resolve();
  };
  const { queue, pool } = await openQueue(settings, { large, small: async () => started.resolve(performance.now()) });
  const job = () => ({ type: 'large', payload: PAYLOAD, group: { key: 'large', limit: 50 } });
  await inBatches(jobs, job, (batch) => queue.enqueueMany(batch));
  pool.start();
  await busy.promise;
  const start = performance.now();
  await queue.enqueue({ type: 'small', group: { key: 'small', limit: 50 } });
  return (await started.promise) - start;
}

function* childRequests(count) {
  for (let n = 0; n < count; n++) yield { type: 'child', payload: PAYLOAD };
}

/** Returns the seconds from enqueueing a parent until it has read the outcomes of its children, and the most live heap in that time. */
export async function family({ settings, children, sampleHeap }) {
  const finished = signal();
  let heapMb = 0;
  const sample = (n) => {
    if (!sampleHeap || n % (children / 10) !== 0) return;
    globalThis.gc();
    heapMb = Math.max(heapMb, process.memoryUsage().heapUsed / MB);
  };
  let handled = 0;
  const parent = async (_, ctx) => {
    let done = 0;
    for await (const { state } of await ctx.children('all', childRequests(children))) if (state === 'done') sample(++done);
    finished.resolve(done);
  };
  const { queue, pool } = await openQueue(settings, { parent, child: async () => sample(++handled) });
  pool.start();
  const start = performance.now();
  await queue.enqueue({ type: 'parent' });
  const done = await finished.promise;
  if (done !== children) throw new Error(`the parent saw ${done} of ${children} children`);
  return { seconds: (performance.now() - start) / 1000, heapMb };
}

/** Like `family`, for a BullMQ flow. */
export async function bullmqFlow({ settings, children }) {
  const { FlowProducer, Worker } = await import('bullmq');
  const connection = { host: '127.0.0.1', port: Number(new URL(settings.redisUrl).port) };
  const finished = signal();
  const handler = async (job) => (job.name === 'parent' ? finished.resolve(Object.keys(await job.getChildrenValues()).length) : noOp());
  const producer = new FlowProducer({ connection });
  await Promise.all([producer.waitUntilReady(), new Worker('flow', handler, { connection, concurrency: WORKERS }).waitUntilReady()]);
  const start = performance.now();
  const child = () => ({ name: 'child', queueName: 'flow', data: PAYLOAD });
  await producer.add({ name: 'parent', queueName: 'flow', children: Array.from({ length: children }, child) });
  const done = await finished.promise;
  if (done !== children) throw new Error(`the parent saw ${done} of ${children} children`);
  return { seconds: (performance.now() - start) / 1000 };
}

/** Returns the milliseconds of each step, and of an enqueue next to it as the cost of one durable write. */
export async function stepTimes({ settings, steps }) {
  const finished = signal();
  const timed = async (call) => {
    const start = performance.now();
    await call();
    return performance.now() - start;
  };
  const job = async (_, ctx) => {
    const times = { step: [], enqueue: [] };
    for (let n = 0; n < steps; n++) {
      times.step.push(await timed(() => ctx.step(`step ${n}`, async () => PAYLOAD)));
      times.enqueue.push(await timed(() => queue.enqueue({ type: 'later', payload: PAYLOAD, delayMs: 3_600_000 })));
    }
    finished.resolve(times);
  };
  const { queue, pool } = await openQueue(settings, { job, later: noOp });
  pool.start();
  await queue.enqueue({ type: 'job' });
  return finished.promise;
}
