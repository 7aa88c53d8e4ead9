import { ratioBeyondNoise, shown, withInterval } from '../lib/format.mjs';
import { inTurn } from '../lib/in-turn.mjs';
import { runLoadgen, startServer } from '../lib/processes.mjs';
import { mean } from '../lib/statistics.mjs';
import { CLIENTS, complete, withOrchd } from './experiment.mjs';
import { PUBLISHED } from './published.mjs';

const WORK_MS = 20;
const JOBS = 2000;
/** One worker needs 40 s for 2,000 jobs. */
const JOBS_OF_FEW = { 1: 250, 4: 1000 };
/**
 * After this many jobs, V8 has compiled the hot code. A cold run mostly measures Nest and Fastify, and the Go prototype needs no warm-up,
 * so the warm figure is the main result. The service does not warm itself up, because that would delay every start.
 */
const WARM_UP_JOBS = 10_000;

/** Experiment A measures jobs per second by number of workers, both cold and warm, and alternates with a bare server. */
export async function throughput({ work, repeats, quick, progress }) {
  const rows = [];
  const runs = {};
  for (const workers of [1, 4, 16, 64]) {
    const jobs = (JOBS_OF_FEW[workers] ?? JOBS) / (quick ? 10 : 1);
    const pair = await measurePair({ work, workers, jobs, repeats, progress });
    runs[workers] = pair;
    rows.push(row(workers, jobs, repeats, pair));
  }
  return {
    title: 'A. Throughput by number of workers',
    about:
      `${CLIENTS} clients submit jobs of ${WORK_MS} ms to a new service, with fsync. The columns marked "first" show the first load after the start. ` +
      `The others show the same load after ${shown(WARM_UP_JOBS, 0)} more jobs. The bare server is a Node HTTP server with an array and timers. ` +
      'The ideal rate is the number of workers divided by the duration of a job.',
    columns: [
      'workers',
      'jobs',
      'runs',
      'jobs/s',
      '% of ideal',
      'orchd / bare',
      'first: % of ideal',
      'first: orchd / bare',
      'Go prototype: % of ideal',
    ],
    rows,
    runs,
  };
}

async function measurePair({ work, workers, jobs, repeats, progress }) {
  const load = ['--jobs', jobs, '--work-ms', WORK_MS];
  const variants = {
    orchd: () => withOrchd(work, ['--workers', workers], (orchd) => firstAndWarm(orchd.url, load)),
    bare: () => withBareServer(workers, (bare) => firstAndWarm(bare.url, load)),
  };
  const { orchd, bare } = await inTurn(repeats, variants, (what) => progress(`A, ${workers} workers: ${what}`));
  const of = (runs, when) => runs.map((run) => run[when]);
  return {
    first: { orchd: of(orchd, 'first'), bare: of(bare, 'first') },
    warm: { orchd: of(orchd, 'warm'), bare: of(bare, 'warm') },
  };
}

async function firstAndWarm(url, load) {
  const run = async (flags) => complete(await runLoadgen(url, ['--clients', CLIENTS, ...flags])).throughput_jobs_s;
  const first = await run(load);
  await run(['--jobs', WARM_UP_JOBS, '--work-ms', 0]);
  return { first, warm: await run(load) };
}

async function withBareServer(workers, use) {
  const bare = await startServer('bare-server.mjs', [String(workers)]);
  try {
    return await use(bare);
  } finally {
    await bare.stop();
  }
}

const ideal = (workers) => (workers * 1000) / WORK_MS;
const percentOfIdeal = (jobsPerS, workers) => (100 * jobsPerS) / ideal(workers);

function row(workers, jobs, repeats, { first, warm }) {
  const percent = ({ orchd }) => shown(percentOfIdeal(mean(orchd), workers), 1);
  return [
    workers,
    jobs,
    repeats,
    withInterval(warm.orchd, 1),
    percent(warm),
    ratioBeyondNoise(warm.orchd, warm.bare),
    percent(first),
    ratioBeyondNoise(first.orchd, first.bare),
    shown(percentOfIdeal(PUBLISHED.throughput[workers], workers), 1),
  ];
}
