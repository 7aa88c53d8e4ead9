import { hasCode, type JobRecord } from '../../contract/index.js';
import { cancel } from '../chapters/cancel.js';
import { expectedStates } from '../chapters/expected-states.js';
import { forget } from '../chapters/forget.js';
import { list } from '../chapters/list.js';
import { pause } from '../chapters/pause.js';
import { promote } from '../chapters/promote.js';
import { prune } from '../chapters/prune.js';
import { queueStates } from '../chapters/queue-states.js';
import { quietChanges } from '../chapters/quiet-changes.js';
import { redrive } from '../chapters/redrive.js';
import { schedules } from '../chapters/schedules.js';
import { shows, type Fault, type Mutation } from './fault.fixture.js';

/** Keeps a value from the dead job visible after its redrive. */
function afterRedrive(change: (job: JobRecord, dead: JobRecord) => Partial<JobRecord>): Fault {
  return (sound, clock, boot) => {
    const redriven = new Map<string, JobRecord>();
    const calls = shows((job) => {
      const dead = redriven.get(job.id);
      return dead === undefined ? {} : change(job, dead);
    })(sound, clock, boot);
    return {
      ...calls,
      async redrive(id) {
        const dead = await sound.get(id);
        const job = await sound.redrive(id);
        redriven.set(id, dead!);
        return { ...job, ...change(job, dead!) };
      },
    };
  };
}

export const operatorMutations: readonly Mutation[] = [
  {
    name: 'an adapter declares checksStates, but drops the states of a cancellation',
    noticedBy: expectedStates,
    rule: 'cancels a job only if it is in one of the given states',
    walk: false,
    fault: (sound) => ({ cancel: (id, options) => sound.cancel(id, { ...options, states: undefined }) }),
  },
  {
    name: 'an adapter declares checksStates, but drops the states of a retry',
    noticedBy: expectedStates,
    rule: 'retries a job only if it is in one of the given states',
    walk: false,
    fault: (sound) => ({ redrive: (id) => sound.redrive(id) }),
  },
  {
    name: 'a quiet cancellation hides its rejection',
    noticedBy: quietChanges,
    rule: 'rejects a quiet call as it rejects any other',
    walk: false,
    fault: (sound) => ({ cancel: (id, options) => sound.cancel(id, options).catch(() => null as never) }),
  },
  {
    name: 'a late change of a schedule overwrites an earlier one',
    noticedBy: schedules,
    rule: 'are created, replaced and deleted only if the expected value is stored',
    walk: false,
    fault: (sound) => ({
      async changeSchedule(change) {
        const [stored] = await sound.schedules({ name: change.name });
        return sound.changeSchedule({ ...change, expected: stored?.text ?? change.expected });
      },
    }),
  },
  {
    name: 'a queue without waiting jobs is not counted',
    noticedBy: queueStates,
    rule: 'are counted until the last job of the queue is deleted',
    walk: false,
    fault: (sound) => ({
      queueStates: () => sound.queueStates().then((all) => ({ ...all, queues: all.queues.filter(({ counts }) => counts.ready > 0) })),
    }),
  },
  {
    name: 'a promoted job still waits for its original time',
    noticedBy: promote,
    rule: 'moves a delayed job to the end of the ready queue',
    fault: (sound) => ({ promote: async (id) => ({ ...(await sound.get(id))!, state: 'ready' }) }),
  },
  {
    name: 'a redrive keeps the counters',
    noticedBy: redrive,
    rule: 'makes a dead job ready with its counters at 0',
    fault: afterRedrive((job, dead) => ({
      starts: job.starts + dead.starts,
      attempts: job.attempts + dead.attempts,
      requeues: job.requeues + dead.requeues,
      releases: job.releases + dead.releases,
    })),
  },
  {
    name: 'a redrive forgets the last error',
    noticedBy: redrive,
    rule: 'makes a dead job ready with its counters at 0',
    fault: afterRedrive((job, dead) => (job.error?.at === dead.error?.at ? { error: null } : {})),
  },
  {
    name: 'cancelling an active job finishes it at once',
    noticedBy: cancel,
    rule: 'keeps an active job active, and reports the cancellation to its worker through extend',
    fault: shows(({ state, cancelRequested, startedAt }) =>
      state === 'active' && cancelRequested ? { state: 'cancelled', finishedAt: startedAt } : {},
    ),
  },
  {
    name: 'a finished job can be cancelled',
    noticedBy: cancel,
    rule: 'rejects a finished or unknown job',
    fault: (sound) => ({
      cancel: (id) =>
        sound.cancel(id).catch(async (error: unknown) => {
          const job = await sound.get(id);
          if (job === null || !hasCode(error, 'already_finished')) throw error;
          return job;
        }),
    }),
  },
  {
    name: 'an unfinished job can be deleted',
    noticedBy: forget,
    rule: 'rejects an unfinished or unknown job',
    fault: (sound) => ({
      async forget(id) {
        if ((await sound.get(id))?.state === 'ready') await sound.cancel(id);
        return sound.forget(id);
      },
    }),
  },
  {
    name: 'a paused queue still delivers jobs',
    noticedBy: pause,
    rule: 'delivers no jobs of a paused queue',
    fault: (sound) => ({
      async claim(request) {
        const isPaused = (await sound.queues()).some(({ queue, paused }) => queue === request.queue && paused);
        if (!isPaused) return sound.claim(request);
        await sound.resume(request.queue);
        const jobs = await sound.claim({ ...request, waitMs: 0 });
        await sound.pause(request.queue);
        return jobs;
      },
    }),
  },
  {
    name: 'active jobs are not counted by queue',
    noticedBy: pause,
    rule: 'counts ready and active jobs by queue, and reports paused queues',
    fault: (sound) => ({ queues: async () => (await sound.queues()).map((counts) => ({ ...counts, active: 0 })) }),
  },
  {
    name: 'prune deletes dead jobs together with the others',
    noticedBy: prune,
    rule: 'deletes done and cancelled jobs that are older than the limit',
    fault: (sound) => ({ prune: (policy) => sound.prune({ ...policy, keepDeadMs: policy.keepDeadMs || policy.keepFinishedMs }) }),
  },
  {
    name: 'prune ignores its limit',
    noticedBy: prune,
    rule: 'deletes at most 1,000 jobs per call, and returns their number',
    walk: false,
    fault: (sound) => ({
      async prune(policy) {
        let forgotten = 0;
        for (let more = await sound.prune(policy); more > 0; more = await sound.prune(policy)) forgotten += more;
        return forgotten;
      },
    }),
  },
  {
    name: 'prune keeps one job too few',
    noticedBy: prune,
    rule: 'deletes the oldest done and cancelled jobs beyond the limit',
    fault: (sound) => ({
      prune: (policy) => sound.prune({ ...policy, keepFinished: policy.keepFinished > 1 ? policy.keepFinished - 1 : policy.keepFinished }),
    }),
  },
];

