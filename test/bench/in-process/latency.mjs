import { WorkerPool } from '@orchd/queue';
import { join } from 'node:path';
import { performance } from 'node:perf_hooks';
import { setTimeout } from 'node:timers/promises';
import { BareLog } from '../lib/bare-log.mjs';
import { freshFolder } from '../lib/folders.mjs';
import { shown } from '../lib/format.mjs';
import { syncTimes } from '../lib/machine.mjs';
import { percentile } from '../lib/statistics.mjs';
import { openQueue, payload, TYPE } from './jobs.mjs';

const JOBS = 2000;
/** The warm-up must be long. Until then, V8's compiler threads delay one job in 50 by 2-4 ms on a machine with few cores. */
const WARM_UP = 10_000;
const WORKERS = 16;
/** The pause between two jobs, which lets the queue become idle again. */
const PAUSE_MS = 2;

/** Runs in the child. Measures the time from `enqueue` to the handler's first line, and the time of an append to the bare loop. */
export async function measure({ folder, jobs, warmUp }) {
  return { bare: await bareAppends(folder, jobs), handled: await enqueueToHandler(folder, jobs, warmUp) };
}

async function bareAppends(folder, appends) {
  const log = new BareLog(join(folder, 'bare.log'));
  const times = [];
  for (let n = 0; n < appends; n++) {
    const calledAt = performance.now();
    await log.append(`${JSON.stringify(payload(n))}\n`);
    times.push(performance.now() - calledAt);
    await setTimeout(PAUSE_MS);
  }
  log.close();
  return times;
}

async function enqueueToHandler(folder, jobs, warmUp) {
  const { storage, registry, queue } = await openQueue({ storage: 'wal', dataDir: join(folder, 'log'), fsync: 'always' });
  let entered;
  registry.register(TYPE, async () => entered(performance.now()));
  const pool = new WorkerPool(storage, registry, { workers: WORKERS });
  pool.start();
  const times = [];
  for (let n = -warmUp; n < jobs; n++) {
    const handled = new Promise((resolve) => (entered = resolve));
    const calledAt = performance.now();
    const accepted = queue.enqueue({ type: TYPE, payload: payload(n) });
    const enteredAt = await handled;
    if (n >= 0) times.push(enteredAt - calledAt);
    await accepted;
    await setTimeout(PAUSE_MS);
  }
  await pool.stop();
  await storage.close();
  return times;
}

/** Measures the latency of a job on an idle queue. */
export async function latency({ work, quick, child, progress }) {
  progress('latency');
  const { folder, remove } = freshFolder(work);
  const jobs = quick ? JOBS / 10 : JOBS;
  const warmUp = quick ? WARM_UP / 50 : WARM_UP;
  const disk = syncTimes(work, jobs, PAUSE_MS);
  const { bare, handled: times } = await child('latency', { folder, jobs, warmUp });
  remove();
  const row = (name, values) => [name, values.length, ...[50, 90, 99, 100].map((percent) => shown(percentile(values, percent), 3))];
  const [p50, p99] = [percentile(times, 50), percentile(times, 99)];
  return {
    title: 'Idle queue',
    about:
      `The time in milliseconds from \`QueueService.enqueue\` to the start of the handler, one job at a time, with ${WORKERS} idle workers and after a ` +
      `warm-up of ${shown(warmUp, 0)} jobs. It includes writing and syncing the job, and writing its claim. The other rows are lower bounds: one append to ` +
      'the bare loop, and one blocking write and fdatasync.',
    columns: ['', 'samples', 'p50', 'p90', 'p99', 'max'],
    rows: [row('enqueue to handler', times), row('an append to the bare loop', bare), row('one write + fdatasync, blocking', disk)],
    runs: {
      p50,
      p99,
      bare_p50: percentile(bare, 50),
      bare_p99: percentile(bare, 99),
      disk_p50: percentile(disk, 50),
      disk_p99: percentile(disk, 99),
    },
  };
}
