import { WorkerPool } from '@orchd/queue';
import { performance } from 'node:perf_hooks';
import { setImmediate, setTimeout } from 'node:timers/promises';
import { Compactor } from '../../../libs/storage/dist/adapters/wal/compactor.js';
import { openQueue, payload, preload, TYPE } from '../in-process/jobs.mjs';
import { freshFolder } from '../lib/folders.mjs';
import { shown, withInterval } from '../lib/format.mjs';
import { inTurn } from '../lib/in-turn.mjs';
import { mean } from '../lib/statistics.mjs';
import { figure } from '../lib/report.mjs';
import { LIVE_MULTIPLE, watchDisk } from './disk-watch.mjs';

const MB = 2 ** 20;
const SEGMENT_BYTES = 16 * MB;
const QUICK_SEGMENT_BYTES = MB;
const WORKERS = 64;
const KEPT = 5000;
const STANDING = 100_000;
const PRUNE_EVERY_MS = 500;
const ANCIENT_MS = 100 * 86_400_000;

/**
 * Runs in the child. Enqueues, runs and prunes jobs for a given time, while one old delayed job and some waiting jobs stay in the log. With
 * `compactor: false`, the log only grows.
 */
export async function measure({ folder, ms, segmentBytes, standing, compactor }) {
  if (!compactor) Compactor.prototype.compact = () => undefined;
  const { storage, registry, queue } = await openQueue({ storage: 'wal', dataDir: folder, fsync: 'always', walSegmentBytes: segmentBytes });
  const ancient = await queue.enqueue({ type: TYPE, payload: payload(0), delayMs: ANCIENT_MS });
  await preload(queue, standing, 'standing');
  let handled = 0;
  let failed;
  const failure = new Promise((_, reject) => (failed = reject));
  const refill = Array.from({ length: WORKERS }, (_, n) => ({ type: TYPE, payload: payload(n) }));
  registry.register(TYPE, async () => {
    if (++handled % WORKERS === 0) queue.enqueueMany(refill).catch(failed);
  });
  await preload(queue, 2 * WORKERS);
  const pool = new WorkerPool(storage, registry, { workers: WORKERS });
  const end = new AbortController();
  const disk = watchDisk(storage, folder, segmentBytes);
  const pruning = prune(storage, end.signal);
  const start = performance.now();
  pool.start();
  await Promise.race([setTimeout(ms), failure, pruning]);
  const seconds = (performance.now() - start) / 1000;
  const perSecond = handled / seconds;
  pool.drain();
  await pool.stop();
  end.abort();
  await pruning;
  const seen = disk.stop();
  const still = await queue.get(ancient.id);
  await storage.close();
  return { per_second: perSecond, handled, ancient: still.state, disk: seen };
}

async function prune(storage, signal) {
  const policy = { keepFinished: KEPT, keepFinishedMs: 0, keepDeadMs: 0 };
  while (!signal.aborted) {
    while ((await storage.prune(policy)) === 1000) await setImmediate();
    await setTimeout(PRUNE_EVERY_MS, undefined, { signal }).catch(() => undefined);
  }
}

const FULL_MS = 600_000;
const QUICK_MS = 10_000;

/** Measures whether the size on disk stays proportional to the live data. */
export async function growth({ work, quick, child, progress }) {
  const segmentBytes = quick ? QUICK_SEGMENT_BYTES : SEGMENT_BYTES;
  const ms = quick ? QUICK_MS : FULL_MS;
  const runs = {};
  for (const standing of [0, quick ? STANDING / 10 : STANDING]) {
    progress(`growth, ${standing} standing`);
    const { folder, remove } = freshFolder(work);
    try {
      runs[standing] = await child('churn', { folder, ms: ms / 2, segmentBytes, standing, compactor: true });
    } finally {
      remove();
    }
  }
  const entries = Object.entries(runs);
  return {
    title: 'Growth',
    about:
      `${WORKERS} workers run no-op jobs with fsync for ${shown(ms / 2000, 0)} s, and the last ${shown(KEPT, 0)} finished jobs are kept. ` +
      `Segments have ${shown(segmentBytes / MB, 0)} MB. One job is delayed by 100 days, and others wait throughout. The directory, including its two spare ` +
      'segments, is measured ten times a second and compared with the most live data in the last ten seconds.',
    columns: ['waiting jobs', 'jobs/s', 'jobs', 'largest directory MB', 'live MB', 'segments above 2.5 x live'],
    rows: entries.map(([standing, { per_second: rate, handled, disk }]) => [
      shown(Number(standing), 0),
      shown(rate, 0),
      shown(handled, 0),
      shown(disk.max_bytes / MB, 1),
      shown(disk.max_live_bytes / MB, 1),
      shown(disk.max_segments_above, 2),
    ]),
    figures: entries.flatMap(([standing, { ancient, disk }]) => [
      figure(`${shown(Number(standing), 0)} waiting: folder - ${LIVE_MULTIPLE} x live`, disk.max_segments_above, {
        unit: 'segments',
      }),
      figure(`${shown(Number(standing), 0)} waiting: the old job is still delayed`, ancient === 'delayed' ? 1 : 0, { digits: 0 }),
    ]),
    runs,
  };
}

const COST_MS = 20_000;

/** Measures how much the compactor reduces throughput. */
export async function cost({ work, repeats, quick, child, progress }) {
  const segmentBytes = quick ? QUICK_SEGMENT_BYTES : SEGMENT_BYTES;
  const once = async (standing, compactor) => {
    const { folder, remove } = freshFolder(work);
    try {
      const { per_second: rate } = await child('churn', { folder, ms: quick ? COST_MS / 4 : COST_MS, segmentBytes, standing, compactor });
      return Math.round(rate);
    } finally {
      remove();
    }
  };
  const runs = {};
  for (const standing of [0, quick ? STANDING / 10 : STANDING]) {
    const variants = { with: () => once(standing, true), without: () => once(standing, false) };
    runs[standing] = await inTurn(repeats, variants, (what) => progress(`${standing} waiting, ${what} the compactor`));
  }
  const entries = Object.entries(runs).map(([standing, found]) => [shown(Number(standing), 0), found]);
  return {
    title: 'The compactor',
    about:
      'The same load runs with and without the compactor, each time in a new process. Waiting jobs are the worst case, because they are copied ' +
      'again whenever the same amount of finished jobs has accumulated.',
    columns: ['waiting jobs', 'runs', 'jobs/s with the compactor', 'jobs/s without'],
    rows: entries.map(([standing, found]) => [standing, repeats, withInterval(found.with, 0), withInterval(found.without, 0)]),
    figures: entries.map(([standing, found]) => {
      const ratio = mean(found.with.map((value, i) => value / found.without[i]));
      return figure(`${standing} waiting: jobs/s with / without the compactor`, ratio);
    }),
    runs,
  };
}
