import { shown, withInterval } from '../lib/format.mjs';
import { runScript } from '../lib/processes.mjs';
import { mean } from '../lib/statistics.mjs';
import { figure } from '../lib/report.mjs';

const ROUND_TRIPS = 20_000;

/** Measures the overhead of running a job in a thread. */
export async function hop({ repeats, quick, progress }) {
  const trips = quick ? ROUND_TRIPS / 10 : ROUND_TRIPS;
  const runs = [];
  for (let round = 0; round < repeats; round++) {
    progress(`hop, ${round + 1} of ${repeats}`);
    runs.push(await runScript('cpu-child.mjs', ['hop', JSON.stringify({ trips })]));
  }
  const of = (name) => runs.map((one) => one[name]);
  const ratios = runs.map(({ hop_us, bare_us }) => hop_us / bare_us);
  return {
    title: 'A thread hop',
    about:
      `${trips.toLocaleString('en-US')} sequential round trips, alternating in blocks of 100, on one core. "The hop" sends a delivery through orchd's thread ` +
      'runner. The bare round trip posts the same job to a worker thread that only posts a result back.',
    columns: ['', 'runs', 'median us'],
    rows: [
      ['the hop', repeats, withInterval(of('hop_us'), 1)],
      ['bare round trip', repeats, withInterval(of('bare_us'), 1)],
      ['ratio', repeats, shown(mean(ratios), 3)],
    ],
    figures: [figure('hop / bare round trip', mean(ratios), { digits: 3 })],
    runs,
  };
}
