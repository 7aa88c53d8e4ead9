// The same operations on orchd and on BullMQ. The actions run in order, and `count` resolves with the number of jobs that one has changed.
import { HandlerRegistry, QueueService } from '@orchd/queue';
import { createStorage } from '@orchd/storage';

const PAGE = 1000;

export async function orchd(settings) {
  const storage = await createStorage(settings);
  await storage.open();
  const queue = new QueueService(storage, new HandlerRegistry());
  const step = (action, state) => {
    let report;
    const run = async () => (report = await queue.bulk(action, { queue: 'mail', states: [state] }, { onProgress: () => undefined }));
    return { action, run, count: () => report.count };
  };
  return {
    add: (orders, delayMs, note) =>
      queue.enqueueMany(orders.map((order) => ({ type: 'mail', queue: 'mail', payload: { order, note }, meta: { order }, delayMs }))),
    addOther: () => queue.enqueue({ type: 'other' }),
    find: async (order) => (await queue.search({ meta: { order } })).jobs.length,
    findByPayload: async (order) => (await queue.search({ payload: `order:${order}` })).jobs.length,
    actions: () => [step('run', 'delayed'), step('cancel', 'ready'), step('retry', 'cancelled'), step('delete', 'ready')],
  };
}

export async function bullmq({ redisUrl }) {
  const { Queue, Worker } = await import('bullmq');
  const connection = { host: '127.0.0.1', port: Number(new URL(redisUrl).port) };
  const [queue, other] = ['mail', 'other'].map((name) => new Queue(name, { connection }));
  await other.waitUntilReady();

  async function failAll(jobs) {
    const worker = new Worker('mail', () => Promise.reject(new Error('refused')), { connection, concurrency: 200 });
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
