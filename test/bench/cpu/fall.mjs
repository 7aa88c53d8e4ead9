import { shown, withInterval } from '../lib/format.mjs';
import { inTurn } from '../lib/in-turn.mjs';
import { runScript } from '../lib/processes.mjs';
import { mean } from '../lib/statistics.mjs';
import { figure } from '../lib/report.mjs';

const JOBS = 100;
const WORK_MS = 50;
const THREADS = 16;

/** Shows why 16 workers were slower than one in the Go prototype, by switching on its two design choices separately. */
export async function fall({ repeats, quick, progress }) {
  const jobs = quick ? JOBS / 2 : JOBS;
  const run = (options) => () => runScript('cpu-child.mjs', ['fall', JSON.stringify({ jobs, workMs: WORK_MS, ...options })]);
  const variants = {
    'a thread per core, heartbeats during the job': run({ beats: 'inside' }),
    '16 threads, heartbeats during the job': run({ beats: 'inside', threads: THREADS }),
    'a thread per core, heartbeats between jobs': run({ beats: 'between' }),
    '16 threads, heartbeats between jobs': run({ beats: 'between', threads: THREADS }),
  };
  const runs = await inTurn(repeats, variants, (what) => progress(`fall, ${what}`));
  const of = (name, figure) => runs[name].map((one) => one[figure]);
  const names = Object.keys(variants);
  const good = names.slice(0, 3);
  return {
    title: 'More threads than cores',
    about:
      `${jobs} jobs each need ${WORK_MS} ms of CPU time, with 16 workers and a heartbeat timeout of 200 ms. The Go prototype gave each worker a thread ` +
      'and sent heartbeats only between jobs. When 16 threads share two cores, 50 ms of work takes 400 ms. The worker misses its heartbeat, so ' +
      'its job is started again, which slows all workers down further. Either one thread per core or heartbeats during the job prevents ' +
      'this, and orchd does both.',
    columns: ['', 'runs', 'jobs/s', 'considered hung', 'starts per job'],
    rows: names.map((name) => [
      name,
      repeats,
      withInterval(of(name, 'jobs_s'), 1),
      withInterval(of(name, 'requeued'), 0),
      shown(mean(of(name, 'starts_per_job')), 2),
    ]),
    figures: [
      figure(
        'considered hung with either remedy',
        good.flatMap((name) => of(name, 'requeued')).reduce((sum, value) => sum + value, 0),
        { digits: 0 },
      ),
    ],
    runs,
  };
}
