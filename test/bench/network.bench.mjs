// npm run bench -- network [--quick] [--repeats CALLS] [--only LOAD,...] [--storage redis,postgres,pgbouncer]: compares how many round trips
// orchd and the other queues need when the server is far away.
import { freshFolder, workFolder } from './lib/folders.mjs';
import { readOptions } from './lib/options.mjs';
import { Report } from './lib/report.mjs';
import { median } from './lib/statistics.mjs';
import { LOADS } from './network/loads.mjs';
import { startPooler } from './network/pooler.mjs';
import { startRelay } from './network/relay.mjs';
import { LIBRARIES } from './ordinary/libraries.mjs';
import { SERVERS } from './ordinary/servers.mjs';

const ROUND_TRIP_MS = 300;
const COLUMNS = ['orchd', 'BullMQ', 'graphile-worker'];
const ROUTES = {
  redis: { title: 'Redis', server: 'redis', libraries: ['orchd', 'BullMQ'] },
  postgres: { title: 'PostgreSQL', server: 'postgres', libraries: COLUMNS },
  pgbouncer: { title: 'PgBouncer', server: 'postgres', libraries: ['orchd', 'graphile-worker'], isPooled: true },
};

const { quick, repeats, parts, storages } = readOptions(Object.keys(LOADS), { storages: Object.keys(ROUTES), defaultRepeats: 9 });
const roundTripMs = quick ? 10 : ROUND_TRIP_MS;
const work = workFolder();
const report = new Report('network', 'Over a network', work, { needsIdleMachine: false });

/** Resolves with the durations of one library's calls in each load. */
async function measure(library, settings, folder, isPooled) {
  // This creates the schema, so that no measured start includes a migration.
  await (await LIBRARIES[library](settings)).close();
  const key = `${settings.storage}Url`;
  const pooler = isPooled ? await startPooler(settings[key], folder) : null;
  const relay = await startRelay(pooler?.url ?? settings[key], roundTripMs);
  const open = () => LIBRARIES[library]({ ...settings, [key]: relay.url }, { migrate: false, isPooled });
  const queue = await open();
  const durations = {};
  for (const load of parts) durations[load] = await LOADS[load].measure({ queue, open, calls: repeats, roundTripMs });
  await queue.close();
  relay.stop();
  pooler?.stop();
  return durations;
}

const runs = {};
const rows = [];
for (const route of storages) {
  const { title, server: kind, libraries, isPooled } = ROUTES[route];
  const { folder } = freshFolder(work);
  const server = await SERVERS[kind](folder);
  runs[route] = {};
  for (const library of libraries) runs[route][library] = await measure(library, await server.allot(), folder, isPooled);
  await server.stop();
  for (const load of parts) {
    const cell = (library) => (libraries.includes(library) ? (median(runs[route][library][load]) / roundTripMs).toFixed(1) : '');
    rows.push([title, LOADS[load].title, ...COLUMNS.map(cell)]);
  }
}

const about = `A relay adds ${roundTripMs} ms to each round trip, which makes CPU time a small part of a call. Each figure is the median time of ${repeats} calls per caller,
divided by that delay, so lower is better. The schemas already exist. The handshakes of TCP, TLS and a password are not included.

PgBouncer runs in transaction mode, next to the server. Concurrent callers pause at random between calls. In orchd they share batches, so a call
may wait for the batch before it.`;
report.add({ title: 'Round trips', about, columns: ['Server', 'Load', ...COLUMNS], rows, runs });
report.finish({ keep: !quick && parts.length === Object.keys(LOADS).length && storages.length === Object.keys(ROUTES).length });
