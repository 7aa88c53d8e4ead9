import type { EnqueueOutcome } from '../../contract/index.js';
import { dedupe } from '../chapters/dedupe.js';
import { delayed } from '../chapters/delayed.js';
import { enqueue } from '../chapters/enqueue.js';
import { meta } from '../chapters/meta.js';
import { keeps, shows, type Fault, type Mutation } from './fault.fixture.js';

export const noDedupeKeys: Fault = keeps(() => ({ dedupeKey: undefined }));

export const enqueueMutations: readonly Mutation[] = [
  {
    name: 'a batch with a conflict is half accepted',
    noticedBy: enqueue,
    rule: 'stores nothing from a batch with a conflict at any position (R12)',
    fault: (sound) => ({
      enqueue: (jobs) =>
        sound.enqueue(jobs).catch(async (error: unknown) => {
          if (jobs.length > 1) await sound.enqueue(jobs.slice(0, 1));
          throw error;
        }),
    }),
  },
  {
    name: 'a dedupe key is forgotten when its job is done',
    noticedBy: dedupe,
    rule: 'frees an id or key only when its job is deleted',
    fault: (sound) => ({
      async enqueue(jobs) {
        const { jobs: done } = await sound.list({ state: 'done' });
        const isFree = (key: string | undefined) => done.some(({ dedupeKey }) => dedupeKey === key);
        return sound.enqueue(jobs.map((job) => (isFree(job.dedupeKey) ? { ...job, dedupeKey: undefined } : job)));
      },
    }),
  },
  {
    name: 'a dedupe key outlives its job',
    noticedBy: dedupe,
    rule: 'frees an id or key only when its job is deleted',
    fault(sound) {
      const answers = new Map<string | undefined, EnqueueOutcome>();
      return {
        async enqueue(jobs) {
          const earlier = answers.get(jobs[0]!.dedupeKey);
          if (earlier !== undefined && (await sound.get(earlier.id)) === null) return [{ ...earlier, created: false }];
          const outcomes = await sound.enqueue(jobs);
          jobs.forEach(({ dedupeKey }, i) => dedupeKey !== undefined && answers.set(dedupeKey, outcomes[i]!));
          return outcomes;
        },
      };
    },
  },
  {
    name: 'any two requests with the same ID or key count as equal',
    noticedBy: dedupe,
    rule: 'rejects a different request with the same id or the same key',
    fault: keeps(() => ({ fingerprint: 'same' })),
  },
  {
    name: 'meta is lost when a job fails',
    noticedBy: meta,
    rule: 'is returned by claims and lists, also after a failure and a crash',
    walk: false,
    fault: shows(({ attempts }) => (attempts > 0 ? { meta: undefined } : {})),
  },
  {
    name: 'dedupe keys are ignored',
    noticedBy: dedupe,
    rule: 'returns the existing job for a request with the same key and fingerprint',
    fault: noDedupeKeys,
  },
  {
    name: 'a job with a runAt in the past is delayed',
    noticedBy: delayed,
    rule: 'treats a delay of 0 and a runAt in the past as now',
    fault: (sound, clock) =>
      keeps(({ runAt }) => (runAt !== undefined && runAt < clock.wallMs() ? { runAt: clock.wallMs() + 1 } : {}))(sound, clock, 0),
  },
];
