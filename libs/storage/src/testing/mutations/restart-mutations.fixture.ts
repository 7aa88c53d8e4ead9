import { newJobId } from '../../runtime/job-id.js';
import type { JobRecord, NewJob } from '../../contract/index.js';
import { clocks } from '../chapters/clocks.js';
import { durability } from '../chapters/durability.js';
import { reap } from '../chapters/reap.js';
import { restart } from '../chapters/restart.js';
import { noDedupeKeys } from './enqueue-mutations.fixture.js';
import { afterRestart, countsEpochs, shows, type Fault, type Mutation } from './fault.fixture.js';
import { forgetsSettles } from './lease-mutations.fixture.js';
import { byId, reordered } from './order-mutations.fixture.js';

/** Changes how a restart measures the delays of existing jobs. */
function delaysAgain(delay: (job: JobRecord) => Pick<NewJob, 'delayMs' | 'runAt'>): Fault {
  return afterRestart((sound) => {
    let isDone = false;
    return {
      async claim(request) {
        const { jobs } = isDone ? { jobs: [] } : await sound.list({ state: 'delayed' });
        isDone = true;
        for (const { id, queue, type, payload, ...job } of jobs) {
          await sound.cancel(id);
          await sound.forget(id);
          await sound.enqueue([{ id, queue, type, payload, ...delay({ id, queue, type, payload, ...job }) }]);
        }
        return sound.claim(request);
      },
    };
  });
}

/** Faults in how jobs survive a restart, and in the durability guarantees of the WAL. */
export const restartMutations: readonly Mutation[] = [
  {
    name: 'a restart forgets the last settles',
    noticedBy: durability,
    rule: 'remembers the last settle (R4), across a clean close',
    failsWith: 'lease_lost',
    fault: afterRestart(forgetsSettles()),
  },
  {
    name: 'a restart forgets the dedupe keys',
    noticedBy: durability,
    rule: 'still distinguishes equal from different requests (R11), across a clean close',
    fault: afterRestart(noDedupeKeys),
  },
  {
    name: 'a restart forgets the order of ready jobs',
    noticedBy: durability,
    rule: 'keeps the order of ready jobs, including those that became ready again, across a clean close',
    fault: (sound, clock, boot) => reordered(boot === 0 ? (ready) => ready : byId)(sound, clock, boot),
  },
  {
    name: 'a restart forgets the results',
    noticedBy: durability,
    rule: 'keeps every job as it was last read, across a clean close',
    fault: afterRestart(shows(() => ({ result: null }))),
  },
  {
    name: 'a restart starts every delay over',
    noticedBy: clocks,
    rule: 'computes the remaining delay from the wall clock when it is reopened',
    fault: delaysAgain(({ runAt, createdAt }) => ({ delayMs: runAt - createdAt })),
  },
  {
    name: 'a restart lengthens the rest of a delay',
    noticedBy: clocks,
    rule: 'never makes the remaining delay longer than the original delay when it is reopened',
    fault: delaysAgain(({ runAt }) => ({ runAt })),
  },
  {
    name: 'a restart continues from the epoch of each job, not above every epoch that was issued',
    noticedBy: restart,
    rule: 'never reuses an epoch across many crashes',
    fault: countsEpochs(({ starts, requeues }) => starts + requeues),
  },
  {
    name: 'a restart does not raise the epoch of a job that was active in the previous boot',
    noticedBy: restart,
    rule: 'requeues the active jobs of the crashed process immediately',
    fault: countsEpochs(({ starts }) => starts),
  },
  {
    name: 'a restart charges an attempt for jobs that were active in the previous boot',
    noticedBy: restart,
    rule: 'requeues the active jobs of the crashed process immediately',
    fault: afterRestart(shows(({ attempts, requeues }) => ({ attempts: attempts + requeues, requeues: 0 }))),
  },
  {
    name: 'an ack resolves before it is on disk',
    noticedBy: restart,
    rule: 'keeps every acknowledged write, and all invariants, when it crashes under load',
    fault: (sound) => ({
      ack(lease, result) {
        sound.ack(lease, result).catch(() => undefined);
        return Promise.resolve();
      },
    }),
  },
  {
    name: 'an enqueue resolves before it is on disk',
    noticedBy: durability,
    rule: 'keeps a job as soon as its enqueue has resolved, across a crash',
    fault: (sound) => ({
      enqueue(jobs) {
        const named = jobs.map((job) => ({ ...job, id: job.id ?? newJobId() }));
        sound.enqueue(named).catch(() => undefined);
        return Promise.resolve(named.map(({ id, queue, type }) => ({ id, state: 'ready', queue, type, created: true })));
      },
    }),
  },
  {
    name: 'a read returns data that is not on disk',
    noticedBy: durability,
    rule: 'keeps any state that has been read across a crash',
    fault: (sound) => ({
      async get(id) {
        for (const { fingerprint: _, delayMs: __, finishedForMs: ___, ...job } of sound.exportJobs().jobs) if (job.id === id) return job;
        return sound.get(id);
      },
    }),
  },
  {
    name: 'a job dies without a notice',
    noticedBy: reap,
    rule: 'leaves a notice for each job that dies with its process',
    walk: false,
    fault: () => ({ listRecords: () => Promise.resolve([]) }),
  },
];
