// The parts of fleet.bench.mjs. `turn` applies a load once to an idle fleet, and `cells` summarizes the results of all turns. A part
// whose turn applies several loads has `sections`, with one table for each.
import { setTimeout as sleep } from 'node:timers/promises';
import { shown } from '../lib/format.mjs';
import { paced } from '../lib/paced.mjs';
import { mean, percentile } from '../lib/statistics.mjs';
import { analyze, fill } from '../ordinary/loads.mjs';
import { keyOf, MAX_PROCESSES, now, WORKERS } from './fleet.mjs';

const BURST = 16;
const SLEEP_MS = 20;
const STEADY = { jobs: 250, perSecond: 50 };
const BUSY = { jobs: 1500, perSecond: 500 };
const SPREAD = { jobs: 800, perSecond: 200 };
const QUEUES = Array.from({ length: 40 }, (_, i) => `queue${i}`);
/** Counting starts `aheadMs` before the schedules are due. It stops `settleMs` after the last job, because a slow member may still be reading. */
const SCHEDULES = { count: 1000, minLeadMs: 5000, aheadMs: 1200, settleMs: 1500 };
const HOUR_MS = 3_600_000;
/** The counts include this time after the last handler, in which the workers store their results and return to waiting. */
const SETTLE_MS = 200;
const HASHES = 50_000;
const BACKLOG = 5000;
const REST_AFTER_FILL_MS = 200;

export function withSpread(values, digits = 0) {
  const [middle, low, high] = [50, 25, 75].map((percent) => shown(percentile(values, percent), digits));
  return `${middle} (${low}-${high})`;
}

const cellsOf = (turns) => [withSpread(turns.map(({ busiest }) => busiest)), withSpread(turns.map(({ ms }) => ms))];
const TIMED = { sizes: [1, 2], hasBaseline: true, columns: ['Jobs of the busiest', 'Time (ms)'], cells: cellsOf };

const allOf = (turns, name) => turns.flatMap((turn) => turn[name]);
const costsOf = (turns) => ['calls', 'cpuMs'].map((name) => shown(mean(allOf(turns, name)), 1));
const STREAM = {
  columns: ['Calls', 'Server CPU (ms)', 'Median start (ms)', 'p99 (ms)'],
  cells: (turns) => [...costsOf(turns), ...[50, 99].map((percent) => shown(percentile(allOf(turns, 'waits'), percent), 1))],
};

