// npm run bench -- management [--quick] [--only bulk,search,payload]: measures bulk actions and searches on every storage and on BullMQ. Each
// figure comes from one run, in its own process.
import { startStorages, STORAGES } from './lib/storages.mjs';
import { workFolder } from './lib/folders.mjs';
import { shown } from './lib/format.mjs';
import { readOptions } from './lib/options.mjs';
import { runScript } from './lib/processes.mjs';
import { Report } from './lib/report.mjs';

const ACTIONS = ['run', 'cancel', 'retry', 'delete'];
const PARTS = { bulk, search, payload };

const { quick, parts } = readOptions(Object.keys(PARTS));
const work = workFolder();
const report = new Report('management', 'Managing jobs', work);
const storages = await startStorages(work);

/** Resolves with a name and a result for each storage and for BullMQ. */
async function onEachSide(measurement, jobs) {
  const runs = [];
  for (const name of [...STORAGES, 'BullMQ']) {
    process.stderr.write(`${measurement}: ${name}\n`);
    const settings = await storages.empty(name === 'BullMQ' ? 'Redis' : name);
    const side = name === 'BullMQ' ? 'bullmq' : 'orchd';
    runs.push([name, await runScript('management-child.mjs', [measurement, JSON.stringify({ side, settings, jobs })], ['--expose-gc'])]);
  }
  return runs;
}

async function bulk() {
  const jobs = quick ? 2000 : 20_000;
  const runs = await onEachSide('bulk', jobs);
  const cell = (run) => (run ? `${shown(run.ms / 1000, 2)} s, ${shown(run.enqueueP99Ms, 0)} ms` : '');
  return {
    title: 'Bulk actions',
    about:
      `Each action changes ${shown(jobs, 0)} jobs, while the same process enqueues a job into another queue every 5 ms. A cell has the ` +
      "duration of the action, which for orchd includes counting first, and the p99 of those enqueues. Redis uses `appendfsync always`. BullMQ's " +
      'nearest equivalents are `promoteJobs`, `retryJobs` and `clean`, which select only by queue and state. It has no cancelled state. ' +
      'Each figure on this page comes from one run.',
    columns: ['', 'run now', 'cancel', 'retry', 'delete'],
    rows: runs.map(([name, run]) => [name, ...ACTIONS.map((action) => cell(run[action]))]),
    runs,
  };
}

async function search() {
  const jobs = quick ? 5000 : 100_000;
  const runs = await onEachSide('search', jobs);
  return {
    title: 'A search by meta',
    about: `One of ${shown(jobs, 0)} waiting jobs matches, and all of them are examined. BullMQ has no search, so the client reads pages of \`getJobs\`.`,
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
