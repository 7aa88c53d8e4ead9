// npm run bench -- wide [--quick] [--repeats N] [--only LOAD,...] [--storage redis,postgres]: compares retries, parents, workflows, handlers
// in processes and the start of a script with BullMQ.
import { BASELINE, ROOT } from './lib/checkouts.mjs';
import { freshFolder, workFolder } from './lib/folders.mjs';
import { shown } from './lib/format.mjs';
import { inTurn } from './lib/in-turn.mjs';
import { readOptions } from './lib/options.mjs';
import { runScript } from './lib/processes.mjs';
import { Report } from './lib/report.mjs';
import { median } from './lib/statistics.mjs';
import { startRelay } from './network/relay.mjs';
import { SERVERS } from './ordinary/servers.mjs';
import { LOADS } from './wide/loads.mjs';

const ROUND_TRIP_MS = 4;
const WORKERS = [16, 100];
const STARTS_PER_ROUND = 3;
const TITLES = { redis: 'Redis', postgres: 'PostgreSQL' };
const PARTS = [...Object.keys(LOADS), 'start'];
const CONTENDERS = {
  orchd: { library: 'orchd', checkout: ROOT },
  BullMQ: { library: 'BullMQ' },
  ...(BASELINE && { baseline: { library: 'orchd', checkout: BASELINE } }),
};

const { quick, repeats, parts, storages } = readOptions(PARTS, { storages: Object.keys(TITLES), defaultRepeats: 3 });
const loads = parts.filter((part) => part !== 'start');
const work = workFolder();
const report = new Report('wide', 'Retries, parents and workflows', work);

/** Resolves with the results of each contender. Every call of `measure` gets an empty storage. */
function compare(server, isFar, measure) {
  const run = async (contender) => {
    const settings = await server.allot();
    const key = `${settings.storage}Url`;
    const relay = isFar ? await startRelay(settings[key], ROUND_TRIP_MS) : null;
    const result = await measure({ ...contender, settings: { ...settings, ...(relay && { [key]: relay.url }) } });
    relay?.stop();
    await server.empty();
    return result;
  };
  return inTurn(repeats, Object.fromEntries(Object.entries(CONTENDERS).map(([name, contender]) => [name, () => run(contender)])));
}

const runChild = (task) => runScript('wide-child.mjs', [JSON.stringify(task)]);

/** The first start creates the schema, and is not counted. */
async function startsPerSecond(task) {
  await runChild({ ...task, migrate: true });
  const start = performance.now();
  for (let count = 0; count < STARTS_PER_ROUND; count++) await runChild(task);
  return { start: (1000 * STARTS_PER_ROUND) / (performance.now() - start) };
}

const [rows, baselineRows, runs] = [[], [], {}];

function addRow(labels, results, load, digits = 0) {
  const rates = (name) => results[name].map((result) => result[load]);
  const ratio = (name) => shown(median(rates(name).map((rate, round) => rates('orchd')[round] / rate)), 2);
  const rival = rates('BullMQ')[0] === undefined ? ['', ''] : [shown(median(rates('BullMQ')), digits), ratio('BullMQ')];
  rows.push([...labels, shown(median(rates('orchd')), digits), ...rival]);
  if (BASELINE) baselineRows.push([...labels, ratio('baseline')]);
  runs[labels.join(', ')] = Object.fromEntries(Object.keys(results).map((name) => [name, rates(name)]));
}

for (const storage of storages) {
  const server = await SERVERS[storage](freshFolder(work).folder);
  for (const isFar of [false, true]) {
    const place = `${TITLES[storage]}, ${isFar ? `${ROUND_TRIP_MS} ms` : 'local'}`;
    for (const workers of loads.length > 0 ? WORKERS : []) {
      const results = await compare(server, isFar, (task) => runChild({ ...task, migrate: true, workers, loads, share: quick ? 0.05 : 1 }));
      for (const load of loads) addRow([place, String(workers), LOADS[load].title], results, load);
    }
    if (parts.includes('start')) addRow([place, '', 'start, enqueue and exit'], await compare(server, isFar, startsPerSecond), 'start', 1);
  }
  await server.stop();
}

const about = `Each load fills a paused queue, resumes it, and stops the clock when the last handler returns. The handlers do no work. A new process
first runs plain jobs to warm up, and then runs the loads in the order of the table. The figures are medians of ${repeats} rounds, and count jobs,
parents or workflows per second. A ratio above 1 means that orchd is faster. BullMQ has no durable steps.

A relay adds ${ROUND_TRIP_MS} ms to each round trip of a distant server. Redis syncs once a second, and PostgreSQL syncs every commit. Handlers in
processes run in a queue of four workers, whose processes have already started. The last row of each server counts scripts per second, each of
which imports the library, enqueues one job and exits.`;
const labels = ['Server', 'Workers', 'Load'];
report.add({ title: 'Rates', about, columns: [...labels, 'orchd', 'BullMQ', 'Ratio'], rows, runs });
if (BASELINE) report.add({ title: 'Baseline', about: BASELINE, columns: [...labels, 'Ratio'], rows: baselineRows, hasBaseline: true });
report.finish({ keep: !quick && parts.length === PARTS.length && storages.length === Object.keys(TITLES).length });
