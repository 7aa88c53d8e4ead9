import { freshFolder } from '../lib/folders.mjs';
import { shown } from '../lib/format.mjs';
import { inTurn } from '../lib/in-turn.mjs';
import { runScript, startOrchd } from '../lib/processes.mjs';
import { figure } from '../lib/report.mjs';
import { median } from '../lib/statistics.mjs';
import { startRedis } from '../rivals/redis-server.mjs';

const WORKERS = 64;
const [REMOTE, SHARED, REDIS] = ['`remote`, fsync', 'A client of a shared directory, fsync', 'Redis, `appendfsync always`'];

export async function noOpJobs({ work, repeats, quick, progress }) {
  const sizes = { jobs: quick ? 2000 : 40_000, workers: WORKERS, probes: quick ? 20 : 300 };
  const measure = (start, settingsOf) => async () => {
    const { folder, remove } = freshFolder(work);
    const server = await start(folder);
    try {
      return await runScript('remote-child.mjs', [JSON.stringify({ ...sizes, settings: settingsOf(server, folder) })]);
    } finally {
      await server.stop();
      remove();
    }
  };
  const service = (folder, ...flags) => startOrchd(['--role', 'api', '--data-dir', folder, ...flags]);
  const variants = {
    [REMOTE]: measure(service, ({ url }) => ({ storage: 'remote', remoteUrl: url })),
    [SHARED]: measure(
      (folder) => service(folder, '--share-data-dir'),
      (_server, dataDir) => ({ dataDir, shareDataDir: true }),
    ),
    [REDIS]: measure(
      (folder) => startRedis('always', folder),
      ({ port }) => ({ storage: 'redis', redisUrl: `redis://127.0.0.1:${port}` }),
    ),
  };
  const runs = await inTurn(repeats, variants, progress);
  const middle = (name, field) => median(runs[name].map((run) => run[field]));
  return {
    title: 'No-op jobs',
    about:
      `One process with ${WORKERS} workers finishes a backlog of ${shown(sizes.jobs, 0)} jobs, after a warm-up of half as many. The server is a ` +
      `second process on the same machine. The latency is the time from calling \`enqueue\` to the start of the handler, for ${sizes.probes} ` +
      'jobs on an idle queue. The figures are medians of the runs.',
    columns: ['Storage', 'Jobs per second', 'Idle latency, p50 (ms)', 'p99 (ms)'],
    rows: Object.keys(runs).map((name) => [
      name,
      shown(middle(name, 'perSecond'), 0),
      shown(middle(name, 'p50Ms'), 2),
      shown(middle(name, 'p99Ms'), 2),
    ]),
    figures: [figure('`remote` compared with Redis', middle(REMOTE, 'perSecond') / middle(REDIS, 'perSecond'), { unit: 'times' })],
    runs,
  };
}
