import { execFileSync } from 'node:child_process';
import { ratio } from '../composition/parts.mjs';
import { shown } from '../lib/format.mjs';
import { inTurn } from '../lib/in-turn.mjs';
import { median } from '../lib/statistics.mjs';

const WAL = 'write-ahead log';
const SMALL_LOADS = {
  result: 'enqueue and await the result',
  enqueue: 'enqueue',
  count: 'enqueue and count 30,000 jobs',
  workers1: 'run one job at a time',
  workers4: 'run four jobs at a time',
};
const COLUMNS = ['', 'orchd', 'others', 'orchd / fastest other'];

/** `contenders` lists the libraries of each storage. Resolves with the results of all rounds, by storage and library. */
async function compare({ repeats, measure, progress }, measurement, contenders) {
  const runs = {};
  for (const [storage, libraries] of Object.entries(contenders)) {
    const variants = Object.fromEntries(libraries.map((library) => [library, () => measure(storage, measurement, library)]));
    runs[storage] = await inTurn(repeats, variants, (what) => progress(`${measurement}, ${storage}, ${what}`));
  }
  return runs;
}

function row(label, { orchd, ...others }) {
  const ranked = Object.entries(others)
    .filter(([, rates]) => rates[0] !== undefined)
    .sort(([, a], [, b]) => median(b) - median(a));
  const listed = ranked.map(([library, rates]) => `${library} ${shown(median(rates), 0)}`).join('; ');
  return [label, shown(median(orchd), 0), listed, ranked.length === 0 ? '' : shown(ratio(orchd, ranked[0][1]), 2)];
}

function section(title, about, runs) {
  return { title, about, columns: COLUMNS, rows: Object.entries(runs).map(([storage, rates]) => row(storage, rates)), runs };
}

export async function small(context) {
  const runs = await compare(context, 'small', { Redis: ['orchd', 'BullMQ'], PostgreSQL: ['orchd', 'BullMQ', 'graphile-worker'] });
  const ratesOf = (storage, load) =>
    Object.fromEntries(Object.entries(runs[storage]).map(([library, rounds]) => [library, rounds.map((rates) => rates[load])]));
  return {
    title: 'One caller and a few workers',
    about:
      'One caller makes one call at a time. The workers have their own connections, run an empty handler and do not prefetch. A payload has ' +
      '230 bytes, every library has its default settings, and Redis syncs its append-only file once a second. All figures on this page are ' +
      'median calls or jobs per second, after a warm-up.',
    columns: COLUMNS,
    rows: Object.keys(runs).flatMap((storage) =>
      Object.entries(SMALL_LOADS).map(([load, label]) => row(`${storage}, ${label}`, ratesOf(storage, load))),
    ),
    runs,
  };
}

/** The version in package.json would be ambiguous, because 0.2.0 still called itself 0.1.0. */
function baselineCommit() {
  return execFileSync('git', ['rev-parse', 'HEAD'], { cwd: process.env.BENCH_BASELINE, encoding: 'utf8' }).slice(0, 7);
}

export async function busy(context) {
  const hasBaseline = process.env.BENCH_BASELINE !== undefined;
  const contenders = {
    [WAL]: hasBaseline ? ['orchd', 'baseline'] : ['orchd'],
    Redis: ['orchd', 'BullMQ'],
    PostgreSQL: ['orchd', 'graphile-worker', 'graphile-worker, batched'],
  };
  const about =
    'Each caller enqueues one job at a time while the workers run them. The time lasts until the last job has run.' +
    (hasBaseline ? ` The baseline is orchd at commit ${baselineCommit()}, to which \`BENCH_BASELINE\` pointed.` : '');
  return section('32 callers and 16 workers', about, await compare(context, 'busy', contenders));
}

export async function steps(context) {
  const about =
    '32 callers each start a job of five empty steps, and wait for its result. DBOS runs a workflow in its caller, without a queue.';
  return section('Five durable steps', about, await compare(context, 'steps', { [WAL]: ['orchd'], PostgreSQL: ['orchd', 'DBOS'] }));
}

export async function transactions(context) {
  const about = '32 connections each insert a row and enqueue a job in one transaction, while 16 workers run the jobs.';
  const runs = await compare(context, 'transactions', { PostgreSQL: ['orchd', 'graphile-worker, batched'] });
  return section("Enqueueing in the application's transaction", about, runs);
}
