import type { MovedJob } from '../../contract/index.js';
import { moving } from '../chapters/moving.js';
import type { Fault, Mutation } from './fault.fixture.js';

function movingMutation(name: string, rule: string, fault: Fault): Mutation {
  return { name, noticedBy: moving, rule, walk: false, fault };
}

/** Changes jobs as they are imported. */
function arriving(name: string, rule: string, change: (job: MovedJob) => Partial<MovedJob>): Mutation {
  return movingMutation(name, rule, (sound) => ({
    importJobs: (jobs, epochFloor) =>
      sound.importJobs(
        jobs.map((job) => ({ ...job, ...change(job) })),
        epochFloor,
      ),
  }));
}

/** Faults in moving jobs from one storage to another. */
export const movingMutations: readonly Mutation[] = [
  arriving('a moved job restarts at epoch 0', 'get epochs above the one they had', () => ({ epoch: 0 })),
  {
    ...arriving('a moved job loses its fingerprint', 'still match a repeat of their request', () => ({ fingerprint: null })),
    failsWith: 'conflict',
  },
  arriving('a moved job loses its dedupe key', 'still match a repeat of their request', () => ({ dedupeKey: null })),
  arriving('a moved delay is measured by the wall clock', 'keep their due time and order', () => ({ delayMs: null })),
  arriving('a moved job loses its finish time', 'keep their age', ({ finishedForMs }) => ({
    finishedForMs: finishedForMs === null ? null : 0,
  })),
  arriving('a moved job loses its progress and log', 'keep their fields, are counted', () => ({ progress: null, log: [] })),
  movingMutation('the epoch floor is not moved', 'raise the epoch floor', (sound) => ({ importJobs: (jobs) => sound.importJobs(jobs, 0) })),
  movingMutation('moved jobs are imported in reverse order', 'are delivered by priority and then in the given order', (sound) => ({
    importJobs: async (jobs, epochFloor) => (await sound.importJobs([...jobs].reverse(), epochFloor)).reverse(),
  })),
];
