// npm run bench -- soak [--quick] [--only WAL,Redis,PostgreSQL,leaks]: runs a service on each storage for ten minutes at a fixed rate, all
// at the same time. It reports whether memory, size and throughput stay flat, and fails if a job is lost or runs too often.
// The part `leaks` fails if the heap of an embedded queue grows too much per job. It also measures the checkout in BENCH_BASELINE.
import { join } from 'node:path';
import { BASELINE, revisionOf, ROOT } from './lib/checkouts.mjs';
import { freshFolder, workFolder } from './lib/folders.mjs';
import { shown } from './lib/format.mjs';
import { startMeasured } from './lib/measured-service.mjs';
import { readOptions } from './lib/options.mjs';
import { runScript } from './lib/processes.mjs';
import { Report } from './lib/report.mjs';
import { mean } from './lib/statistics.mjs';
import { MIX } from './soak/mix.mjs';
import { SoakRun } from './soak/run.mjs';
import { STORAGES } from './soak/storages.mjs';
import { WORKLOADS } from './soak/workloads.mjs';

const PARTS = [...Object.keys(STORAGES), 'leaks'];
const { quick, parts } = readOptions(PARTS);
const PLAN = quick
  ? { seconds: 60, jobsPerSecond: 25, sampleMs: 3000, keepS: 20, warmUpS: 25, windowS: 15 }
  : { seconds: 600, jobsPerSecond: 50, sampleMs: 10_000, keepS: 60, warmUpS: 180, windowS: 120 };
const work = workFolder();
const report = new Report('soak', 'Ten minutes under a steady load', work, { needsIdleMachine: false });

const meanMib = (field) => (samples) => mean(samples.map((sample) => sample[field])) / 2 ** 20;
const perSecond = (field) => (samples) => (samples.at(-1)[field] - samples[0][field]) / (samples.at(-1).atS - samples[0].atS);
const FIGURES = {
  'Heap (MiB)': meanMib('heap'),
  'RSS (MiB)': meanMib('rss'),
  'Storage (MiB)': meanMib('bytes'),
  'Runs per second': perSecond('runs'),
  'CPU (ms per second)': perSecond('cpuMs'),
};

async function start(name) {
  const storage = await STORAGES[name](freshFolder(work).folder);
  const retention = ['--keep-finished-ms', PLAN.keepS * 1000, '--keep-dead-ms', PLAN.keepS * 1000];
  const handlers = ['--handlers', join(import.meta.dirname, 'soak/handlers'), '--workers', 4];
  const service = await startMeasured(storage.settings, [...storage.flags, ...retention, ...handlers]);
  return new SoakRun(service, storage, join(work, `${name}.runs`));
}

function trendRows({ name, samples }) {
  const windows = [PLAN.warmUpS, PLAN.seconds - PLAN.windowS].map((fromS) =>
    samples.filter(({ atS }) => atS >= fromS && atS <= fromS + PLAN.windowS),
  );
  if (windows.some(({ length }) => length < 2)) return [[name, 'too few samples', '', '', '']];
  return Object.entries(FIGURES).map(([label, figureOf]) => {
    const [early, late] = windows.map(figureOf);
    return [name, label, shown(early, 1), shown(late, 1), `${late > early ? '+' : ''}${shown((late / early - 1) * 100, 1)}%`];
  });
}

async function steadyLoad(names) {
  const soaks = [];
  for (const name of names) soaks.push(await start(name));
  const results = await Promise.all(soaks.map(async (soak, i) => ({ name: names[i], ...(await soak.run(PLAN)) })));
  await Promise.all(soaks.map(({ service, storage }) => service.stop().then(storage.stop)));

  report.add({
    title: 'Memory, size and throughput',
    about:
      `Each storage has one service, which receives ${PLAN.jobsPerSecond} jobs per second over HTTP for ${PLAN.seconds} s and runs them in four ` +
      `threads. In the mix, ${MIX}. Finished jobs are pruned after ${PLAN.keepS} s, and a client makes the calls of an open dashboard. The ` +
      `table compares the ${PLAN.windowS} s after a warm-up of ${PLAN.warmUpS} s with the last ${PLAN.windowS} s. Memory is read after a forced ` +
      "garbage collection, and the heap is the main thread's. The storage's size is the data directory with 1 MiB segments, Redis's " +
      "`used_memory`, or PostgreSQL's tables and indexes with default autovacuum.",
    columns: ['Storage', 'Figure', 'After the warm-up', 'At the end', 'Change'],
    rows: results.flatMap(trendRows),
    runs: results,
  });
  report.add({
    title: 'The ledger',
    about:
      'The handler records every run in a file, and the client lists finished jobs before they are pruned. The ledger is exact if every ' +
      'accepted job ran its planned attempts and reached its planned state, and if a requeue explains each repeated run.',
    columns: ['Storage', 'Accepted jobs', 'Runs', 'Requeues', 'Failed calls', 'Ledger'],
    rows: results.map(({ name, jobs, runs, requeued, failedCalls, sawAllStates, problems }) => [
      name,
      ...[jobs, runs, requeued, failedCalls].map((count) => shown(count, 0)),
      problems.length > 0 ? `${problems.length} discrepancies` : sawAllStates ? 'exact' : 'exact runs, but the listing fell behind',
    ]),
  });
  for (const { name, problems } of results) if (problems.length > 0) report.addFailure(name, problems.slice(0, 20).join('\n'));
}

async function leaks(checkout) {
  const sizes = quick ? [500, 1500] : [2000, 10_000];
  const title = `Heap per job at ${revisionOf(checkout)}`;
  const rows = [];
  for (const [workload, { maxBytes }] of Object.entries(WORKLOADS)) {
    const { settings } = STORAGES.WAL(freshFolder(work).folder);
    const heaps = await runScript('soak-child.mjs', [JSON.stringify({ workload, settings, sizes, checkout })], ['--expose-gc']);
    const bytes = Math.round((heaps[1] - heaps[0]) / (sizes[1] - sizes[0]));
    rows.push([workload, ...heaps.map((heap) => shown(heap / 2 ** 20, 1)), shown(bytes, 0), shown(maxBytes, 0)]);
    if (bytes > maxBytes) report.addFailure('leaks', `${title}: a job with ${workload} keeps ${bytes} bytes, which exceeds ${maxBytes}`);
  }
  report.add({
    title,
    about:
      'The producer and the handler share a process with the write-ahead log, because HTTP and threads would copy their strings. All ' +
      'finished jobs are kept. The heap is read after a forced garbage collection at two sizes, so fixed costs do not count.',
    columns: ['Workload', ...sizes.map((size) => `MiB at ${shown(size, 0)} jobs`), 'Bytes per job', 'Limit'],
    rows,
    hasBaseline: checkout !== ROOT,
  });
}

const storages = parts.filter((part) => part in STORAGES);
if (storages.length > 0) await steadyLoad(storages);
if (parts.includes('leaks')) for (const checkout of BASELINE ? [ROOT, BASELINE] : [ROOT]) await leaks(checkout);
report.finish({ keep: !quick && parts.length === PARTS.length });
