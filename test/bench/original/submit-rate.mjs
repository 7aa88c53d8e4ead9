import { freshFolder } from '../lib/folders.mjs';
import { shown, withInterval } from '../lib/format.mjs';
import { inTurn } from '../lib/in-turn.mjs';
import { runScript, startOrchd, startServer } from '../lib/processes.mjs';
import { median } from '../lib/statistics.mjs';
import { ratioFigure } from '../lib/report.mjs';
import { CLIENTS } from './experiment.mjs';

/** The seconds of warm-up and of measurement. A server is warm after a few thousand requests. */
const WARM_UP_S = 1;
const COUNTED_S = 3;
const NAMES = {
  always: 'orchd, log, fsync always',
  memory: 'orchd, memory',
  validate: 'Nest and Fastify with validation only',
};

/** Measures how many jobs per second the service accepts, compared with a server that only validates the same requests. */
export async function submitRate({ work, repeats, quick, progress }) {
  const times = quick ? [WARM_UP_S / 2, COUNTED_S / 6] : [WARM_UP_S, COUNTED_S];
  const variants = {
    always: () => rateOfOrchd(work, ['--storage', 'wal', '--fsync', 'always'], times),
    memory: () => rateOfOrchd(work, ['--storage', 'memory'], times),
    validate: async () => rateOf(await startServer('validate-only-server.mjs'), times),
  };
  const runs = await inTurn(repeats, variants, (what) => progress(`POST /jobs, ${what}`));
  return {
    title: 'POST /jobs',
    about:
      `${CLIENTS} keep-alive clients in a separate process submit jobs as fast as they can for ${times[1]} s, after a warm-up of ${times[0]} s. ` +
      'The service has the role `api`, so it runs no jobs. The last server has none of its hooks, limits or error handling.',
    columns: ['server', 'runs', 'accepted/s (median)', 'mean'],
    rows: Object.keys(variants).map((name) => [NAMES[name], repeats, shown(median(runs[name]), 0), withInterval(runs[name], 0)]),
    figures: [
      ratioFigure('fsync always / memory', runs.always, runs.memory),
      ratioFigure('fsync always / validation only', runs.always, runs.validate),
    ],
    runs,
  };
}

async function rateOfOrchd(work, flags, times) {
  const { folder, remove } = freshFolder(work);
  try {
    return await rateOf(await startOrchd(['--data-dir', folder, '--role', 'api', ...flags]), times);
  } finally {
    remove();
  }
}

async function rateOf(server, times) {
  try {
    const { per_second } = await runScript('post-client.mjs', [`${server.url}/jobs`, ...[CLIENTS, ...times].map(String)]);
    return Math.round(per_second);
  } finally {
    await server.stop();
  }
}
