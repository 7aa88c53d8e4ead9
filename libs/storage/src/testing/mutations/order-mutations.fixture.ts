import type { ClaimRequest, JobRecord, MovedJob } from '../../contract/index.js';
import { backlog } from '../chapters/backlog.js';
import { claim } from '../chapters/claim.js';
import { clocks } from '../chapters/clocks.js';
import { delayed } from '../chapters/delayed.js';
import { types } from '../chapters/types.js';
import { keeps, shows, type Calls, type Fault, type Mutation } from './fault.fixture.js';

const OWN_TYPE = /[.][.]\d+$/;

/**
 * Makes a non-waiting claim take the jobs of one priority in a different order. `order` receives them in the order in which they became
 * ready. Each job has its own type in the underlying storage, so that a claim can select a specific job.
 */
export function reordered(order: (ready: readonly MovedJob[]) => readonly MovedJob[]): Fault {
  const withType = <T extends { readonly type: string }>(job: T): T => ({ ...job, type: job.type.replace(OWN_TYPE, '') });
  return (sound, clock, boot) => {
    let made = 0;
    const ownType = (type: string) => `${type}..${boot}${++made}`;
    const next = ({ queue, types }: ClaimRequest): MovedJob | undefined =>
      [...order([...sound.exportJobs().jobs].filter((job) => job.state === 'ready' && job.queue === queue))]
        .sort((a, b) => b.priority - a.priority)
        .find((job) => types === undefined || types.includes(withType(job).type));
    return {
      ...shows(withType)(sound, clock, boot),
      enqueue: (jobs) => sound.enqueue(jobs.map((job) => ({ ...job, type: ownType(job.type) }))).then((outcomes) => outcomes.map(withType)),
      async list({ type, ...query } = {}) {
        const page = await sound.list(type === undefined ? query : {});
        const fits = (job: JobRecord) =>
          (type ?? job.type) === job.type && (query.state ?? job.state) === job.state && (query.queue ?? job.queue) === job.queue;
        return type === undefined
          ? { ...page, jobs: page.jobs.map(withType) }
          : { jobs: page.jobs.map(withType).filter(fits), nextCursor: page.nextCursor };
      },
      async claim(request) {
        await promote(sound, request);
        const jobs: JobRecord[] = [];
        for (let job = next(request); job !== undefined && jobs.length < request.limit; job = next(request)) {
          const [taken] = await sound.claim({ ...request, limit: 1, types: [job.type] });
          if (taken === undefined) break;
          jobs.push(taken);
        }
        return jobs.map(withType);
      },
    };
  };
}

/** Makes due jobs ready without claiming any. */
function promote(sound: Calls, request: ClaimRequest): Promise<unknown> {
  return sound.claim({ ...request, queue: 'none', types: undefined, rate: undefined, waitMs: 0 });
}

export const byId = (ready: readonly MovedJob[]): MovedJob[] => [...ready].sort((a, b) => (a.id < b.id ? -1 : 1));

