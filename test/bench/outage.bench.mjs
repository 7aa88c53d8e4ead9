// npm run bench -- outage [--quick] [--repeats N] [--only finishing,running,workflows,kill] [--jobs N] [--outage SECONDS] [--wait SECONDS]:
// compares what happens to running jobs when their server is stopped or their worker is killed. The contenders mostly wait, so they run
// concurrently.
import { workFolder } from './lib/folders.mjs';
import { shown } from './lib/format.mjs';
import { readOptions } from './lib/options.mjs';
import { Report } from './lib/report.mjs';
import { kill, outage, PROCESSES } from './outage/faults.mjs';
import { MEANING } from './outage/meaning.mjs';
import { openSite } from './outage/site.mjs';

const ORCHD = [
  {},
  { variant: '`ctx.signal`', usesSignal: true },
  { variant: '`ctx.signal`, `stopInOutage: true`', usesSignal: true, pool: { stopInOutage: true } },
  { variant: '`leaseMs: 5000`', pool: { leaseMs: 5000 } },
];
const CONTENDERS = [
  ...ORCHD.map((options) => ({ server: 'Redis', library: 'orchd', ...options })),
  { server: 'Redis', library: 'BullMQ' },
  ...ORCHD.map((options) => ({ server: 'PostgreSQL', library: 'orchd', ...options })),
  { server: 'PostgreSQL', library: 'pg-boss' },
  { server: 'PostgreSQL', library: 'graphile-worker' },
];
const WORKFLOWS = ['Redis', 'PostgreSQL'].flatMap((server) =>
  [{}, { variant: '`stopInOutage: true`', pool: { stopInOutage: true } }].map((options) => ({
    server,
    library: 'orchd',
    isWorkflow: true,
    ...options,
  })),
);
const PARTS = ['finishing', 'running', 'workflows', 'kill'];
const SIZES = { jobs: { full: 100, quick: 8 }, outage: { full: 90, quick: 10 }, wait: { full: 120, quick: 20 } };

const { quick, repeats, parts, sizes } = readOptions(PARTS, { defaultRepeats: 3, sizes: SIZES });
const { jobs, outage: outageS, wait: waitS } = sizes;
const earlyS = Math.min(5, outageS / 2);
const lateS = waitS / 4;

/** Formats the lowest and the highest value, or one value if they are equal. */
const range = (values, digits = 0) =>
  [...new Set([Math.min(...values), Math.max(...values)].map((value) => shown(value, digits)))].join('-');

const counts = (repeatsColumn, repeatsName) => ({
  columns: [repeatsColumn, 'Unfinished', 'Not recorded as done', 'Workers exited'],
  cells: (runs) => [repeatsName, 'unfinished', 'open', 'exited'].map((name) => range(runs.map((run) => run[name]))),
});
const COUNTS = counts('Ran again', 'ranAgain');
const SECTIONS = {
  finishing: {
    title: 'Jobs that finish during the outage',
    about: `The handlers return ${earlyS} s after the server has stopped, so their results cannot be stored at first.`,
    fault: outage({ jobs, outageS, finishS: earlyS, waitS }),
    ...COUNTS,
  },
  running: {
    title: 'Jobs that run through the outage',
    about: `The handlers return ${lateS} s after the restart.`,
    fault: outage({ jobs, outageS, finishS: outageS + lateS, waitS }),
    ...COUNTS,
  },
  workflows: {
    title: 'Steps that finish during the outage',
    about: `Each job is a workflow of two steps. The first step reads its \`signal\`, and returns ${earlyS} s after the server has stopped, so its
value cannot be saved at first. The ledger records that step, and **Finished steps repeated** counts how often it started after it had
already finished. Only orchd is measured.`,
    contenders: WORKFLOWS,
    fault: outage({ jobs, outageS, finishS: earlyS, waitS }),
    ...counts('Finished steps repeated', 'startsAfterFinish'),
  },
  kill: {
    title: 'A killed worker',
    about: 'One process runs a job and receives `kill -9` at a random time. A second process is idle, and the server keeps running.',
    fault: kill({ waitS }),
    columns: ['Until the job starts again'],
    cells(runs) {
      const times = runs.map(({ seconds }) => seconds).filter((seconds) => seconds !== null);
      if (times.length === 0) return [`not within ${waitS} s`];
      return [`${range(times, 1)} s${times.length < runs.length ? `, or not within ${waitS} s` : ''}`];
    },
  },
};

const RANGES = `A range shows the lowest and the highest result of ${repeats} runs. A single number means that all runs agreed.`;
const METHOD = `Each row has its own server and its own worker processes, and all rows run at the same time. Every library has its default settings,
except for the concurrency and what a row lists. BullMQ and pg-boss have the \`error\` listeners that their documentation requires, and
graphile-worker installs its own. No process handles \`unhandledRejection\`. In the rows with \`ctx.signal\` and in workflows, the handler
throws when its signal fires. The other handlers never read a signal.

In an outage, ${PROCESSES - 1} processes are running ${jobs} jobs, and one more process is idle. The server is stopped abruptly, and started with the same
data ${outageS} s later. Redis syncs every write, so neither server loses data. Worker processes that have exited are then replaced. Handlers
record each start and finish in a ledger file outside the storage, and the jobs are counted ${waitS} s after the restart.

- **Ran again** counts the jobs that started more than once, according to the ledger.
- **Unfinished** counts the jobs whose handler never ran to completion, according to the ledger.
- **Not recorded as done** counts the jobs that the storage still lists as waiting, running or failed.
- **Workers exited** counts the worker processes that exited on their own.

${repeats === 1 ? 'Each figure comes from one run.' : RANGES}`;

const work = workFolder();
const report = new Report('outage', 'Outages and killed workers', work, { needsIdleMachine: false });

/** Resolves with one result per contender. The sites are prepared one at a time, so that no fault coincides with a busy machine. */
async function round(contenders, { prepare, measure }) {
  const prepared = [];
  for (const contender of contenders) {
    const site = await openSite(contender, work);
    prepared.push({ site, running: await prepare(site) });
  }
  const results = await Promise.all(prepared.map(({ site, running }) => measure(site, running)));
  await Promise.all(prepared.map(({ site }) => site.close()));
  return results;
}

// Each server has an exit listener.
process.setMaxListeners(CONTENDERS.length + 10);
report.add({ title: 'Method', about: METHOD, rows: [] });
for (const part of parts) {
  const { title, about, fault, columns, cells, contenders = CONTENDERS } = SECTIONS[part];
  const rounds = [];
  while (rounds.length < repeats) rounds.push(await round(contenders, fault));
  const runs = contenders.map((contender, i) => ({ ...contender, results: rounds.map((results) => results[i]) }));
  const rows = runs.map(({ server, library, variant, results }) => [
    variant ? `${library}, ${variant}` : library,
    server,
    ...cells(results),
  ]);
  report.add({ title, about, columns: ['Library', 'Server', ...columns], rows, runs });
}

const isComplete = !quick && parts.length === PARTS.length && Object.keys(SIZES).every((name) => sizes[name] === SIZES[name].full);
if (isComplete) report.add({ title: 'What the figures mean', about: MEANING, rows: [] });
report.finish({ keep: isComplete });
