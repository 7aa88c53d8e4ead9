import { createRequire } from 'node:module';
import { join } from 'node:path';
import { performance } from 'node:perf_hooks';
import { cpSync, readFileSync } from 'node:fs';
import { pathToFileURL } from 'node:url';
import { freshFolder } from '../lib/folders.mjs';
import { shown } from '../lib/format.mjs';
import { inTurn } from '../lib/in-turn.mjs';
import { median } from '../lib/statistics.mjs';

/** The finished jobs are the default retention. More jobs than that have run, so the log also holds pruned jobs and copies. */
const LOGS = {
  waiting: { jobs: 1_000_000, runs: 0, rounds: 1 },
  finished: { jobs: 100_000, runs: 250_000, rounds: 1 },
};
const BATCH = 1000;
const CLAIM = { queue: 'default', limit: 4, owner: 'bench', leaseMs: 60_000 };

/** A static import would load this checkout's packages into a process that measures the memory of another checkout. */
const loadJobs = () => import('./jobs.mjs');

/** @param checkout The root of another built checkout of orchd. Defaults to this one. */
export function loadPackage(checkout, name) {
  return import(checkout ? pathToFileURL(createRequire(join(checkout, 'package.json')).resolve(name)) : name);
}

export async function loadStorage(checkout, dataDir, settings = {}) {
  const { createStorage } = await loadPackage(checkout, '@orchd/storage');
  return createStorage({ storage: 'wal', dataDir, ...settings });
}

/** Runs in the child. Writes a log that holds this many waiting jobs or, if jobs are run, this many finished ones. */
export async function fill({ folder, jobs, runs, padding, checkout }) {
  const { payload, TYPE } = await loadJobs();
  const text = padding && 'x'.repeat(padding);
  const storage = await loadStorage(checkout, folder);
  await storage.open();
  for (let n = 0; n < (runs || jobs); n += BATCH) {
    const batch = Array.from({ length: BATCH }, (_, i) => ({
      queue: 'default',
      type: TYPE,
      payload: JSON.stringify({ ...payload(n + i), text }),
    }));
    await storage.enqueue(batch);
    if (runs === 0) continue;
    const claims = await Promise.all(Array.from({ length: BATCH / CLAIM.limit }, () => storage.claim(CLAIM)));
    await Promise.all(claims.flat().map((job) => storage.ack(job, '{"sent":true}')));
    await storage.prune({ keepFinished: jobs, keepFinishedMs: 0, keepDeadMs: 0 });
  }
  await storage.close();
  return {};
}

/** Runs in the child. Times `open`. */
export async function open({ folder, jobs, checkout }) {
  const storage = await loadStorage(checkout, folder);
  const took = await timed(() => storage.open());
  const { ready, done } = await storage.counts();
  await storage.close();
  if (ready + done !== jobs) throw new Error(`${ready + done} of ${jobs} jobs were restored`);
  return took;
}

/** Runs in the child. Times only `JSON.parse` of each record, as `orchd wal dump` prints it, and keeps nothing. */
export async function parse({ folder }) {
  const { dump, fieldsOf } = await import('@orchd/storage/wal-tools');
  let seconds = 0;
  let cpuSeconds = 0;
  let texts = [];
  const parseAll = async () => {
    const flat = texts.join('\n').split('\n');
    const took = await timed(() => flat.forEach((text) => JSON.parse(text)));
    seconds += took.seconds;
    cpuSeconds += took.cpuSeconds;
    texts = ['[]'];
  };
  for await (const { lines } of dump(folder)) {
    for (const line of lines) texts.push(JSON.stringify(fieldsOf(line)));
    if (texts.length >= 20_000) await parseAll();
  }
  await parseAll();
  return { seconds, cpuSeconds };
}

export async function timed(action) {
  const [start, before] = [performance.now(), process.cpuUsage()];
  await action();
  const { user, system } = process.cpuUsage(before);
  return { seconds: (performance.now() - start) / 1000, cpuSeconds: (user + system) / 1e6 };
}