export const orderMutations: readonly Mutation[] = [
  {
    name: 'the queue is last in, first out',
    noticedBy: claim,
    rule: 'is first in, first out within a priority, across calls and batches',
    fault: reordered((ready) => [...ready].reverse()),
  },
  {
    name: 'the lowest priority goes first',
    noticedBy: claim,
    rule: 'is strict about priorities: 9 first, 5 by default, 0 last (R10)',
    fault: keeps(({ priority = 5 }) => ({ priority: 9 - priority })),
  },
  {
    name: 'priorities are ignored',
    noticedBy: claim,
    rule: 'is strict about priorities: 9 first, 5 by default, 0 last (R10)',
    fault: keeps(() => ({ priority: 5 })),
  },
  {
    name: 'a job that becomes ready again keeps its old position',
    noticedBy: claim,
    rule: 'puts a job that becomes ready again at the end of its priority',
    fault: reordered(byId),
  },
  {
    name: 'a claim returns one job more than its limit',
    noticedBy: claim,
    rule: 'returns at most the requested number of jobs',
    fault: (sound) => ({ claim: (request) => sound.claim({ ...request, limit: request.limit + 1 }) }),
  },
  {
    name: 'a claim leaves the first of its jobs ready',
    noticedBy: claim,
    rule: 'returns at most the requested number of jobs',
    fault: (sound) => ({
      async claim(request) {
        const jobs = await sound.claim(request);
        if (jobs.length > 1) await sound.release(jobs[0]!);
        return jobs;
      },
    }),
  },
  {
    name: 'a claim that finds nothing takes from the default queue',
    noticedBy: claim,
    rule: 'takes jobs only from its own queue',
    fault: (sound) => ({
      async claim(request) {
        const jobs = await sound.claim(request);
        return jobs.length > 0 ? jobs : sound.claim({ ...request, queue: 'default', waitMs: 0 });
      },
    }),
  },
  {
    name: 'a claim makes all due jobs ready, without a limit',
    noticedBy: delayed,
    rule: 'makes at most 100 jobs ready per claim',
    walk: false,
    fault: (sound) => ({
      async claim(request) {
        for (let before = -1; before !== (await sound.counts()).delayed;) {
          before = (await sound.counts()).delayed;
          await promote(sound, request);
        }
        return sound.claim(request);
      },
    }),
  },
  {
    name: 'due jobs become ready in the order of their ids',
    noticedBy: delayed,
    rule: 'delivers jobs that are due at the same time in the order of their arrival',
    fault: reordered((ready) => {
      const wereDelayed = ready.filter(({ starts, runAt, createdAt }) => starts === 0 && runAt > createdAt);
      const sorted = byId(wereDelayed);
      return ready.map((job) => (wereDelayed.includes(job) ? sorted.shift()! : job));
    }),
  },
  {
    name: 'a delay expires a millisecond early',
    noticedBy: delayed,
    rule: 'delivers it at the exact millisecond',
    fault: (sound, clock, boot) => ({
      ...shows((job) => (job.starts === 0 && job.runAt > job.createdAt ? { runAt: job.runAt + 1 } : {}))(sound, clock, boot),
      enqueue: (jobs) => sound.enqueue(jobs.map((job) => (job.delayMs ? { ...job, delayMs: job.delayMs - 1 } : job))),
    }),
  },
  {
    name: 'delays are measured by the wall clock',
    noticedBy: clocks,
    rule: 'does not shorten delays when the wall clock jumps forward',
    fault: (sound, clock) => ({
      enqueue: (jobs) =>
        sound.enqueue(jobs.map(({ delayMs, ...job }) => (delayMs ? { ...job, runAt: clock.wallMs() + delayMs } : { ...job, delayMs }))),
    }),
  },
  {
    name: 'the age of finished jobs is measured by the wall clock',
    noticedBy: clocks,
    rule: 'measures the age of finished jobs by the monotonic clock (R16)',
    fault: (sound, clock) => ({
      async prune({ keepFinishedMs }) {
        const { jobs } = await sound.list({ state: 'done' });
        const old = jobs.filter(({ finishedAt }) => clock.wallMs() - finishedAt! > keepFinishedMs);
        for (const { id } of old) await sound.forget(id);
        return old.length;
      },
    }),
  },
];

function typedClaims(name: string, answer: (sound: Calls, request: ClaimRequest & { types: readonly string[] }) => Promise<JobRecord[]>) {
  const fault: Fault = (sound) => ({
    claim: (request) => (request.types === undefined ? sound.claim(request) : answer(sound, { ...request, types: request.types })),
  });
  return { name, noticedBy: types, rule: 'delivers jobs of the requested types in the usual order', fault };
}

export const typesMutations: readonly Mutation[] = [
  typedClaims('a claim for some types gets jobs of all', (sound, request) => sound.claim({ ...request, types: undefined })),
  typedClaims('a claim for some types takes the others, and gives them back', async (sound, request) => {
    const jobs = await sound.claim({ ...request, types: undefined });
    const fits = jobs.filter(({ type }) => request.types.includes(type));
    for (const job of jobs) if (!fits.includes(job)) await sound.release(job);
    return fits;
  }),
  typedClaims('a claim for some types gets only the first of them', (sound, request) =>
    sound.claim({ ...request, types: request.types.slice(0, 1) }),
  ),
  {
    ...typedClaims('a claim for some types does not wait', (sound, { waitMs: _, ...request }) => sound.claim(request)),
    rule: 'wakes a waiting claim only for a job of its types',
    walk: false,
  },
  {
    name: 'a backlog omits a job',
    noticedBy: backlog,
    rule: 'counts ready jobs by queue and type',
    fault: (sound) => ({ backlog: async () => (await sound.backlog()).map((part) => ({ ...part, ready: part.ready - 1 })) }),
  },
];
