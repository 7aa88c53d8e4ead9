import { shown } from '../lib/format.mjs';
import { runScript } from '../lib/processes.mjs';
import { figure } from '../lib/report.mjs';

const HANGS = 10_000;
const HB_TIMEOUT_MS = 20;

/** Checks that many hung threads in a row do not leak threads or memory. */
export async function storm({ quick, progress }) {
  const hangs = quick ? HANGS / 50 : HANGS;
  progress(`storm of ${hangs}`);
  const options = JSON.stringify({ hangs, hbTimeoutMs: HB_TIMEOUT_MS });
  const run = await runScript('cpu-child.mjs', ['storm', options], ['--expose-gc']);
  const { rss_begin_mib, rss_end_mib, most_threads, requeued, seconds } = run;
  return {
    title: 'Hangs in a row',
    about:
      `${hangs.toLocaleString('en-US')} jobs loop forever, with a heartbeat timeout of ${HB_TIMEOUT_MS} ms. Each one's thread is terminated and replaced. ` +
      'Memory is measured after the first tenth and at the end, each time after a garbage collection.',
    columns: ['hangs', 'seconds', 'RSS MiB after a tenth', 'RSS MiB at the end', 'most handler threads alive'],
    rows: [[hangs, shown(seconds, 0), shown(rss_begin_mib, 1), shown(rss_end_mib, 1), most_threads]],
    figures: [
      figure('jobs requeued from a hung thread', requeued, { digits: 0 }),
      figure('most handler threads alive', most_threads, { digits: 0 }),
      figure('RSS, end / after a tenth', rss_end_mib / rss_begin_mib),
    ],
    runs: run,
  };
}
