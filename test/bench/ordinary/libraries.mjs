// The same few operations for each library. `work` starts workers with their own connections, and resolves with a function that stops them.
// `workflow` does the same for jobs with durable steps. `call` enqueues a job and resolves with its result. `schedule` stores a
// cron schedule in UTC. With the option `queues`, workers serve all of these queues, and `enqueue` uses them in rotation.
import { loadPackage } from '../lib/checkouts.mjs';

export const PAYLOAD = { to: 'ada@example.org', text: 'x'.repeat(200) };
const PLAIN = [{ type: 'job', payload: PAYLOAD }];
/** Every combination of five types and three priorities, with the metadata of a traced request. */
const MIXED = Array.from({ length: 15 }, (_, i) => ({
  type: `job${i % 5}`,
  priority: [2, 5, 8][i % 3],
  meta: { traceparent: `00-${'a'.repeat(32)}-${'b'.repeat(16)}-01`, tenant: `tenant-${i}` },
  payload: PAYLOAD,
}));

export const LIBRARIES = {
  async orchd(storage, { checkout, bundle, isMixed, pool, encryptionKeys, queues } = {}) {
    const settings = { ...storage, ...(encryptionKeys && { encryptionKeys }) };
    const { createQueue } = await (bundle ? import(bundle) : loadPackage('orchd', checkout));
    const requests = queues?.map((queue) => ({ ...PLAIN[0], queue })) ?? (isMixed ? MIXED : PLAIN);
    let sent = 0;
    const request = () => requests[sent++ % requests.length];
    let queue = await createQueue(settings);
    const reopen = async (options) => {
      await queue.close();
      queue = await createQueue(options);
    };
    const work = async (workers, handler) => {
      const limits = queues ? { queues: Object.fromEntries(queues.map((name) => [name, workers])) } : { workers };
      const options = { ...settings, ...pool, ...limits, handlers: Object.fromEntries(requests.map(({ type }) => [type, handler])) };
      if (settings.storage === 'wal') {
        // Only one queue can open a directory, so that queue has both the callers and the workers.
        await reopen(options);
        return () => reopen(settings);
      }
      const worker = await createQueue(options);
      return () => worker.close();
    };
    return {
      enqueue: (transaction) => (transaction ? queue.enqueue(request(), { transaction }) : queue.enqueue(request())),
      enqueueInGroup: (key) => queue.enqueue({ ...request(), group: { key, limit: 1 } }),
      enqueuePayload: (payload) => queue.enqueue({ type: 'job', payload }),
      enqueueMany: (count) => queue.enqueueMany(Array.from({ length: count }, request)),
      count: async () => (await queue.counts('default')).ready,
      call: async () => queue.result((await queue.enqueue(request())).id),
      schedule: (name, cron) => queue.schedules.put(name, { ...request(), cron, timeZone: 'UTC' }),
      work,
      workflow: (workers, run) => work(workers, (_, ctx) => run(ctx.step)),
      close: () => queue.close(),
    };
  },

  async BullMQ({ redisUrl, redisPrefix: name = 'job', postgresUrl }, { migrate = true, queues } = {}) {
    const { createPostgresBackend, Queue, QueueEvents, Worker } = await import('bullmq');
    const options = { connection: redisUrl ? { url: redisUrl } : { connectionString: postgresUrl, migrate } };
    const backend = redisUrl ? [] : [createPostgresBackend];
    const names = queues?.map((suffix) => `${name}-${suffix}`) ?? [name];
    const producers = names.map((each) => new Queue(each, options, ...backend));
    await Promise.all(producers.map((producer) => producer.waitUntilReady()));
    const [queue] = producers;
    let sent = 0;
    // QueueEvents reads every event of its queue, so it is open only in the load that needs it.
    let events;
    return {
      enqueue: () => producers[sent++ % producers.length].add('job', PAYLOAD),
      enqueuePayload: (payload) => queue.add('job', payload),
      enqueueMany: (count) => queue.addBulk(Array(count).fill({ name: 'job', data: PAYLOAD })),
      count: async () => (await queue.getJobCounts()).waiting,
      async call() {
        if (events === undefined) await (events = new QueueEvents(name, options, ...backend)).waitUntilReady();
        return (await queue.add('job', PAYLOAD)).waitUntilFinished(events);
      },
      schedule: (id, pattern) => queue.upsertJobScheduler(id, { pattern, tz: 'UTC' }, { name: 'job', data: PAYLOAD }),
      async work(concurrency, handler) {
        const workers = names.map((each) => new Worker(each, handler, { ...options, concurrency }, ...backend));
        return () => Promise.all(workers.map((worker) => worker.close()));
      },
      async close() {
        await events?.close();
        await Promise.all(producers.map((producer) => producer.close()));
      },
    };
  },

  'graphile-worker': (settings, connection) => graphile(settings, {}, connection),
  'graphile-worker, batched': (settings) =>
    graphile(settings, { preset: { worker: { localQueue: { size: 128 }, completeJobBatchDelay: 0, failJobBatchDelay: 0 } } }),

  async DBOS({ postgresUrl }) {
    const { DBOS } = await import('@dbos-inc/dbos-sdk');
    let workflow;
    return {
      call: () => workflow(),
      async workflow(_, run) {
        workflow = DBOS.registerWorkflow(() => run((name, step) => DBOS.runStep(step, { name })), { name: 'job' });
        DBOS.setConfig({ name: 'bench', systemDatabaseUrl: postgresUrl, logLevel: 'error', enableOTLP: false });
        await DBOS.launch();
      },
      close: () => DBOS.shutdown(),
    };
  },
};

async function graphile({ postgresUrl: connectionString }, options, { migrate = true, isPooled: noPreparedStatements = false } = {}) {
  const { Logger, makeWorkerUtils, run } = await import('graphile-worker');
  const logger = new Logger(() => () => undefined);
  const utils = await makeWorkerUtils({ connectionString, logger, noPreparedStatements });
  if (migrate) await utils.migrate();
  return {
    enqueue: (transaction) =>
      transaction?.query("SELECT graphile_worker.add_job('job', $1::json)", [JSON.stringify(PAYLOAD)]) ?? utils.addJob('job', PAYLOAD),
    enqueuePayload: (payload) => utils.addJob('job', payload),
    enqueueMany: (count) => utils.addJobs(Array(count).fill({ identifier: 'job', payload: PAYLOAD })),
    async work(concurrency, job) {
      const runner = await run({ connectionString, concurrency, logger, noPreparedStatements, taskList: { job }, ...options });
      return () => runner.stop();
    },
    close: () => utils.release(),
  };
}
