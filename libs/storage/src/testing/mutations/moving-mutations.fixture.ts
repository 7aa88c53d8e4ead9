import type { MovedJob } from '../../contract/index.js';
import { moving } from '../chapters/moving.js';
import type { Fault, Mutation } from './fault.fixture.js';

function movingMutation(name: string, fault: Fault): Mutation {
  return { name, noticedBy: moving, walk: false, fault };
}

/** Changes jobs as they are imported. */
function arriving(name: string, change: (job: MovedJob) => Partial<MovedJob>): Mutation {
  return movingMutation(name, (sound) => ({
    importJobs: (jobs, epochFloor) =>
      sound.importJobs(
        jobs.map((job) => ({ ...job, ...change(job) })),
        epochFloor,
      ),
  }));
}

/** Faults in moving jobs from one storage to another. */
export const movingMutations: readonly Mutation[] = [
  arriving('a moved job restarts at epoch 0', () => ({ epoch: 0 })),
  arriving('a moved job loses its fingerprint', () => ({ fingerprint: null })),
  arriving('a moved job loses its dedupe key', () => ({ dedupeKey: null })),
  arriving('a moved delay is measured by the wall clock', () => ({ delayMs: null })),
  arriving('a moved job loses its finish time', ({ finishedForMs }) => ({ finishedForMs: finishedForMs === null ? null : 0 })),
  arriving('a moved job loses its progress and log', () => ({ progress: null, log: [] })),
  movingMutation('the epoch floor is not moved', (sound) => ({ importJobs: (jobs) => sound.importJobs(jobs, 0) })),
  movingMutation('moved jobs are imported in reverse order', (sound) => ({
    importJobs: async (jobs, epochFloor) => (await sound.importJobs([...jobs].reverse(), epochFloor)).reverse(),
  })),
];
