import { WorkerPool } from '@orchd/queue';
import { performance } from 'node:perf_hooks';
import { freshFolder } from '../lib/folders.mjs';
import { shown, withInterval } from '../lib/format.mjs';
import { inTurn } from '../lib/in-turn.mjs';
import { mean } from '../lib/statistics.mjs';
import { figure } from '../lib/report.mjs';
import { openQueue, payload, preload, TYPE } from './jobs.mjs';

const SMALL = 1000;
const LARGE = 1_000_000;
const HANDLED = 150_000;
const WARM_UP = 30_000;
const WORKERS = 64;
/** A large backlog takes a long time to create. */
const REPEATS_AT_MOST = 3;

/** Runs in the child. Returns jobs per second at a constant backlog, enqueueing 64 new jobs for every 64 that run. */
export async function measure({ folder, backlog, handled, warmUp, workers }) {
  const { storage, registry, queue } = await openQueue({ storage: 'wal', dataDir: folder, fsync: 'always' });
  let entered = 0;
  let startedAt = 0;
  let last;
  const allEntered = new Promise((resolve, reject) => (last = { resolve, reject }));
  const refill = Array.from({ length: workers }, (_, n) => ({ type: TYPE, payload: payload(n) }));
  registry.register(TYPE, async () => {
    entered++;
    if (entered % workers === 0) queue.enqueueMany(refill).catch(last.reject);
    if (entered === warmUp) startedAt = performance.now();
    if (entered === warmUp + handled) last.resolve(performance.now());
  });
  await preload(queue, backlog);
  const pool = new WorkerPool(storage, registry, { workers });
  pool.start();
  const endedAt = await allEntered;
  pool.drain();
  await pool.stop();
  const { counts } = await queue.stats();
  if (counts.ready < backlog / 2) throw new Error(`the backlog did not keep its size: ${JSON.stringify(counts)}`);
  await storage.close();
  return (handled * 1000) / (endedAt - startedAt);
}

/** Measures whether a large backlog slows the workers down. */
export async function backlog({ work, repeats, quick, child, progress }) {
  const rounds = Math.min(repeats, REPEATS_AT_MOST);
  const scale = quick ? 10 : 1;
  const once = async (size) => {
    const { folder, remove } = freshFolder(work);
    try {
      return Math.round(
        await child('backlog', { folder, backlog: size, handled: HANDLED / scale, warmUp: WARM_UP / scale, workers: WORKERS }),
      );
    } finally {
      remove();
    }
  };
  const sizes = { small: SMALL, large: LARGE / scale };
  const runs = await inTurn(rounds, { small: () => once(sizes.small), large: () => once(sizes.large) }, (what) =>
    progress(`backlog, ${what}`),
  );
  const ratios = runs.large.map((value, i) => value / runs.small[i]);
  return {
    title: 'Backlog',
    about:
      `${WORKERS} workers run no-op jobs with fsync, while new jobs keep the backlog constant. ` +
      `Each run uses a new process, and counts ${shown(HANDLED / scale, 0)} jobs after a warm-up of ${shown(WARM_UP / scale, 0)}.`,
    columns: ['waiting jobs', 'runs', 'jobs/s'],
    rows: ['small', 'large'].map((name) => [shown(sizes[name], 0), rounds, withInterval(runs[name], 0)]),
    figures: [figure(`jobs/s with ${shown(sizes.large, 0)} waiting / with ${shown(sizes.small, 0)}`, mean(ratios))],
    runs,
  };
}
