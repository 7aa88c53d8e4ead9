// The parts of fleet.bench.mjs. `turn` applies a load once to an idle fleet, and `cells` summarizes the results of all turns.
import { setTimeout as sleep } from 'node:timers/promises';
import { shown } from '../lib/format.mjs';
import { paced } from '../lib/paced.mjs';
import { mean, median, percentile } from '../lib/statistics.mjs';
import { analyze, fill } from '../ordinary/loads.mjs';
import { MAX_PROCESSES, now, WORKERS } from './fleet.mjs';

const BURST = 16;
const STEADY = { jobs: 500, perSecond: 50, sleepMs: 20 };
const HASHES = 50_000;
const BACKLOG = 5000;
const REST_AFTER_FILL_MS = 200;

export function withSpread(values, digits = 0) {
  const [middle, low, high] = [50, 25, 75].map((percent) => shown(percentile(values, percent), digits));
  return `${middle} (${low}-${high})`;
}

const cellsOf = (turns) => [withSpread(turns.map(({ busiest }) => busiest)), withSpread(turns.map(({ ms }) => ms))];
const TIMED = { sizes: [1, 2], hasBaseline: true, columns: ['Jobs of the busiest', 'Time (ms)'], cells: cellsOf };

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
    title: `${STEADY.perSecond} jobs a second`,
    about: `A turn has ${STEADY.jobs} jobs that each wait ${STEADY.sleepMs} ms. Calls are scripts and blocking pops on Redis, and statements on \
PostgreSQL. Calls and the server's CPU time are per job, and include its enqueue. The start is measured from the call that enqueues the job.`,
    sizes: [1, 4, 30],
    metersServer: true,
    columns: ['Calls', 'Server CPU (ms)', 'Median start (ms)', 'p99 (ms)'],
    cells(turns) {
      const all = (name) => turns.flatMap((turn) => turn[name]);
      return [mean(all('calls')), mean(all('cpuMs')), median(all('waits')), percentile(all('waits'), 99)].map((value) => shown(value, 1));
    },
    async turn(fleet, quick) {
      const jobs = quick ? STEADY.jobs / 5 : STEADY.jobs;
      const enqueuedAt = new Map();
      await fleet.ask('prepare', { sleepMs: STEADY.sleepMs });
      const before = await fleet.server.usage();
      await paced(jobs, STEADY.perSecond, async () => {
        const at = now();
        enqueuedAt.set((await fleet.producer.enqueue()).id, at);
      });
      await fleet.until('finished', jobs);
      const after = await fleet.server.usage();
      const waits = (await fleet.ask('starts')).map(({ id, at }) => at - enqueuedAt.get(id));
      return { calls: (after.calls - before.calls) / jobs, cpuMs: (after.cpuMs - before.cpuMs) / jobs, waits };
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