export const PARTS = {
  burst: {
    title: 'A burst of long jobs',
    about: `A member has ${WORKERS} workers and its own connections. Up to ${MAX_PROCESSES} members have a process each, and more members \
share ${MAX_PROCESSES} processes. A figure such as \`6 (5-7)\` is the median of all turns, with the range of their middle half.

One call enqueues ${BURST} jobs while all members are idle. No job finishes until all have started.`,
    sizes: [1, 4, 30],
    columns: ['Jobs of the busiest', 'Last start (ms)'],
    cells: cellsOf,
    async turn(fleet) {
      await fleet.ask('prepare', { isHeld: true });
      const startedAt = now();
      await fleet.producer.enqueueMany(BURST);
      await fleet.until('started', BURST);
      await fleet.ask('release');
      await fleet.until('finished', BURST);
      const starts = await fleet.ask('starts');
      return { busiest: busiestOf(starts), ms: Math.max(...starts.map(({ at }) => at)) - startedAt };
    },
  },

  steady: {
    title: 'A steady rate',
    sizes: [1, 4, 30],
    metersServer: true,
    hasBaseline: true,
    warmUp: (fleet) => stream(fleet, { ...STEADY, jobs: STEADY.perSecond }),
    turn: async (fleet, quick) => ({ steady: await stream(fleet, STEADY, quick), busy: await stream(fleet, BUSY, quick) }),
    sections: [
      {
        title: `${STEADY.perSecond} jobs a second`,
        about: `A turn has ${STEADY.jobs} jobs that each wait ${SLEEP_MS} ms. The start is measured from the call that enqueues the job.

Calls and the server's CPU time are per job, and include its enqueue and all background work, such as heartbeats. On Redis, a call is any \
command that the producer or a member writes to a socket, including blocking reads and the commands that interrupt them. A script is one \
call. On PostgreSQL, a call is any statement that \`pg_stat_statements\` records, including \`BEGIN\` and \`COMMIT\`.`,
        columns: STREAM.columns,
        cells: (turns) => STREAM.cells(allOf(turns, 'steady')),
      },
      {
        title: `${BUSY.perSecond} jobs a second`,
        about: `The same members then get ${shown(BUSY.jobs, 0)} such jobs at a higher rate. If the machine cannot keep up, jobs start late and \
share claims, which lowers the calls per job.`,
        columns: STREAM.columns,
        cells: (turns) => STREAM.cells(allOf(turns, 'busy')),
      },
    ],
  },

  queues: {
    ...STREAM,
    title: `${QUEUES.length} queues`,
    about: `Each member has ${WORKERS} workers for each queue. The queues get ${SPREAD.jobs} such jobs in rotation, at ${SPREAD.perSecond} a \
second in total. graphile-worker is left out, because its queues have no workers of their own.`,
    sizes: [1, 4],
    queues: QUEUES,
    rivals: ['BullMQ'],
    metersServer: true,
    hasBaseline: true,
    warmUp: (fleet) => stream(fleet, { ...SPREAD, jobs: SPREAD.perSecond }),
    turn: (fleet, quick) => stream(fleet, SPREAD, quick),
  },

  schedules: {
    title: `${shown(SCHEDULES.count, 0)} schedules that are due together`,
    about: `All stored schedules have the same cron expression, and each run is an empty job. The costs are per run, and include planning the \
next run but not storing the schedule. The last start is measured from the due time. No job runs before them. graphile-worker is left out, \
because it does not store schedules.`,
    sizes: [1, 8],
    rivals: ['BullMQ'],
    metersServer: true,
    hasBaseline: true,
    // The members see each other's heartbeats while they wait for the due time.
    warmUpMs: 0,
    columns: ['Calls', 'Server CPU (ms)', 'Last start (ms)'],
    cells: (turns) => [...costsOf(turns), shown(mean(allOf(turns, 'ms')), 0)],
    async turn(fleet) {
      const { count, minLeadMs, aheadMs } = SCHEDULES;
      await fleet.ask('prepare', {});
      // The first pass shows how long this machine needs to store the schedules.
      const startedAt = now();
      await storeSchedules(fleet, HOUR_MS);
      const dueAt = await storeSchedules(fleet, Math.max(minLeadMs, 2 * (now() - startedAt) + aheadMs));
      if (now() > dueAt - aheadMs) throw new Error('the schedules were not stored before their due time');
      await sleep(dueAt - aheadMs - now());
      const costs = await meterJobs(fleet, count, () => sleep(aheadMs), SCHEDULES.settleMs);
      return { ...costs, ms: Math.max(...(await fleet.ask('starts')).map(({ at }) => at)) - dueAt };
    },
  },

  cpu: {
    ...TIMED,
    title: 'A burst of CPU-bound jobs',
    about: `One call enqueues ${BURST} jobs. Each blocks its event loop with ${shown(HASHES, 0)} rounds of PBKDF2.`,
    async turn(fleet) {
      await fleet.ask('prepare', { hashes: HASHES });
      return timeJobs(fleet, BURST, () => fleet.producer.enqueueMany(BURST));
    },
  },

  backlog: {
    ...TIMED,
    title: 'A backlog',
    about: `The workers are held in the handler while ${shown(BACKLOG, 0)} empty jobs are enqueued, and PostgreSQL runs \`VACUUM ANALYZE\`. The \
time runs from their release until the last handler returns.`,
    async turn(fleet) {
      await fleet.ask('prepare', { isHeld: true });
      await fill(fleet.producer, BACKLOG);
      if (fleet.settings.postgresUrl) await analyze(fleet.settings.postgresUrl);
      await sleep(REST_AFTER_FILL_MS);
      return timeJobs(fleet, BACKLOG, () => fleet.ask('release'));
    },
  },

  arrival: {
    ...TIMED,
    title: 'A backlog that arrives at idle workers',
    about: `${shown(BACKLOG, 0)} empty jobs are enqueued in batches. The time starts with the first batch, so it includes waking the workers.`,
    // The warm-up gives PostgreSQL the statistics of a table with waiting jobs.
    warmUp: (fleet) => PARTS.backlog.turn(fleet),
    async turn(fleet) {
      await fleet.ask('prepare', {});
      return timeJobs(fleet, BACKLOG, () => fill(fleet.producer, BACKLOG));
    },
  },
};

/** Enqueues single jobs at a fixed rate. Resolves with their costs, and with the time that each waited for its start. */
async function stream(fleet, { jobs: full, perSecond }, quick = false) {
  const jobs = quick ? full / 5 : full;
  const enqueuedAt = new Map();
  const enqueue = async () => {
    const at = now();
    enqueuedAt.set(keyOf(await fleet.producer.enqueue()), at);
  };
  await fleet.ask('prepare', { sleepMs: SLEEP_MS });
  const costs = await meterJobs(fleet, jobs, () => paced(jobs, perSecond, enqueue));
  return { ...costs, waits: (await fleet.ask('starts')).map(({ key, at }) => at - enqueuedAt.get(key)) };
}

/** Makes all schedules due at the first full second after `leadMs`, and resolves with that time on the clock of `now`. */
async function storeSchedules(fleet, leadMs) {
  const due = new Date(Math.ceil((Date.now() + leadMs) / 1000) * 1000);
  const cron = `${due.getUTCSeconds()} ${due.getUTCMinutes()} ${due.getUTCHours()} * * *`;
  await Promise.all(Array.from({ length: SCHEDULES.count }, (_, i) => fleet.producer.schedule(`user-${i}`, cron)));
  return now() + (due - Date.now());
}

async function meterJobs(fleet, jobs, start, settleMs = SETTLE_MS) {
  const before = await fleet.server.usage(fleet);
  await start();
  await fleet.until('finished', jobs);
  await sleep(settleMs);
  const after = await fleet.server.usage(fleet);
  return { calls: (after.calls - before.calls) / jobs, cpuMs: (after.cpuMs - before.cpuMs) / jobs };
}

async function timeJobs(fleet, jobs, start) {
  const startedAt = now();
  await start();
  const ms = (await fleet.until('finished', jobs)) - startedAt;
  return { ms, busiest: busiestOf(await fleet.ask('starts')) };
}

function busiestOf(starts) {
  const counts = new Map();
  for (const { member } of starts) counts.set(member, (counts.get(member) ?? 0) + 1);
  return Math.max(...counts.values());
}
