import { join } from 'node:path';
import { performance } from 'node:perf_hooks';
import { setTimeout as sleep } from 'node:timers/promises';
import { BareLog } from '../lib/bare-log.mjs';
import { withInterval } from '../lib/format.mjs';
import { freshFolder } from '../lib/folders.mjs';
import { inTurn } from '../lib/in-turn.mjs';
import { openQueue, payload, TYPE } from './jobs.mjs';

const CALLERS = 32;
const ROUND_MS = 1500;
const WARM_UP_ROUNDS = 2;
const SETTLE_MS = 400;
const NAMES = {
  bare: 'the bare loop',
  keeping: 'the bare loop, keeping each record in a Map',
  storage: 'WalStorageAdapter.enqueue',
  queue: 'QueueService.enqueue',
};
const OPEN = { bare: bareLoop, keeping: keepingLoop, storage: storageEnqueue, queue: queueEnqueue };

/** Runs in the child. Returns the durable enqueues per second of one variant, after a warm-up. */
export async function measure({ folder, variant, roundMs }) {
  for (let round = 0; round < WARM_UP_ROUNDS; round++) await rate(OPEN[variant], folder, roundMs);
  return rate(OPEN[variant], folder, roundMs);
}

async function rate(open, parent, roundMs) {
  const { folder, remove } = freshFolder(parent);
  const { append, close } = await open(folder);
  // The log prepares its spare segments in the background, whereas the bare loop's file is written before timing starts.
  await sleep(SETTLE_MS);
  let accepted = 0;
  const start = performance.now();
  const caller = async () => {
    while (performance.now() - start < roundMs) {
      await append(accepted);
      accepted++;
    }
  };
  await Promise.all(Array.from({ length: CALLERS }, caller));
  const perSecond = (accepted * 1000) / (performance.now() - start);
  await close();
  remove();
  return Math.round(perSecond);
}

/** The record has the same fields as a job record in the log. */
function bareLoop(folder, jobs) {
  const log = new BareLog(join(folder, 'bare.log'));
  let serial = 0;
  const record = (n) => ({
    id: `0190a5d4-7e1b-7c3a-9f00-${String(serial++).padStart(12, '0')}`,
    queue: 'default',
    type: TYPE,
    payload: payload(n),
    priority: 5,
    created_at: Date.now(),
    max_attempts: 5,
  });
  const append = (n) => {
    const job = record(n);
    const durable = log.append(`${JSON.stringify(job)}\n`);
    return jobs ? durable.then(() => jobs.set(job.id, job)) : durable;
  };
  return { append, close: () => log.close() };
}

/** Any queue must at least keep its jobs in a Map, so that a caller can find an accepted job. */
function keepingLoop(folder) {
  return bareLoop(folder, new Map());
}

async function storageEnqueue(folder) {
  const { storage } = await openQueue({ storage: 'wal', dataDir: folder, fsync: 'always' });
  return {
    append: (n) => storage.enqueue([{ queue: 'default', type: TYPE, payload: JSON.stringify(payload(n)) }]),
    close: () => storage.close(),
  };
}

async function queueEnqueue(folder) {
  const { storage, queue } = await openQueue({ storage: 'wal', dataDir: folder, fsync: 'always' });
  return { append: (n) => queue.enqueue({ type: TYPE, payload: payload(n) }), close: () => storage.close() };
}

/** Measures durable enqueues per second, and compares them with the best that a log can do on this disk. */
export async function groupCommit({ work, repeats, quick, child }) {
  const measured = (variant) => () => child('group-commit', { folder: work, variant, roundMs: quick ? ROUND_MS / 5 : ROUND_MS });
  const runs = await inTurn(repeats, Object.fromEntries(Object.keys(NAMES).map((name) => [name, measured(name)])));
  const ratios = (name) => runs[name].map((value, i) => value / runs.bare[i]);
  return {
    title: 'Durable enqueue',
    about:
      `${CALLERS} callers each enqueue one job at a time and wait for its fsync. The bare loop only appends JSON records of the same size to a ` +
      'preallocated file, with one write and fdatasync at a time. Each variant runs in its own process, after a warm-up.',
    columns: ['', 'runs', 'durable/s', 'relative to the bare loop'],
    rows: Object.keys(NAMES).map((name) => [NAMES[name], repeats, withInterval(runs[name], 0), withInterval(ratios(name), 3)]),
    runs,
  };
}
