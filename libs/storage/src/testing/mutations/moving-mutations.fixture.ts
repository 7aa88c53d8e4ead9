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
  arriving('a moved job begins at epoch 0 again', () => ({ epoch: 0 })),
  arriving('a moved job is another request', () => ({ fingerprint: null })),
  arriving('a moved job loses its dedupe key', () => ({ dedupeKey: null })),
  arriving('a moved delay begins again by the wall clock', () => ({ delayMs: null })),
  arriving('a moved job has just finished', ({ finishedForMs }) => ({ finishedForMs: finishedForMs === null ? null : 0 })),
  arriving('a moved job forgets what it told', () => ({ progress: null, log: [] })),
  movingMutation('the epoch floor stays behind', (sound) => ({ importJobs: (jobs) => sound.importJobs(jobs, 0) })),
  movingMutation('moved jobs come in the other way round', (sound) => ({
    importJobs: async (jobs, epochFloor) => (await sound.importJobs([...jobs].reverse(), epochFloor)).reverse(),
  })),
];
