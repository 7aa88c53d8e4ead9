import { setTimeout } from 'node:timers/promises';
import { freshFolder } from '../lib/folders.mjs';
import { shown } from '../lib/format.mjs';

const SIZES = [200_000, 1_000_000];
/** How long it takes until the last flush has finished and its buffers are free. */
const SETTLED_MS = 300;

/** Runs in the child, with `--expose-gc`. Fills a directory with waiting jobs, and returns the memory per job without its payload. */
export async function waitingCost({ folder, jobs }) {
  // A static import would load the queue into every other measurement of the child.
  const { openQueue, payload, preload } = await import('./jobs.mjs');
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

export async function waitingJobs({ work, quick, child, progress }) {
  const rows = [];
  const runs = {};
  for (const size of SIZES) {
    const jobs = quick ? size / 10 : size;
    const { folder, remove } = freshFolder(work);
    progress(`${jobs} waiting jobs`);
    runs[jobs] = await child('restart-waiting', { folder, jobs }, ['--expose-gc']).finally(remove);
    rows.push([shown(jobs, 0), shown(runs[jobs].bytes_per_job, 0)]);
  }
  return {
    title: 'The memory of waiting jobs',
    about:
      'Each job has a payload of about 100 bytes. Bytes per job are `heapUsed + external` after a full garbage collection, without the payload.',
    columns: ['jobs', 'bytes per job'],
    rows,
    runs,
  };
}
