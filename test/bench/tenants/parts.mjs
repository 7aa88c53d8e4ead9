import { onEachStorage, ratio } from '../composition/parts.mjs';
import { STORAGES } from '../composition/storages.mjs';
import { shown } from '../lib/format.mjs';
import { inTurn } from '../lib/in-turn.mjs';
import { figure } from '../lib/report.mjs';
import { median, percentile } from '../lib/statistics.mjs';
import { QUOTA } from './measure.mjs';

export async function quota({ quick, measure, progress }) {
  const jobs = quick ? 90 : 300;
  const runs = await onEachStorage(progress, 'quota', async (storage) => ({
    'no rate': await measure(storage, 'quota', { jobs }),
    [`rate ${QUOTA.calls}`]: await measure(storage, 'quota', { jobs, rate: QUOTA.calls }),
    [`rate ${QUOTA.calls - 2}`]: await measure(storage, 'quota', { jobs, rate: QUOTA.calls - 2 }),
  }));
  const row = (storage, [variant, { calls, refused, mostRefusedInWindow, largeMs, smallMs, aloneMs }]) => [
    `${storage}, ${variant}`,
    `${shown((100 * refused) / calls, 1)}%`,
    mostRefusedInWindow,
    shown(largeMs / 1000, 1),
    `${shown(smallMs, 0)} (${shown(aloneMs, 0)})`,
  ];
  return {
    title: 'An API with a quota per customer',
    about:
      `A mock API allows each customer ${QUOTA.calls} calls in a fixed window of ${shown(QUOTA.perMs, 0)} ms, and a call takes ${QUOTA.callMs} ms. A large ` +
      `customer has ${jobs} jobs in a group with a limit of ${QUOTA.limit}. The handler throws \`RateLimited\` for the group after a 429. The rate is ` +
      'the `jobs` of `group.rate` for the same period. Meanwhile, a small customer runs 20 jobs. Its time on an idle queue is in parentheses. Each row is one run.',
    columns: ['', '429s', 'most 429s per hold', 'large customer s', 'small customer ms'],
    rows: STORAGES.flatMap((storage) => Object.entries(runs[storage]).map((run) => row(storage, run))),
    runs,
  };
}

export async function rates({ repeats, quick, measure, progress }) {
  const [jobs, runMs] = quick ? [10_000, 1000] : [60_000, 2000];
  const runs = await onEachStorage(progress, 'rates', (storage) => {
    const variant = (rate) => () => measure(storage, 'groupRate', { jobs, groups: 1000, runMs, rate });
    return inTurn(repeats, { plain: variant(undefined), rated: variant({ jobs: 10_000, perMs: 1000 }) }, progress);
  });
  return {
    title: 'No-op jobs in rated groups',
    about:
      `${shown(jobs, 0)} jobs wait in 1,000 groups with a limit of 1, and 64 workers run them. The rate is too high to delay a job. ` +
      'The figures are median jobs per second.',
    columns: ['', 'plain groups', 'rated groups'],
    rows: STORAGES.map((storage) => [storage, shown(median(runs[storage].plain), 0), shown(median(runs[storage].rated), 0)]),
    figures: STORAGES.map((storage) => figure(`${storage}, rated / plain`, ratio(runs[storage].rated, runs[storage].plain))),
    runs,
  };
}

export async function idle({ quick, measure, progress }) {
  const [count, idleMs] = quick ? [1000, 2000] : [100_000, 10_000];
  const runs = await onEachStorage(progress, 'idle', async (storage) => [
    await measure(storage, 'idle', { count: 0, idleMs }),
    await measure(storage, 'idle', { waitsFor: 'group', count, idleMs }),
    await measure(storage, 'idle', { waitsFor: 'signal', count, idleMs }),
  ]);
  const cell = ({ cpuMsPerSecond, requestsPerSecond }) =>
    `${shown(cpuMsPerSecond, 1)} ms${requestsPerSecond === undefined ? '' : `, ${shown(requestsPerSecond, 1)} requests`}`;
  return {
    title: 'The cost of waiting',
    about:
      `A process with 64 workers is idle for ${idleMs / 1000} seconds. The table shows its CPU time and its requests to the server per second, ` +
      'in one run. The CPU time includes counting the requests.',
    columns: ['', 'no jobs', `${shown(count, 0)} groups wait for their rate`, `${shown(count, 0)} jobs wait for a signal`],
    rows: STORAGES.map((storage) => [storage, ...runs[storage].map(cell)]),
    runs,
  };
}

export async function signals({ repeats, quick, measure, progress }) {
  const count = quick ? 30 : 100;
  const variant = (library, storage) => [`${library}, ${storage}`, () => measure(storage, 'signalDelays', { library, count })];
  const variants = Object.fromEntries([...STORAGES.map((storage) => variant('orchd', storage)), variant('DBOS', 'PostgreSQL')]);
  const runs = await inTurn(repeats, variants, progress);
  return {
    title: 'From a signal to its job',
    about:
      `${count} jobs wait in one process, and another process signals them one at a time. The time runs from the call until the code after the ` +
      'wait runs. DBOS uses `send` and `recv`. It keeps each waiting workflow in memory, whereas orchd delivers the job again.',
    columns: ['', 'median ms', '95th percentile ms'],
    rows: Object.entries(runs).map(([name, delays]) => [name, shown(median(delays.flat()), 1), shown(percentile(delays.flat(), 95), 1)]),
    figures: [figure('time of orchd / DBOS', ratio(runs['orchd, PostgreSQL'].map(median), runs['DBOS, PostgreSQL'].map(median)))],
    runs,
  };
}
