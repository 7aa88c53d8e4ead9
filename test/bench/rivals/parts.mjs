import { freshFolder } from '../lib/folders.mjs';
import { shown } from '../lib/format.mjs';
import { inTurn } from '../lib/in-turn.mjs';
import { median } from '../lib/statistics.mjs';
import { figure } from '../lib/report.mjs';
import { MODES, startRedis } from './redis-server.mjs';

const CALLERS = 32;
const NAMES = { orchd: 'orchd', storage: 'orchd, storage alone', bullmq: 'BullMQ' };

export async function enqueueRates(run) {
  const variant = (side) => (redis) => run.child('enqueue', { side, port: redis.port, callers: CALLERS, runMs: run.quick ? 500 : 3000 });
  const sides = { storage: variant('storage'), orchd: variant('orchd'), bullmq: variant('bullmq') };
  const runs = await inEachMode(run, 'enqueue', sides);
  return {
    title: `Enqueue, ${CALLERS} callers`,
    about:
      'Each caller enqueues one job with a 100-byte payload, and waits for the result before it sends the next. The figures are median jobs per second.',
    columns: ['Redis', 'storage alone', 'QueueService', 'BullMQ'],
    rows: rowsOf(runs, ['storage', 'orchd', 'bullmq']),
    figures: Object.entries(runs).flatMap(([mode, results]) => [
      figure(`storage alone / BullMQ, ${MODES[mode].title}`, ratio(results, 'storage')),
      figure(`QueueService / BullMQ, ${MODES[mode].title}`, ratio(results, 'orchd')),
    ]),
    runs,
  };
}

export async function noOpRates(run) {
  const jobs = run.quick ? 5000 : 50_000;
  const warmUp = jobs;
  const runs = {};
  for (const inFlight of [64, 256]) {
    const variant = (side) => (redis) => run.child('work', { side, port: redis.port, warmUp, jobs, inFlight });
    runs[inFlight] = await inEachMode(run, `no-op, ${inFlight} in flight`, {
      storage: variant('storage'),
      orchd: variant('orchd'),
      bullmq: variant('bullmq'),
    });
  }
  return {
    title: 'No-op jobs',
    about:
      `One process runs and acknowledges ${shown(jobs, 0)} waiting jobs with an empty handler, after a warm-up of ` +
      `${shown(warmUp, 0)} jobs. ` +
      '"Storage alone" is a loop of claims and acks. WorkerPool and BullMQ\'s Worker have the same concurrency. The figures are median jobs per second.',
    columns: ['in flight, Redis', 'storage alone', 'WorkerPool', 'BullMQ'],
    rows: Object.entries(runs).flatMap(([inFlight, byMode]) =>
      rowsOf(byMode, ['storage', 'orchd', 'bullmq']).map(([mode, ...rates]) => [`${inFlight}, ${mode}`, ...rates]),
    ),
    figures: Object.entries(runs).flatMap(([inFlight, byMode]) =>
      Object.entries(byMode).flatMap(([mode, results]) => [
        figure(`storage alone / BullMQ, ${inFlight} in flight, ${MODES[mode].title}`, ratio(results, 'storage')),
        figure(`WorkerPool / BullMQ, ${inFlight} in flight, ${MODES[mode].title}`, ratio(results, 'orchd')),
      ]),
    ),
    runs,
  };
}

export async function memoryPerJob(run) {
  const jobs = run.quick ? 10_000 : 100_000;
  const bytes = (side) => async (redis) => {
    const before = await usedMemory(redis);
    await run.child('fill', { side, port: redis.port, jobs });
    return ((await usedMemory(redis)) - before) / jobs;
  };
  const { none } = await inEachMode(run, 'memory', { storage: bytes('storage'), orchd: bytes('orchd'), bullmq: bytes('bullmq') }, ['none']);
  const times = (side) => median(none[side]) / median(none.bullmq);
  return {
    title: 'Memory of a waiting job',
    about:
      `The growth of Redis's \`used_memory\` for ${shown(jobs, 0)} jobs with 100-byte payloads. QueueService also stores a fingerprint of each ` +
      'request, to recognize repeats.',
    columns: ['', 'bytes per job'],
    rows: Object.entries(none).map(([side, values]) => [NAMES[side], shown(median(values), 0)]),
    figures: [figure('storage alone / BullMQ', times('storage')), figure('QueueService / BullMQ', times('orchd'))],
    runs: none,
  };
}

/** Starts one Redis server per mode. The queues take turns on it, and it is emptied before each measurement. */
async function inEachMode({ work, repeats, progress }, what, sides, modes = Object.keys(MODES)) {
  const runs = {};
  for (const mode of modes) {
    const { folder, remove } = freshFolder(work);
    const redis = await startRedis(mode, folder);
    try {
      const variants = Object.entries(sides).map(([side, measure]) => [side, () => redis.empty().then(() => measure(redis))]);
      runs[mode] = await inTurn(repeats, Object.fromEntries(variants), (turn) => progress(`${what}, ${MODES[mode].title}: ${turn}`));
    } finally {
      await redis.stop();
      remove();
    }
  }
  return runs;
}

function rowsOf(runs, sides) {
  return Object.entries(runs).map(([mode, results]) => [MODES[mode].title, ...sides.map((side) => shown(median(results[side]), 0))]);
}

/** Returns the median of the ratios per round, because a disturbance affects both queues in a round. */
function ratio(results, side) {
  return median(results[side].map((value, round) => value / results.bullmq[round]));
}

async function usedMemory({ redis }) {
  return Number(/used_memory:(\d+)/.exec(await redis.info('memory'))[1]);
}