export const readingMutations: readonly Mutation[] = [
  {
    name: 'a full page of a list lacks its last job',
    noticedBy: list,
    rule: 'returns every job once, in pages of at most limit, which defaults to 100',
    fault: (sound) => ({
      list: async (query) => {
        const page = await sound.list(query);
        return page.nextCursor === null ? page : { ...page, jobs: page.jobs.slice(0, -1) };
      },
    }),
  },
  {
    name: 'a list ignores its state filter',
    noticedBy: list,
    rule: 'selects by state, queue and type, and by all of them together',
    fault: (sound) => ({ list: ({ state: _, ...query } = {}) => sound.list(query) }),
  },
  {
    name: 'a newest-first list starts with the oldest job',
    noticedBy: list,
    rule: 'lists the newest jobs first on request, with pages and filters',
    walk: false,
    fault: (sound) => ({ list: ({ order: _, ...query } = {}) => sound.list(query) }),
  },
  {
    name: 'the counts omit cancelled jobs',
    noticedBy: list,
    rule: 'counts a job under its current state throughout its life',
    fault: (sound) => ({ counts: async () => ({ ...(await sound.counts()), cancelled: 0 }) }),
  },
  {
    name: 'a returned record changes when its job changes',
    noticedBy: list,
    rule: 'returns snapshots that do not change when the job changes',
    walk: false,
    fault(sound) {
      const given = new Map<string, JobRecord>();
      const same = (job: JobRecord): JobRecord => {
        const record = Object.assign(given.get(job.id) ?? {}, job);
        given.set(job.id, record);
        return record;
      };
      return {
        get: async (id) => sound.get(id).then((job) => job && same(job)),
        list: async (query) => sound.list(query).then((page) => ({ ...page, jobs: page.jobs.map(same) })),
        claim: async (request) => (await sound.claim(request)).map(same),
      };
    },
  },
];
