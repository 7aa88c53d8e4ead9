import { fork } from 'node:child_process';
import { once } from 'node:events';
import { cpSync } from 'node:fs';
import { fileURLToPath } from 'node:url';
import { freshFolder } from '../lib/folders.mjs';
import { shown } from '../lib/format.mjs';
import { inTurn } from '../lib/in-turn.mjs';
import { median } from '../lib/statistics.mjs';
import { loadPackage, loadStorage, timed, versionOf } from './measure.mjs';

const LOG = { jobs: 100_000, runs: 200_000, padding: 900, rounds: 3 };
const CHILD = fileURLToPath(new URL('../restart-child.mjs', import.meta.url));
const SHARED = { shareDataDir: true };

/** Runs in the child. Opens a shared directory as its owner, tells the parent process, and stops when that disconnects. */
export async function own({ folder, jobs, checkout }) {
  const { HandlerRegistry, QueueService } = await loadPackage(checkout, '@orchd/queue');
  const storage = await loadStorage(checkout, folder, SHARED);
  const start = await timed(() => storage.open());
  const rssMb = process.memoryUsage.rss() / 2 ** 20;
  const { done } = await storage.counts();
  if (done !== jobs) throw new Error(`${done} of ${jobs} jobs were restored`);
  const queue = new QueueService(storage, new HandlerRegistry());
  const search = await timed(() => queue.search({ text: 'no job has this text' }));
  const list = await timed(() => storage.list({ state: 'done', limit: 100 }));
  process.send({ start: start.seconds, rssMb, search: search.seconds, list: list.seconds });
  await once(process, 'disconnect');
  await storage.close();
}

/** Runs in the child. Starts an owner, joins it, and times the slowest enqueue while the owner stops and this process takes over. */
export async function takeOver(options) {
  const owner = fork(CHILD, ['restart-own', JSON.stringify(options)], { stdio: ['ignore', 'ignore', 'inherit', 'ipc'] });
  const exited = once(owner, 'exit');
  const [measured] = await Promise.race([once(owner, 'message'), exited]);
  if (owner.exitCode !== null) throw new Error(`the owner exited with ${owner.exitCode}`);
  const storage = await loadStorage(options.checkout, options.folder, SHARED);
  await storage.open();
  owner.disconnect();
  let takeover = 0;
  for (let isLast = false; !isLast;) {
    isLast = owner.exitCode !== null || owner.signalCode !== null;
    const { seconds } = await timed(() => storage.enqueue([{ queue: 'default', type: 'probe', payload: '{}' }]));
    takeover = Math.max(takeover, seconds);
  }
  await storage.close();
  return { ...measured, takeover };
}

/** Measures what a log with the default retention and payloads of 1 KB costs a process. */
export async function largePayloads({ work, quick, child, progress }) {
  const checkout = process.env.BENCH_BASELINE;
  const log = quick ? { ...LOG, jobs: LOG.jobs / 10, runs: LOG.runs / 10, rounds: 1 } : LOG;
  const filled = freshFolder(work);
  progress('restart, writing jobs with payloads of 1 KB');
  await child('restart-fill', { folder: filled.folder, ...log });
  const measure = async (more) => {
    const { folder, remove } = freshFolder(work);
    if (more.jobs > 0) cpSync(filled.folder, folder, { recursive: true });
    return child('restart-take-over', { folder, ...more }).finally(remove);
  };
  const variants = {
    orchd: () => measure({ jobs: log.jobs }),
    ...(checkout && { [`orchd ${versionOf(checkout)}`]: () => measure({ jobs: log.jobs, checkout }) }),
  };
  const runs = await inTurn(log.rounds, variants, progress).finally(filled.remove);
  runs['orchd with an empty log'] = [await measure({ jobs: 0 })];
  const medianOf = (side, field) => median(runs[side].map((run) => run[field]));
  const title = `${shown(log.jobs, 0)} finished jobs of 1 KB`;
  return {
    title,
    about:
      'Medians for a process that opens a shared directory. RSS is sampled directly after the start. The takeover is the slowest enqueue of ' +
      'a second process while the first one stops. The search matches no job, and the list returns 100 whole jobs.',
    columns: ['', 'start, s', 'RSS, MB', 'takeover, s', 'search, ms', 'list, ms'],
    rows: Object.keys(runs).map((side) => [
      side,
      shown(medianOf(side, 'start'), 2),
      shown(medianOf(side, 'rssMb'), 0),
      shown(medianOf(side, 'takeover'), 2),
      shown(1000 * medianOf(side, 'search'), 0),
      shown(1000 * medianOf(side, 'list'), 1),
    ]),
    runs,
  };
}
