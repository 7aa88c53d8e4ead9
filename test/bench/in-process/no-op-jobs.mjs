import { WorkerPool } from '@orchd/queue';
import { performance } from 'node:perf_hooks';
import { freshFolder } from '../lib/folders.mjs';
import { shown, withInterval } from '../lib/format.mjs';
import { inTurn } from '../lib/in-turn.mjs';
import { openQueue, preload, TYPE } from './jobs.mjs';

const JOBS = 200_000;
const WORKERS = 64;
const STORAGES = { wal: 'log, fsync always', memory: 'memory' };

/** About a second of work, after which V8 has compiled the hot code. */
const WARM_UP_SHARE = 1 / 4;

/** Runs in the child. Returns jobs per second after a warm-up. */
export async function measure({ storage, folder, jobs, workers }) {
  let rate;
  for (const count of [Math.round(jobs * WARM_UP_SHARE), jobs]) {
    const { folder: dataDir, remove } = freshFolder(folder);
    rate = await workOff({ kind: storage, dataDir, jobs: count, workers });
    remove();
  }
  return rate;
}

/** Returns the time from the start of the pool until every job has been durably acknowledged. */
async function workOff({ kind, dataDir, jobs, workers }) {
  const { storage, registry, queue } = await openQueue({ storage: kind, dataDir, fsync: 'always' });
  let entered = 0;
  let last;
  const allEntered = new Promise((resolve) => (last = resolve));
  registry.register(TYPE, async () => {
    if (++entered === jobs) last();
  });
  await preload(queue, jobs);

  const pool = new WorkerPool(storage, registry, { workers });
  const start = performance.now();
  pool.start();
  await allEntered;
  await pool.stop();
  const seconds = (performance.now() - start) / 1000;

  const { counts } = await queue.stats();
  if (entered !== jobs || counts.ready + counts.active + counts.delayed + counts.dead > 0) {
    throw new Error(`${entered} of ${jobs} jobs were handled: ${JSON.stringify(counts)}`);
  }
  await storage.close();
  return jobs / seconds;
}

/** Measures the overhead per job, with a handler that does nothing. */
export async function noOpJobs({ work, repeats, quick, child, progress }) {
  const jobs = quick ? JOBS / 10 : JOBS;
  const once = async (storage) => Math.round(await child('no-op-jobs', { storage, folder: work, jobs, workers: WORKERS }));
  const runs = await inTurn(repeats, { wal: () => once('wal'), memory: () => once('memory') }, (what) => progress(`no-op jobs, ${what}`));
  return {
    title: 'No-op jobs',
    about:
      `One worker pool with ${WORKERS} workers runs ${shown(jobs, 0)} waiting jobs with an empty async handler, until every job has been durably ` +
      'acknowledged. The process first runs a quarter as many jobs as a warm-up.',
    columns: ['storage', 'runs', 'jobs/s'],
    rows: Object.entries(STORAGES).map(([kind, name]) => [name, repeats, withInterval(runs[kind], 0)]),
    runs,
  };
}
