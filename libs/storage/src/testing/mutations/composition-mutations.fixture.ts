import type { JobRecord, NewJob } from '../../contract/index.js';
import { children } from '../chapters/children.js';
import { groups } from '../chapters/groups.js';
import { maxActive } from '../chapters/max-active.js';
import { movingComposed } from '../chapters/moving-composed.js';
import { outcomes } from '../chapters/outcomes.js';
import { steps } from '../chapters/steps.js';
import { unique } from '../chapters/unique.js';
import { keeps, shows, type Calls, type Fault, type Mutation } from './fault.fixture.js';

/** Changes every request before the storage receives it. */
function requests(change: (job: NewJob) => Partial<NewJob>): Fault {
  return (sound) => ({
    enqueue: (jobs, options) =>
      sound.enqueue(
        jobs.map((job) => ({ ...job, ...change(job) })),
        options,
      ),
  });
}

async function findJob(sound: Calls, matches: (job: JobRecord) => boolean): Promise<JobRecord | undefined> {
  return (await sound.list({ limit: 1000 })).jobs.find(matches);
}

export const compositionMutations: readonly Mutation[] = [
  {
    name: 'a group admits one job too many',
    noticedBy: groups,
    rule: 'parks the jobs beyond the limit, and reports them as delayed and as waiting for a slot',
    fault: keeps(({ group }) => (group ? { group: { ...group, limit: Math.min(1000, group.limit + 1) } } : {})),
  },
  {
    name: 'all groups of a queue share their slots',
    noticedBy: groups,
    rule: 'identifies a group by its queue and its exact key',
    fault: keeps(({ group }) => (group ? { group: { ...group, key: 'shared' } } : {})),
  },
  {
    name: 'a wait queue ignores priorities',
    noticedBy: groups,
    rule: 'admits jobs by priority and then by arrival, also within one batch',
    fault: keeps(({ group, priority }) => (group && priority !== undefined ? { priority: 5 } : {})),
  },
  {
    name: 'a parked job looks like any delayed job',
    noticedBy: groups,
    rule: 'parks the jobs beyond the limit, and reports them as delayed and as waiting for a slot',
    fault: shows(({ waitsFor }) => (waitsFor === 'group' ? { waitsFor: undefined } : {})),
  },
  {
    name: 'parked jobs are not counted by queue',
    noticedBy: groups,
    rule: 'parks the jobs beyond the limit, and reports them as delayed and as waiting for a slot',
    fault: (sound) => ({ queues: async () => (await sound.queues()).map(({ waitingForSlot: _, ...counts }) => counts) }),
  },
  {
    name: 'maxActive limits each claim instead of the queue',
    noticedBy: maxActive,
    rule: 'counts the active jobs of every claim in its queue',
    fault: (sound) => ({
      claim: ({ maxActive: max = Infinity, ...request }) => sound.claim({ ...request, limit: Math.min(request.limit, max) }),
    }),
  },
  {
    name: 'a unique key is always released by the first claim',
    noticedBy: unique,
    rule: 'are held until the job finishes by default',
    fault: requests(({ unique: key }) => (key ? { unique: { ...key, until: 'started' } } : {})),
  },
  {
    name: 'replace is ignored',
    noticedBy: unique,
    rule: 'replace the payload and metadata of a holder only until it has started',
    fault: requests(({ unique: key }) => (key ? { unique: { ...key, replace: undefined } } : {})),
  },
  {
    name: 'replace postpones a job without a limit',
    noticedBy: unique,
    rule: 'postpone a waiting holder',
    walk: false,
    fault: requests(({ unique: key }) => (key?.replace ? { unique: { ...key, replace: { maxDelayMs: 2 ** 40 } } } : {})),
  },
  {
    name: 'getByKey returns a job that has released its key',
    noticedBy: unique,
    rule: 'are held until the job finishes by default',
    fault: (sound) => ({
      getByKey: async (type, key) =>
        (await sound.getByKey(type, key)) ?? (await findJob(sound, (job) => job.type === type && job.unique?.key === key)) ?? null,
    }),
  },
  {
    name: 'a parent is woken by its first finished child',
    noticedBy: children,
    rule: 'keep their parent waiting until the last of them has finished',
    fault: (sound) => ({
      async ack(lease, result) {
        await sound.ack(lease, result);
        const parent = await sound.get((await sound.get(lease.id))?.parent ?? 'none');
        if (parent?.waitsFor === 'children') await sound.promote(parent.id);
      },
    }),
  },
  {
    name: 'a running job that waits for its children only sleeps',
    noticedBy: children,
    rule: 'can be added to a running job, which then waits without using an attempt',
    fault: (sound) => ({ release: (lease, options) => sound.release(lease, { inMs: options?.inMs }) }),
  },
  {
    name: 'children can be added with an old lease',
    noticedBy: children,
    rule: 'need the lease of a parent that is not in their batch',
    fault: (sound) => ({
      enqueue: async (jobs, { lease } = {}) => sound.enqueue(jobs, { lease: lease && ((await sound.get(lease.id)) ?? lease) }),
    }),
  },
  {
    name: 'an outcome is deleted with its child',
    noticedBy: outcomes,
    rule: 'remain after the child is deleted',
    fault: (sound) => ({
      async saved(id, query) {
        const page = await sound.saved(id, query);
        if (query.of !== 'outcomes') return page;
        const jobs = await Promise.all(page.values.map(({ name }) => sound.get(name)));
        return { ...page, values: page.values.filter((_, i) => jobs[i] !== null) };
      },
    }),
  },
  {
    name: 'a large result is deleted with its child',
    noticedBy: outcomes,
    rule: 'receive a large result when its child is deleted',
    walk: false,
    fault: (sound) => ({ saved: (id, query) => sound.saved(id, query.of === 'outcomes' ? { ...query, maxBytes: 4096 } : query) }),
  },
  {
    name: 'cancelled children are not counted',
    noticedBy: outcomes,
    rule: 'contain the state and the result or error of each finished child',
    fault: shows(({ children: counts }) => (counts ? { children: { ...counts, cancelled: 0 } } : {})),
  },
  {
    name: 'a step can be saved with an old epoch',
    noticedBy: steps,
    rule: 'can only be saved under the current lease',
    fault: (sound) => ({ save: async (lease, name, text) => sound.save((await sound.get(lease.id)) ?? lease, name, text) }),
  },
  {
    name: 'the list of saved values stops after its first page',
    noticedBy: steps,
    rule: 'are listed by name, in pages, and can be selected by prefix',
    fault: (sound) => ({ saved: async (id, query) => ({ ...(await sound.saved(id, query)), nextCursor: null }) }),
  },
  {
    name: 'a debounced job releases its slot while it waits for children',
    noticedBy: children,
    rule: 'leave the slot of a debounce group with their waiting parent',
    walk: false,
    fault: keeps(({ group }) => (group ? { group: { ...group, key: group.key.replace('orchd:', '') } } : {})),
  },
  {
    name: 'a redriven parent runs although its children are open',
    noticedBy: children,
    rule: 'keep a parent waiting again that is cancelled and redriven',
    walk: false,
    fault: (sound) => ({ redrive: (id) => sound.redrive(id).then(() => sound.promote(id)) }),
  },
  {
    name: 'an emptied child loses a large result',
    noticedBy: outcomes,
    rule: 'can still be read from an emptied child',
    walk: false,
    fault: shows(({ emptied }) => (emptied ? { result: null } : {})),
  },
  {
    name: 'an import loses saved values',
    noticedBy: movingComposed,
    rule: 'keep their steps, their outcomes and their open children',
    walk: false,
    fault: (sound) => ({
      importJobs: (jobs, epochFloor) =>
        sound.importJobs(
          jobs.map(({ saved: _, ...job }) => job),
          epochFloor,
        ),
    }),
  },
];
