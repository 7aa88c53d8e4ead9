// npm run bench -- idle [--quick] [--only Redis,PostgreSQL]: counts what an idle process sends to its server, and measures how quickly it
// then starts a job. All cases idle at the same time, each in its own database, so a run takes about a minute.
import { setTimeout as sleep } from 'node:timers/promises';
import pg from 'pg';
import { countPostgres, countRedis } from './idle/counters.mjs';
import { SIDES } from './idle/sides.mjs';
import { freshFolder, workFolder } from './lib/folders.mjs';
import { shown } from './lib/format.mjs';
import { readOptions } from './lib/options.mjs';
import { Report } from './lib/report.mjs';
import { median } from './lib/statistics.mjs';
import { startPostgres, urlOf } from './lib/postgres-server.mjs';
import { startRedis } from './lib/redis-server.mjs';

/** Each function resolves with a server on which `database` creates a database with its own counter. */
const SERVERS = {
  async Redis(folder) {
    const { port, stop } = await startRedis('none', folder);
    const counter = await countRedis(port);
    return {
      database: async (db) => ({ url: `redis://127.0.0.1:${port}/${db}`, read: () => counter.read(db), close: counter.close }),
      stop,
    };
  },
  async PostgreSQL(folder) {
    const { port, stop } = await startPostgres(folder);
    return {
      async database(db) {
        const client = new pg.Client({ connectionString: urlOf(port) });
        await client.connect();
        await client.query(`CREATE DATABASE idle${db}`);
        await client.end();
        const counter = await countPostgres(port);
        return { ...counter, url: `postgres://postgres@127.0.0.1:${counter.port}/idle${db}` };
      },
      stop,
    };
  },
};

const { quick, parts } = readOptions(Object.keys(SERVERS));
const [SETTLE_S, WINDOW_S, WAKE_UPS] = quick ? [3, 10, 5] : [5, 40, 15];
const work = workFolder();
const report = new Report('idle', 'The cost of an idle process', work, { needsIdleMachine: false });

const servers = {};
for (const name of parts) servers[name] = await SERVERS[name](freshFolder(work).folder);

/** With 0 queues, the process only enqueues. */
async function start(side, queueCount, db) {
  const database = await servers[side.server].database(db);
  const queues = Array.from({ length: Math.max(1, queueCount) }, (_, i) => `queue${i}`);
  const started = { side, queueCount, queues, database, onJob: () => undefined };
  started.process = await (queueCount === 0
    ? side.producer(database.url, queues)
    : side.worker(database.url, queues, () => started.onJob()));
  if (queueCount === 0) await started.process.enqueue();
  return started;
}

async function wakeUpMs(idle) {
  const producer = await idle.side.producer(idle.database.url, idle.queues);
  const delays = [];
  for (let i = 0; i < WAKE_UPS; i++) {
    await sleep(40);
    const startedMs = performance.now();
    const [ranMs] = await Promise.all([new Promise((resolve) => (idle.onJob = () => resolve(performance.now()))), producer.enqueue()]);
    delays.push(ranMs - startedMs);
  }
  await producer.close();
  return median(delays);
}

const cases = [];
for (const side of SIDES.filter(({ server }) => parts.includes(server))) {
  for (const queueCount of [1, 100, 0]) cases.push(await start(side, queueCount, cases.length));
}
await sleep(SETTLE_S * 1000);
const before = cases.map(({ database }) => database.read());
await sleep(WINDOW_S * 1000);
const after = cases.map(({ database }) => database.read());

const rows = [];
for (const [i, idle] of cases.entries()) {
  const rate = (name) => (after[i][name] === undefined ? '' : shown((after[i][name] - before[i][name]) / WINDOW_S, 2));
  const wakeUp = idle.queueCount === 0 ? '' : shown(await wakeUpMs(idle), 1);
  rows.push([idle.side.server, idle.side.name, String(idle.queueCount || 'producer only'), rate('sent'), rate('inScripts'), wakeUp]);
}
report.add({
  title: 'Commands per second while no job arrives',
  about:
    `Commands and statements were counted for ${WINDOW_S} s. The wake-up time is the median of ${WAKE_UPS} delays from the start of an ` +
    'enqueue to the start of the handler. Each queue has one worker, and pg-boss uses notifications. graphile-worker has no comparable ' +
    'queues, so it serves that many tasks with one worker.',
  columns: ['Server', 'Library', 'Queues', 'Sent per second', 'Run by scripts per second', 'Wake-up (ms)'],
  rows,
});

await Promise.all(cases.map((idle) => idle.process.close()));
for (const { database } of cases) database.close();
await Promise.all(Object.values(servers).map(({ stop }) => stop()));
report.finish({ keep: !quick && parts.length === Object.keys(SERVERS).length });
