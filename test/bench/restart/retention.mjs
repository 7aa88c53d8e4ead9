import { cpSync } from 'node:fs';
import { freshFolder } from '../lib/folders.mjs';
import { shown } from '../lib/format.mjs';
import { inTurn } from '../lib/in-turn.mjs';
import { median } from '../lib/statistics.mjs';
import { loadStorage, timed, versionOf } from './measure.mjs';

/** After three times the default retention has run, the log has stopped growing. */
const LOG = { jobs: 100_000, runs: 300_000, rounds: 3 };
const PADDINGS = { '100 bytes': undefined, '1 KB': 900 };
const MB = 2 ** 20;

function retainedBytes() {
  // Buffers are freed only by the second collection.
  globalThis.gc();
  globalThis.gc();
  const { heapUsed, external } = process.memoryUsage();
  return heapUsed + external;
}

/** Runs in the child, with `--expose-gc`. Opens a log, and returns what that costs. */
export async function cost({ folder, jobs, checkout }) {
  const storage = await loadStorage(checkout, folder);
  const before = retainedBytes();
  const took = await timed(() => storage.open());
  const rssBytes = process.memoryUsage.rss();
  const logBytes = storage.health().figures.bytes;
  const { done } = await storage.counts();
  if (done !== jobs) throw new Error(`${done} of ${jobs} jobs were restored`);
  const memoryBytes = retainedBytes() - before;
  await storage.close();
  return { ...took, rssBytes, logBytes, memoryBytes };
}

/** Measures the start on a log that retention has been pruning. Each version writes its own log, because compaction decides its size. */
export async function retention({ work, quick, child, progress }) {
  const baseline = process.env.BENCH_BASELINE;
  const checkouts = { orchd: undefined, ...(baseline && { [`orchd ${versionOf(baseline)}`]: baseline }) };
  const log = quick ? { jobs: LOG.jobs / 10, runs: LOG.runs / 10, rounds: 1 } : LOG;
  const rows = [];
  const runs = {};
  for (const [size, padding] of Object.entries(PADDINGS)) {
    const logs = freshFolder(work);
    const variants = {};
    for (const [side, checkout] of Object.entries(checkouts)) {
      progress(`retention, ${side} runs jobs of ${size}`);
      const { folder: filled } = freshFolder(logs.folder);
      await child('restart-fill', { folder: filled, ...log, padding, checkout });
      variants[side] = () => {
        const { folder, remove } = freshFolder(work);
        cpSync(filled, folder, { recursive: true });
        return child('restart-cost', { folder, jobs: log.jobs, checkout }, ['--expose-gc']).finally(remove);
      };
    }
    runs[size] = await inTurn(log.rounds, variants, progress).finally(logs.remove);
    for (const [side, results] of Object.entries(runs[size])) {
      const medianOf = (field) => median(results.map((result) => result[field]));
      const times = ['seconds', 'cpuSeconds'].map((field) => shown(medianOf(field), 2));
      const perJob = ['logBytes', 'memoryBytes'].map((field) => shown(medianOf(field) / log.jobs, 0));
      rows.push([size, side, ...times, shown(medianOf('rssBytes') / MB, 0), ...perJob]);
    }
  }
  return {
    title: 'A log that retention has been pruning',
    about:
      `A process ran ${shown(log.runs, 0)} jobs and kept the last ${shown(log.jobs, 0)}. The figures are medians for a new process that ` +
      'opens that log. RSS is sampled directly after the start. Memory is `heapUsed + external` after a full garbage collection.',
    columns: ['payload', '', 'start, s', 'CPU seconds', 'RSS, MB', 'log, bytes per job', 'memory, bytes per job'],
    rows,
    runs,
  };
}
