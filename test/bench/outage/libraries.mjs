// The same operations for each library, with its default settings and the setup that its documentation requires. `work` starts workers
// that call `run(id, signal)`. `client` resolves with `{ enqueue(id), countOpen, close }`, where an open job is not recorded as done.

export const LIBRARIES = {
  async orchd(url) {
    const { createQueue } = await import('orchd');
    const settings = url.startsWith('redis:') ? { storage: 'redis', redisUrl: url } : { storage: 'postgres', postgresUrl: url };
    return {
      work(workers, run, { usesSignal, isWorkflow, pool }) {
        const job = ({ id }, ctx) => run(id, usesSignal ? ctx.signal : undefined);
        const workflow = async ({ id }, ctx) => {
          await ctx.step('ship', ({ signal }) => run(id, signal));
          await ctx.step('notify', () => null);
        };
        return createQueue({ ...settings, ...pool, workers, handlers: { job: isWorkflow ? workflow : job } });
      },
      async client() {
        const queue = await createQueue(settings);
        return {
          enqueue: (id) => queue.enqueue({ type: 'job', payload: { id } }),
          countOpen: async () => sum(await queue.counts('default', ['delayed', 'ready', 'active', 'dead', 'cancelled'])),
          close: () => queue.close(),
        };
      },
    };
  },

  async BullMQ(url) {
    const { Queue, Worker } = await import('bullmq');
    const connection = { url };
    return {
      work: (concurrency, run) =>
        new Worker('job', ({ data }) => run(data.id), { connection, concurrency }).on('error', console.error).waitUntilReady(),
      async client() {
        const queue = new Queue('job', { connection }).on('error', console.error);
        return {
          enqueue: (id) => queue.add('job', { id }),
          countOpen: async () => sum(await queue.getJobCounts('delayed', 'waiting', 'active', 'failed')),
          close: () => queue.close(),
        };
      },
    };
  },

  async 'pg-boss'(url) {
    const { PgBoss } = await import('pg-boss');
    const boss = new PgBoss(url).on('error', console.error);
    return {
      async work(localConcurrency, run) {
        await boss.start();
        await boss.work('job', { localConcurrency }, ([{ data }]) => run(data.id));
      },
      async client() {
        await boss.start();
        await boss.createQueue('job');
        return {
          enqueue: (id) => boss.send('job', { id }),
          countOpen: async () => (await boss.findJobs('job')).filter(({ state }) => state !== 'completed').length,
          close: () => boss.stop(),
        };
      },
    };
  },

  // It installs its own error listeners on a pool that it creates.
  async 'graphile-worker'(connectionString) {
    const { Logger, makeWorkerUtils, run: startRunner } = await import('graphile-worker');
    return {
      work: (concurrency, run) => startRunner({ connectionString, concurrency, taskList: { job: ({ id }) => run(id) } }),
      async client() {
        const utils = await makeWorkerUtils({ connectionString, logger: new Logger(() => () => undefined) });
        await utils.migrate();
        return {
          enqueue: (id) => utils.addJob('job', { id }),
          countOpen: async () => (await utils.withPgClient((client) => client.query('SELECT id FROM graphile_worker.jobs'))).rowCount,
          close: () => utils.release(),
        };
      },
    };
  },
};

const sum = (counts) => Object.values(counts).reduce((total, count) => total + count, 0);
