// The measurements of ordinary.bench.mjs. Each runs in a child process, on an empty storage, and returns calls or jobs per second.
import { setTimeout } from 'node:timers/promises';
import pg from 'pg';
import { LIBRARIES } from './libraries.mjs';

const BACKLOG = 30_000;
const CALLERS = 32;
const WORKERS = 16;
const STEPS = ['a', 'b', 'c', 'd', 'e'];

/** Repeats `call` in each caller, first as a warm-up. The time includes `drain`, which waits for the work that the calls have caused. */
async function rateOf(call, { runMs, callers = 1, drain }) {
  let rate;
  for (const ms of [runMs / 2, runMs]) {
    const start = performance.now();
    let calls = 0;
    const repeat = async (_, caller) => {
      for (; performance.now() - start < ms; calls++) await call(caller);
    };
    await Promise.all(Array.from({ length: callers }, repeat));
    await drain?.();
    rate = (calls * 1000) / (performance.now() - start);
  }
  return rate;
}

function expectEqual(actual, expected) {
  if (actual !== expected) throw new Error(`expected ${expected}, but got ${actual}`);
}

export async function small({ settings, library, runMs }) {
  const queue = await LIBRARIES[library](settings);
  const rates = {};
  if (queue.call) {
    const stop = await queue.work(4, async () => 1);
    await queue.call();
    rates.result = await rateOf(async () => expectEqual(await queue.call(), 1), { runMs });
    await stop();
  }
  let waiting = 0;
  const enqueue = () => queue.enqueue().then(() => waiting++);
  rates.enqueue = await rateOf(enqueue, { runMs });
  for (; waiting < BACKLOG; waiting += 1000) await queue.enqueueMany(1000);
  if (queue.count) rates.count = await rateOf(() => enqueue().then(async () => expectEqual((await queue.count()) > 0, true)), { runMs });
  for (const workers of [1, 4]) {
    const stop = await queue.work(workers, async () => {
      waiting--;
    });
    await setTimeout(0.8 * runMs);
    const [before, start] = [waiting, performance.now()];
    await setTimeout(runMs);
    rates[`workers${workers}`] = ((before - waiting) * 1000) / (performance.now() - start);
    if (waiting === 0) throw new Error('the backlog was too short');
    await stop();
  }
  return rates;
}

/** Measures the jobs that `submit` enqueues while workers run them. */
async function underLoad({ settings, library, runMs }, submit) {
  const queue = await LIBRARIES[library](settings);
  let open = 0;
  await queue.work(WORKERS, async () => {
    open--;
  });
  const call = (caller) => {
    open++;
    return submit(queue, caller);
  };
  const drain = async () => {
    while (open > 0) await setTimeout(5);
  };
  return rateOf(call, { runMs: 2 * runMs, callers: CALLERS, drain });
}

export function busy(options) {
  return underLoad(options, (queue) => queue.enqueue());
}

export async function transactions(options) {
  const pool = new pg.Pool({ connectionString: options.settings.postgresUrl, max: CALLERS });
  await pool.query('DROP TABLE IF EXISTS orders; CREATE TABLE orders (id serial PRIMARY KEY, caller int)');
  const clients = await Promise.all(Array.from({ length: CALLERS }, () => pool.connect()));
  return underLoad(options, async (queue, caller) => {
    const client = clients[caller];
    await client.query('BEGIN');
    await client.query('INSERT INTO orders (caller) VALUES ($1)', [caller]);
    await queue.enqueue(client);
    await client.query('COMMIT');
  });
}

async function runSteps(step) {
  let sum = 0;
  for (const name of STEPS) sum += await step(name, async () => 1);
  return sum;
}

/** Each resolves with a function that runs one job and resolves with its result. */
const WORKFLOWS = {
  async orchd(settings) {
    const queue = await LIBRARIES.orchd(settings);
    await queue.work(CALLERS, (_, ctx) => runSteps(ctx.step));
    return queue.call;
  },
  async DBOS({ postgresUrl }) {
    const { DBOS } = await import('@dbos-inc/dbos-sdk');
    const workflow = DBOS.registerWorkflow(() => runSteps((name, work) => DBOS.runStep(work, { name })), { name: 'job' });
    DBOS.setConfig({ name: 'bench', systemDatabaseUrl: postgresUrl, logLevel: 'error', enableOTLP: false });
    await DBOS.launch();
    return workflow;
  },
};

export async function steps({ settings, library, runMs }) {
  const run = await WORKFLOWS[library](settings);
  return rateOf(async () => expectEqual(await run(), STEPS.length), { runMs: 2 * runMs, callers: CALLERS });
}
