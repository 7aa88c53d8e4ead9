// The same operations on orchd and on BullMQ. The actions run in order, and `count` resolves with the number of jobs that one has changed.
import assert from 'node:assert/strict';
import { setImmediate } from 'node:timers/promises';
import { loadPackage } from '../lib/checkouts.mjs';

const PAGE = 1000;
const WORKERS = 200;
/** orchd stores at most six frames, so a longer trace would add work only for BullMQ. */
const FRAMES = 6;
const FRAME = '    at MailService.send (/srv/shop/dist/notifications/mail/mail.service.js:142:19)';

/** The stack trace is fixed, because its size would otherwise depend on the library and on the path of the checkout. */
function callProvider() {
  const error = new Error('the provider is down');
  error.stack = [String(error), ...Array(FRAMES).fill(FRAME)].join('\n');
  throw error;
}

export async function orchd(settings, checkout) {
  const [{ HandlerRegistry, QueueService, WorkerPool }, { causeOf }, { createStorage }] = await Promise.all(
    ['@orchd/queue', '@orchd/queue/internal', '@orchd/storage'].map((name) => loadPackage(name, checkout)),
  );
  const storage = await createStorage(settings);
  await storage.open();
  const queue = new QueueService(storage, new HandlerRegistry());

  async function failAll(jobs) {
    const registry = new HandlerRegistry();
    const pool = new WorkerPool(storage, registry, { queues: { mail: { workers: WORKERS } } });
    let started = 0;
    await new Promise((resolve) => {
      registry.register('mail', {
        handle() {
          if (++started === jobs) resolve();
          callProvider();
        },
      });
      pool.start();
    });
    // A failure during a shutdown does not count.
    await setImmediate();
    await pool.finish();
  }

  let byError;
  async function failAndFindCause(jobs) {
    await failAll(jobs);
    const [dead] = (await queue.list({ state: 'dead', limit: 1 })).jobs;
    byError = causeOf ? { cause: causeOf(dead).digest } : { error: dead.error.message };
  }

  async function assertStackTrace() {
    const { jobs } = await queue.search({ meta: { order: '0' } });
    const { log } = await queue.get(jobs[0].id);
    assert.equal(log.join().match(/MailService/g)?.length, 2 * FRAMES, 'a job must keep both of its stack traces');
  }

  const step = (action, state, narrowing = () => ({})) => {
    let report;
    const run = async () =>
      (report = await queue.bulk(action, { queue: 'mail', states: [state], ...narrowing() }, { onProgress: () => undefined }));
    return { action, run, count: () => report.count };
  };
  return {
    add: (orders, delayMs, note) =>
      queue.enqueueMany(
        orders.map((order) => ({ type: 'mail', queue: 'mail', payload: { order, note }, meta: { order }, delayMs, maxAttempts: 1 })),
      ),
    addOther: () => queue.enqueue({ type: 'other' }),
    find: async (order) => (await queue.search({ meta: { order } })).jobs.length,
    findByPayload: async (order) => (await queue.search({ payload: `order:${order}` })).jobs.length,
    actions: (jobs) => [
      step('run', 'delayed'),
      { ...step('retry', 'dead'), prepare: () => failAll(jobs) },
      { ...step('retry', 'dead', () => byError), action: 'cause', prepare: () => failAndFindCause(jobs) },
      step('cancel', 'ready'),
      { ...step('delete', 'cancelled'), prepare: assertStackTrace },
    ],
  };
}

export async function bullmq({ redisUrl }) {
  const { Queue, Worker } = await import('bullmq');
  const connection = { host: '127.0.0.1', port: Number(new URL(redisUrl).port) };
  const [queue, other] = ['mail', 'other'].map((name) => new Queue(name, { connection }));
  await other.waitUntilReady();

  async function failAll(jobs) {
    const worker = new Worker('mail', async () => callProvider(), { connection, concurrency: WORKERS });
    let failed = 0;
    await new Promise((resolve) => worker.on('failed', () => ++failed === jobs && resolve()));
    await worker.close();
  }

  async function find(order) {
    let found = 0;
    for (let first = 0; ; first += PAGE) {
      const page = await queue.getJobs(['wait'], first, first + PAGE - 1);
      found += page.filter(({ data }) => data.order === order).length;
      if (page.length < PAGE) return found;
    }
  }

  const waiting = () => queue.getWaitingCount();
  return {
    add: (orders, delay, note) => queue.addBulk(orders.map((order) => ({ name: 'mail', data: { order, note }, opts: { delay } }))),
    addOther: () => other.add('other', {}),
    find,
    findByPayload: find,
    actions: (jobs) => [
      { action: 'run', run: () => queue.promoteJobs(), count: waiting },
      { action: 'retry', prepare: () => failAll(jobs), run: () => queue.retryJobs(), count: waiting },
      { action: 'delete', run: () => queue.clean(0, 0, 'wait'), count: async () => jobs - (await waiting()) },
    ],
  };
}
