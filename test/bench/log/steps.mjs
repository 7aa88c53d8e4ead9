import { performance } from 'node:perf_hooks';
import { setTimeout } from 'node:timers/promises';
import { promisify } from 'node:util';
import { openQueue, preload } from '../in-process/jobs.mjs';
import { freshFolder } from '../lib/folders.mjs';
import { shown } from '../lib/format.mjs';
import { percentile } from '../lib/statistics.mjs';
import { figure } from '../lib/report.mjs';

const JOBS = 1_000_000;
const TIMES = 20;

const nextTurn = promisify(setImmediate);

/** The calls to measure. The first three scan every job. */
const CALLS = {
  'a state that no job has': ({ queue }) => queue.list({ state: 'dead' }),
  'a type that no job has': ({ queue }) => queue.list({ type: 'none', limit: 1000 }),
  'a queue that no job has': ({ queue }) => queue.list({ queue: 'none' }),
  'a page of 1,000': ({ queue }) => queue.list({ limit: 1000 }),
  stats: ({ queue }) => queue.stats(),
};

/** Runs in the child. Repeats each call, and returns the longest time in milliseconds between two turns of the event loop. */
export async function measure({ folder, jobs, times }) {
  const { storage, queue } = await openQueue({ storage: 'wal', dataDir: folder, fsync: 'always' });
  await preload(queue, jobs);
  const calls = { nothing: () => setTimeout(50), ...CALLS };
  const result = {};
  for (const [name, call] of Object.entries(calls)) {
    const loop = watchLoop();
    const start = performance.now();
    for (let n = 0; n < times; n++) {
      await call({ queue });
      await nextTurn(); // Otherwise a call that never yields would merge with the next one into a single step.
    }
    const took = (performance.now() - start) / times;
    result[name] = { took, ...(await loop.stop()) };
  }
  await storage.close();
  return result;
}

function watchLoop() {
  const steps = [];
  let last = performance.now();
  let next;
  const turn = () => {
    const now = performance.now();
    steps.push(now - last);
    last = now;
    next = setImmediate(turn);
  };
  next = setImmediate(turn);
  return {
    async stop() {
      await nextTurn(); // The call may have finished within a step.
      clearImmediate(next);
      return { longest: steps.reduce((longest, step) => Math.max(longest, step), 0), p99: steps.length > 0 ? percentile(steps, 99) : 0 };
    },
  };
}

/** Measures whether scanning a million jobs blocks the event loop. */
export async function steps({ work, quick, child, progress }) {
  progress('steps of the event loop');
  const { folder, remove } = freshFolder(work);
  const jobs = quick ? JOBS / 10 : JOBS;
  const run = await child('steps', { folder, jobs, times: TIMES });
  remove();
  return {
    title: 'Listing and stats',
    about:
      `Each call is made ${TIMES} times while ${shown(jobs, 0)} jobs are waiting. A step is the time in ms between two turns of the event loop. ` +
      'The row "nothing" shows the delays that the machine and garbage collection add.',
    columns: ['', 'a call takes', 'steps, p99', 'longest step'],
    rows: Object.entries(run).map(([name, { took, p99, longest }]) => [name, shown(took, 1), shown(p99, 2), shown(longest, 1)]),
    figures: Object.keys(CALLS).map((name) => figure(`${name}, longest step`, run[name].longest, { unit: 'ms', digits: 1 })),
    runs: run,
  };
}
