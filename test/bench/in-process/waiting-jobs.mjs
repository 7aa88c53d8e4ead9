import { setTimeout } from 'node:timers/promises';
import { freshFolder } from '../lib/folders.mjs';
import { shown, withInterval } from '../lib/format.mjs';
import { mean } from '../lib/statistics.mjs';
import { openQueue, payload, preload } from './jobs.mjs';

const SIZES = [200_000, 1_000_000];
/** How long it takes until the last flush has finished and its buffers are free. */
const SETTLED_MS = 300;
const MB = 2 ** 20;

/** Runs in the child, with `--expose-gc`. Fills a directory with waiting jobs, and returns the memory per job without its payload. */
export async function fill({ folder, jobs }) {
  const { storage, queue } = await openQueue({ storage: 'wal', dataDir: folder, fsync: 'always' });
  const before = await settledBytes();
  await preload(queue, jobs);
  const after = await settledBytes();
  const payloadBytes = Array.from({ length: jobs }, (_, n) => JSON.stringify(payload(n)).length).reduce((sum, bytes) => sum + bytes, 0);
  await storage.close();
  return { bytes_per_job: (after - before - payloadBytes) / jobs };
}

async function settledBytes() {
  await setTimeout(SETTLED_MS);
  globalThis.gc();
  globalThis.gc();
  const { heapUsed, external } = process.memoryUsage();
  return heapUsed + external;
}

/** Runs in the child. Opens the directory, which replays its log. */
export async function replay({ folder, jobs }) {
  const start = performance.now();
  const { storage, queue } = await openQueue({ storage: 'wal', dataDir: folder, fsync: 'always' });
  const seconds = (performance.now() - start) / 1000;
  const rss = process.memoryUsage.rss();
  const peakRss = process.resourceUsage().maxRSS * 1024;
  const { counts } = await queue.stats();
  if (counts.ready !== jobs) throw new Error(`${counts.ready} of ${jobs} jobs were restored`);
  await storage.close();
  return { seconds, rss_mb: rss / MB, peak_rss_mb: peakRss / MB };
}

/** Measures the memory and the restart time of waiting jobs. */
export async function waitingJobs({ work, repeats, quick, child, progress }) {
  const rows = [];
  const runs = {};
  for (const size of SIZES) {
    const jobs = quick ? size / 10 : size;
    const { folder, remove } = freshFolder(work);
    progress(`waiting jobs, fill ${jobs}`);
    const { bytes_per_job: bytesPerJob } = await child('fill', { folder, jobs }, ['--expose-gc']);
    const replays = [];
    for (let round = 0; round < repeats; round++) {
      progress(`waiting jobs, replay ${jobs}, ${round + 1} of ${repeats}`);
      replays.push(await child('replay', { folder, jobs }));
    }
    remove();
    const all = (name) => replays.map((run) => run[name]);
    const seconds = mean(all('seconds'));
    rows.push([
      shown(jobs, 0),
      shown(bytesPerJob, 0),
      repeats,
      withInterval(all('seconds'), 2),
      shown(jobs / seconds, 0),
      withInterval(all('rss_mb'), 0),
      withInterval(all('peak_rss_mb'), 0),
    ]);
    runs[jobs] = { bytes_per_job: bytesPerJob, replays };
  }
  return {
    title: 'Waiting jobs',
    about:
      'Each job has a payload of about 100 bytes. Bytes per job are `heapUsed + external` after a full garbage collection, without the payload. ' +
      'The replay time runs from `open()` in a new process until jobs can be claimed. One MB is 2^20 bytes.',
    columns: ['jobs', 'bytes per job', 'replays', 'replay s', 'jobs/s', 'RSS MB', 'peak RSS MB'],
    rows,
    runs,
  };
}
