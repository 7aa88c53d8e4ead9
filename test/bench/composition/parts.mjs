import { shown } from '../lib/format.mjs';
import { inTurn } from '../lib/in-turn.mjs';
import { figure } from '../lib/report.mjs';
import { median } from '../lib/statistics.mjs';
import { STORAGES } from './storages.mjs';

export const ratio = (values, baseline) => median(values.map((value, round) => value / baseline[round]));

/** Resolves with the result of `measure` for each storage. */
export async function onEachStorage(progress, what, measure) {
  const results = {};
  for (const storage of STORAGES) {
    progress(`${what}: ${storage}`);
    results[storage] = await measure(storage);
  }
  return results;
}

export async function groups({ repeats, quick, measure, progress }) {
  const [jobs, runMs] = quick ? [10_000, 1000] : [200_000, 3000];
  const [few, many] = [1000, jobs / 2];
  const runs = await onEachStorage(progress, 'groups', (storage) => {
    const variant = (measurement, count) => () => measure(storage, measurement, { jobs, groups: count, runMs });
    const variants = { none: variant('groupRate', 0), few: variant('groupRate', few), many: variant('groupRate', many) };
    if (storage === 'PostgreSQL') variants.pgBoss = variant('pgBossGroupRate', few);
    return inTurn(repeats, variants, progress);
  });
  const rate = (values) => shown(median(values), 0);
  return {
    title: 'No-op jobs in groups',
    about:
      `${shown(jobs, 0)} jobs wait, and 64 workers run them with an empty handler. Each group has a limit of 1. All storages sync every write, ` +
      'Redis with `appendfsync always`. pg-boss uses `groupConcurrency: 1` and batches of 64. The figures are median jobs per second.',
    columns: ['', 'no groups', `${shown(few, 0)} groups`, `${shown(many, 0)} groups`],
    rows: [
      ...STORAGES.map((storage) => [storage, rate(runs[storage].none), rate(runs[storage].few), rate(runs[storage].many)]),
      ['pg-boss', '', rate(runs.PostgreSQL.pgBoss), ''],
    ],
    figures: [
      ...STORAGES.map((storage) => figure(`${storage}, ${shown(few, 0)} groups / no groups`, ratio(runs[storage].few, runs[storage].none))),
      ...STORAGES.map((storage) => figure(`${storage}, many / few groups`, ratio(runs[storage].many, runs[storage].few))),
      figure('orchd on PostgreSQL / pg-boss', ratio(runs.PostgreSQL.few, runs.PostgreSQL.pgBoss)),
    ],
    runs,
  };
}

/** pg-boss slows down as its backlog grows, so the comparison is repeated with a short one. */
export async function shortBacklog({ repeats, measure, progress }) {
  const args = { jobs: 10_000, groups: 1000, runMs: 3000 };
  const variant = (measurement) => () => measure('PostgreSQL', measurement, args);
  const runs = await inTurn(repeats, { orchd: variant('groupRate'), 'pg-boss': variant('pgBossGroupRate') }, progress);
  return {
    title: 'Groups on PostgreSQL with a short backlog',
    about: 'The same measurement, with only 10,000 waiting jobs in 1,000 groups.',
    columns: ['', 'jobs/s'],
    rows: Object.entries(runs).map(([name, rates]) => [name, shown(median(rates), 0)]),
    figures: [figure('orchd / pg-boss', ratio(runs.orchd, runs['pg-boss']))],
    runs,
  };
}

export async function fairness({ quick, measure, progress }) {
  const jobs = quick ? 10_000 : 1_000_000;
  const runs = await onEachStorage(progress, 'fairness', (storage) => measure(storage, 'smallGroupDelay', { jobs }));
  return {
    title: 'A small group behind a large one',
    about:
      `Workers are running a group of ${shown(jobs, 0)} jobs with a limit of 50. One job is then enqueued in another group. The table shows the ` +
      'time until its handler starts, in one run.',
    columns: ['', 'ms'],
    rows: STORAGES.map((storage) => [storage, shown(runs[storage], 1)]),
    runs,
  };
}

export async function children({ repeats, quick, measure, progress }) {
  const count = quick ? 1000 : 10_000;
  const variant = (storage, measurement) => async () => (await measure(storage, measurement, { children: count })).seconds;
  const variants = Object.fromEntries(STORAGES.map((storage) => [`orchd, ${storage}`, variant(storage, 'family')]));
  const runs = await inTurn(repeats, { ...variants, 'BullMQ, Redis': variant('Redis', 'bullmqFlow') }, progress);
  return {
    title: `A parent with ${shown(count, 0)} children`,
    about: 'The median time from enqueueing the parent until it has read all outcomes. The children do nothing, and 64 workers run them.',
    columns: ['', 's'],
    rows: Object.entries(runs).map(([name, seconds]) => [name, shown(median(seconds), 2)]),
    figures: [figure('time of orchd / BullMQ on the same Redis', ratio(runs['orchd, Redis'], runs['BullMQ, Redis']))],
    runs,
  };
}

export async function manyChildren({ quick, measure, progress }) {
  const sizes = quick ? [1000, 10_000] : [10_000, 100_000];
  const runs = await onEachStorage(progress, 'many children', async (storage) => {
    const results = [];
    for (const count of sizes) results.push(await measure(storage, 'family', { children: count, sampleHeap: true }));
    return results;
  });
  return {
    title: 'The memory of a large family',
    about:
      'The largest live heap of the process in MB, sampled after a garbage collection while the children run and while the parent reads their ' +
      'outcomes, in one run. The write-ahead log keeps an entry for every job in memory, so its heap grows with the number of children.',
    columns: ['', ...sizes.map((count) => `${shown(count, 0)} children`)],
    rows: STORAGES.map((storage) => [storage, ...runs[storage].map(({ heapMb }) => shown(heapMb, 0))]),
    runs,
  };
}

export async function steps({ quick, measure, progress }) {
  const count = quick ? 100 : 1000;
  const runs = await onEachStorage(progress, 'steps', (storage) => measure(storage, 'stepTimes', { steps: count }));
  return {
    title: 'The cost of a step',
    about: `One handler alternates between ${shown(count, 0)} steps and as many enqueues, each of which is one durable write. The times are medians.`,
    columns: ['', 'step ms', 'enqueue ms', 'step / enqueue'],
    rows: STORAGES.map((storage) => {
      const [step, enqueue] = [median(runs[storage].step), median(runs[storage].enqueue)];
      return [storage, shown(step, 2), shown(enqueue, 2), shown(step / enqueue, 2)];
    }),
    runs,
  };
}
