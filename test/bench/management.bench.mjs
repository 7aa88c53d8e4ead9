// npm run bench -- management [--quick] [--only bulk,search,payload]: measures bulk actions and searches on every storage and on BullMQ. Each
// run has its own process. `--repeats` and BENCH_BASELINE apply only to the bulk actions.
import { startStorages, STORAGES } from './lib/storages.mjs';
import { BASELINE, revisionOf } from './lib/checkouts.mjs';
import { workFolder } from './lib/folders.mjs';
import { shown } from './lib/format.mjs';
import { inTurn } from './lib/in-turn.mjs';
import { readOptions } from './lib/options.mjs';
import { runScript } from './lib/processes.mjs';
import { Report } from './lib/report.mjs';
import { median } from './lib/statistics.mjs';

const ACTIONS = ['run', 'retry', 'cause', 'cancel', 'delete'];
const SIDES = [...STORAGES, 'BullMQ'];
const PARTS = { bulk, search, payload };

const { quick, parts, repeats } = readOptions(Object.keys(PARTS), { defaultRepeats: 3 });
const work = workFolder();
const report = new Report('management', 'Managing jobs', work);
const storages = await startStorages(work);

async function measure(name, measurement, jobs, checkout) {
  process.stderr.write(`${measurement}: ${name}\n`);
  const settings = await storages.empty(name === 'BullMQ' ? 'Redis' : name);
  const side = name === 'BullMQ' ? 'bullmq' : 'orchd';
  return runScript('management-child.mjs', [measurement, JSON.stringify({ side, settings, jobs, checkout })], ['--expose-gc']);
}

/** Resolves with a name and a result for each storage and for BullMQ. */
async function onEachSide(measurement, jobs) {
  const runs = [];
  for (const name of SIDES) runs.push([name, await measure(name, measurement, jobs)]);
  return runs;
}

async function bulk() {
  const jobs = quick ? 2000 : 10_000;
  const compared = BASELINE ? STORAGES : [];
  const turns = SIDES.flatMap((name) => [
    [name, () => measure(name, 'bulk', jobs)],
    ...(compared.includes(name) ? [[`${name} before`, () => measure(name, 'bulk', jobs, BASELINE)]] : []),
  ]);
  const runs = await inTurn(repeats, Object.fromEntries(turns));
  const cell = (name, action) => {
    if (!runs[name][0][action]) return '';
    const [ms, p99Ms] = ['ms', 'enqueueP99Ms'].map((field) => median(runs[name].map((run) => run[action][field])));
    return `${shown(ms / 1000, 2)} s, ${shown(p99Ms, 0)} ms`;
  };
  const ratio = (slower, faster) => (action) => {
    if (!runs[faster][0][action]) return '';
    const ratios = runs[slower].map((run, round) => run[action].ms / runs[faster][round][action].ms);
    return `${shown(median(ratios), 1)} [${shown(Math.min(...ratios), 1)}-${shown(Math.max(...ratios), 1)}]`;
  };
  return {
    title: 'Bulk actions',
    about:
      `Each action changes the same ${shown(jobs, 0)} jobs, in the order of the columns. Before each retry, a worker fails every job with a ` +
      'stack trace of six frames, which the job keeps until it is deleted. During each action, the same process enqueues a job into ' +
      'another queue every 5 ms.\n\nA cell has the duration of the action, which for orchd includes counting first, and the p99 of those ' +
      `enqueues. Both are medians of ${repeats} rounds. A row with a slash divides two durations, and gives the median and ` +
      "the range of the rounds.\n\nRedis uses `appendfsync always`. BullMQ's nearest equivalents are `promoteJobs`, `retryJobs` and " +
      '`clean`, which select only by queue and state. BullMQ has no cancelled state, so it deletes the retried jobs while they wait.' +
      (BASELINE ? `\n\nThe baseline is orchd at ${revisionOf(BASELINE)}. If it has no filter \`cause\`, it selects by \`error\`.` : ''),
    columns: ['', 'run now', 'retry', 'retry by cause', 'cancel', 'delete'],
    rows: [
      ...SIDES.map((name) => [name, ...ACTIONS.map((action) => cell(name, action))]),
      ['Redis / BullMQ', ...ACTIONS.map(ratio('Redis', 'BullMQ'))],
      ...compared.map((name) => [`baseline / ${name}`, ...ACTIONS.map(ratio(`${name} before`, name))]),
    ],
    runs,
  };
}

async function search() {
  const jobs = quick ? 5000 : 100_000;
  const runs = await onEachSide('search', jobs);
  return {
    title: 'A search by meta',
    about: `One of ${shown(jobs, 0)} waiting jobs matches, and all of them are examined. BullMQ has no search, so the client reads pages of \`getJobs\`. Each search on this page is timed once.`,
    columns: ['', 'ms'],
    rows: runs.map(([name, { ms }]) => [name, shown(ms, 0)]),
    runs,
  };
}

async function payload() {
  const sizes = quick ? [5000] : [10_000, 100_000];
  const runs = [];
  for (const jobs of sizes) runs.push(...(await onEachSide('payload', jobs)).map(([name, run]) => [name, { jobs, ...run }]));
  return {
    title: 'A search by payload',
    about:
      'One waiting job matches, and all of them are examined. Each payload has 300 bytes. Memory is the peak growth of the heap and buffers ' +
      'of the searching process, after garbage collection. On BullMQ, the client reads pages of `getJobs` and compares one field.',
    columns: ['', 'jobs', 'ms', 'memory, MB'],
    rows: runs.map(([name, { jobs, ms, addedBytes }]) => [name, shown(jobs, 0), shown(ms, 0), shown(addedBytes / 1e6, 1)]),
    runs,
  };
}

for (const part of parts) {
  try {
    report.add(await PARTS[part]());
  } catch (error) {
    report.addFailure(part, error);
  }
}
await storages.stop();
report.finish({ keep: !quick && parts.length === Object.keys(PARTS).length });