/** Gives Redis as many BullMQ jobs, and resolves with the time that a restart needs to load them. */
async function redisLoad(work, { jobs, runs }) {
  const { payload, TYPE } = await loadJobs();
  const { Queue, Worker } = await import('bullmq');
  const { startRedis } = await import('../lib/redis-server.mjs');
  const { folder, remove } = freshFolder(work);
  const filled = await startRedis('always', folder);
  const connection = { host: '127.0.0.1', port: filled.port };
  const queue = new Queue('restart', { connection });
  for (let n = 0; n < jobs; n += BATCH)
    await queue.addBulk(Array.from({ length: BATCH }, (_, i) => ({ name: TYPE, data: payload(n + i) })));
  if (runs > 0) {
    const worker = new Worker('restart', async () => ({ sent: true }), { connection, concurrency: 200 });
    let left = jobs;
    await new Promise((resolve) => worker.on('completed', () => --left === 0 && resolve()));
    await worker.close();
  }
  await queue.close();
  await filled.stop();
  const start = performance.now();
  const loaded = await startRedis('always', folder);
  const seconds = (performance.now() - start) / 1000;
  const cpu = [...(await loaded.redis.info('cpu')).matchAll(/^used_cpu_(?:sys|user):([\d.]+)/gm)];
  await loaded.stop();
  remove();
  return { seconds, cpuSeconds: cpu.reduce((sum, [, value]) => sum + Number(value), 0) };
}

export const versionOf = (checkout) => JSON.parse(readFileSync(join(checkout, 'package.json'), 'utf8')).version;

/** Measures how long a start takes. `BENCH_BASELINE` can be the root of another built checkout, which is then measured too. */
export async function restart({ work, quick, child, progress }) {
  const checkout = process.env.BENCH_BASELINE;
  const rows = [];
  const results = {};
  for (const [name, sizes] of Object.entries(LOGS)) {
    const log = quick ? { jobs: sizes.jobs / 10, runs: sizes.runs / 10, rounds: 1 } : sizes;
    const title = `${shown(log.jobs, 0)} ${name} jobs`;
    const { folder, remove } = freshFolder(work);
    progress(`restart, writing ${title}`);
    await child('restart-fill', { folder, ...log });
    // Every start adds a segment and may compact the log, so each gets its own copy.
    const openCopy = async (more) => {
      const copy = freshFolder(work);
      cpSync(folder, copy.folder, { recursive: true });
      return child('restart-open', { folder: copy.folder, jobs: log.jobs, ...more }).finally(copy.remove);
    };
    const variants = { orchd: () => openCopy({}), ...(checkout && { [`orchd ${versionOf(checkout)}`]: () => openCopy({ checkout }) }) };
    const runs = (results[name] = await inTurn(log.rounds, variants, progress));
    runs['JSON.parse of the records'] = [await child('restart-parse', { folder })];
    remove();
    // Adding a million jobs to BullMQ would take minutes.
    if (log.runs > 0) runs['Redis with BullMQ'] = [await redisLoad(work, log)];
    const medianOf = (side, field) => median(runs[side].map((run) => run[field]));
    for (const side of Object.keys(runs)) {
      rows.push([title, side, shown(medianOf(side, 'seconds'), 2), shown(medianOf(side, 'cpuSeconds'), 2)]);
    }
  }
  return {
    title: 'The time to open a log',
    about:
      'The time of `open()` in a new process, with the log in the page cache and payloads of about 100 bytes. CPU time includes the ' +
      'threads of the garbage collector. Redis is timed from its start until it has loaded its append-only file and accepts connections. ' +
      'Each figure comes from one run.' +
      (checkout ? ' `BENCH_BASELINE` pointed to a built checkout of the other version of orchd.' : ''),
    columns: ['log', '', 'seconds', 'CPU seconds'],
    rows,
    runs: results,
  };
}
