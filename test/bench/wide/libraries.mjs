// `add` enqueues one unit of each load that the library supports. `onReturn` is called when such a unit has been handled.
import { loadPackage } from '../lib/checkouts.mjs';

const EMPTY_HANDLER = new URL('empty-handler.mjs', import.meta.url);
const PROCESSES = 4;
const STEP_VALUE = 'x'.repeat(4000);
const ignore = () => undefined;

function failAtFirst(failures) {
  if (failures === 0) throw new Error('the provider is down');
}

async function manySteps(ctx) {
  for (let step = 0; step < 30; step++) await ctx.step(`step-${step}`, () => STEP_VALUE);
  await ctx.sleep('pause', 1);
}

export const LIBRARIES = {
  async orchd({ settings, checkout, workers, onReturn }) {
    const { createQueue } = await loadPackage('orchd', checkout);
    const counted = (handle) => async (job, ctx) => {
      await handle(job, ctx);
      onReturn();
    };
    const handlers = {
      plain: counted(ignore),
      retry: { handle: counted(({ attempts }) => failAtFirst(attempts)), backoff: { delayMs: 1 } },
      parent: counted((_, ctx) => ctx.outcomes().results()),
      child: () => 1,
      step: counted((_, ctx) => ctx.step('one', () => 1)),
      sleep: counted((_, ctx) => ctx.sleep('pause', 1)),
      signal: counted((_, ctx) => ctx.waitForSignal('go')),
      steps: counted((_, ctx) => manySteps(ctx)),
      process: { module: EMPTY_HANDLER, queue: 'processes' },
    };
    const pool = workers && { handlers, queues: { default: workers, processes: PROCESSES }, threads: PROCESSES };
    const queue = await createQueue({ ...settings, ...pool, log: { debug: ignore, warn: ignore, error: console.error } });
    if (workers) queue.on('done', onReturn, { type: 'process' });
    const add = Object.fromEntries(Object.keys(handlers).map((type) => [type, () => queue.enqueue({ type })]));
    add.parent = () => queue.enqueue({ type: 'parent', children: [1, 2, 3].map(() => ({ type: 'child' })) });
    add.signal = async () => queue.signal((await queue.enqueue({ type: 'signal' })).id, 'go', 1);
    return { add, pause: (name) => queue.pause(name), resume: (name) => queue.resume(name), close: () => queue.close() };
  },

  async BullMQ({ settings: { redisUrl, postgresUrl }, migrate = false, workers, onReturn }) {
    const { createPostgresBackend, FlowProducer, Queue, Worker } = await import('bullmq');
    const options = { connection: redisUrl ? { url: redisUrl } : { connectionString: postgresUrl, migrate } };
    const backend = redisUrl ? [] : [createPostgresBackend];
    const queues = { default: new Queue('default', options, ...backend) };
    await queues.default.waitUntilReady();
    const others = [];
    const handle = async (job) => {
      if (job.name === 'child') return 1;
      if (job.name === 'retry') failAtFirst(job.attemptsMade);
      if (job.name === 'parent') await job.getChildrenValues();
      onReturn();
    };
    if (workers) {
      queues.processes = new Queue('processes', options, ...backend);
      others.push(
        new FlowProducer(options, ...backend),
        new Worker('default', handle, { ...options, concurrency: workers }, ...backend),
        new Worker('processes', EMPTY_HANDLER, { ...options, concurrency: PROCESSES }, ...backend).on('completed', onReturn),
      );
    }
    const job = (name) => ({ name, queueName: 'default' });
    return {
      add: {
        plain: () => queues.default.add('plain', {}),
        retry: () => queues.default.add('retry', {}, { attempts: 2, backoff: 1 }),
        parent: () => others[0].add({ ...job('parent'), children: [1, 2, 3].map(() => job('child')) }),
        process: () => queues.processes.add('process', {}),
      },
      pause: (name) => queues[name].pause(),
      resume: (name) => queues[name].resume(),
      close: () => Promise.all([...others, ...Object.values(queues)].map((part) => part.close())),
    };
  },
};
