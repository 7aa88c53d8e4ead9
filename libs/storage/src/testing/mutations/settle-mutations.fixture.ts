import { hasCode, LIMITS, type BackoffBounds, type NewJob } from '../../contract/index.js';
import { earlierErrors } from '../chapters/earlier-errors.js';
import { cancel } from '../chapters/cancel.js';
import { limits } from '../chapters/limits.js';
import { settle } from '../chapters/settle.js';
import { keeps, shows, type Fault, type Mutation } from './fault.fixture.js';

/** Stores a different limit than the one that was requested. */
function limit(field: 'maxAttempts' | 'maxRequeues', change: (value: number) => number): Fault {
  return keeps((job: NewJob) => (job[field] === undefined ? {} : { [field]: change(job[field]) }));
}

function requeueBackoff(change: (bounds: BackoffBounds) => BackoffBounds): Fault {
  return keeps(({ backoff }) => (backoff === undefined ? {} : { backoff: change(backoff) }));
}

export const settleMutations: readonly Mutation[] = [
  {
    name: 'only the latest error is kept',
    noticedBy: earlierErrors,
    rule: 'are kept oldest first, each with its time and code, also across a redrive',
    walk: false,
    fault: shows(() => ({ earlierErrors: [] })),
  },
  {
    name: 'a release charges an attempt',
    noticedBy: settle,
    rule: 'makes a released job ready immediately, without using an attempt',
    fault: shows(({ attempts, releases }) => ({ attempts: attempts + releases, releases: 0 })),
  },
  {
    name: 'a release is not counted',
    noticedBy: settle,
    rule: 'makes a released job ready immediately, without using an attempt',
    fault: shows(() => ({ releases: 0 })),
  },
  {
    name: 'a requeue charges an attempt',
    noticedBy: settle,
    rule: 'makes a requeued job ready with a higher epoch and the reason as its error',
    fault: shows(({ attempts, requeues }) => ({ attempts: attempts + requeues, requeues: 0 })),
  },
  {
    name: 'a requeue is not counted and undoes its start',
    noticedBy: settle,
    rule: 'makes a requeued job ready with a higher epoch and the reason as its error',
    fault: shows(({ starts, requeues }) => ({ starts: starts - requeues, requeues: 0 })),
  },
  {
    name: 'a permanent nack charges no attempt',
    noticedBy: limits,
    rule: 'makes a job dead immediately if the nack requests that',
    fault: shows(({ state, attempts, maxAttempts }) => (state === 'dead' && attempts < maxAttempts ? { attempts: attempts - 1 } : {})),
  },
  {
    name: 'maxAttempts is ignored',
    noticedBy: limits,
    rule: 'makes a job dead after its last attempt, even if a retry was requested',
    fault: limit('maxAttempts', () => LIMITS.attempts),
  },
  {
    name: 'a job gets one attempt more than maxAttempts',
    noticedBy: limits,
    rule: 'makes a job dead after its last attempt, even if a retry was requested',
    fault: limit('maxAttempts', (most) => most + 1),
  },
  {
    name: 'maxRequeues is ignored',
    noticedBy: limits,
    rule: 'makes a job dead, with the reason, when it is requeued more than maxRequeues times',
    fault: limit('maxRequeues', () => LIMITS.attempts),
  },
  {
    name: 'a job dies at maxRequeues instead of after it',
    noticedBy: limits,
    rule: 'makes a job dead, with the reason, when it is requeued more than maxRequeues times',
    fault: limit('maxRequeues', (most) => Math.max(0, most - 1)),
  },
  {
    name: 'a requeue never waits',
    noticedBy: limits,
    rule: 'delays a job from its third requeue by min(cap',
    fault: requeueBackoff(() => ({ baseMs: 0, capMs: 0 })),
  },
  {
    name: 'the backoff of a requeue ignores its cap',
    noticedBy: limits,
    rule: 'delays a job from its third requeue by min(cap',
    fault: requeueBackoff(({ baseMs }) => ({ baseMs, capMs: LIMITS.durationMs })),
  },
  {
    name: 'the backoff of a requeue doubles once too often',
    noticedBy: limits,
    rule: 'delays a job from its third requeue by min(cap',
    fault: requeueBackoff(({ baseMs, capMs }) => ({ baseMs: Math.min(2 * baseMs, capMs), capMs })),
  },
  {
    name: 'a requeue forgets its reason',
    noticedBy: settle,
    rule: 'makes a requeued job ready with a higher epoch and the reason as its error',
    fault: (sound) => ({ requeue: (lease) => sound.requeue(lease, 'hung') }),
  },
  {
    name: 'a retry does not wait',
    noticedBy: settle,
    rule: 'delays a nacked job for the requested time',
    fault: (sound) => ({
      nack: (lease, error, disposition) => sound.nack(lease, error, 'dead' in disposition ? disposition : { retryInMs: 0 }),
    }),
  },
  {
    name: 'an ack forgets the last error',
    noticedBy: settle,
    rule: 'counts an attempt for a nack, and keeps the error even if the job succeeds later',
    fault: shows(({ state }) => (state === 'done' ? { error: null } : {})),
  },
  {
    name: 'an ack forgets its result',
    noticedBy: settle,
    rule: 'makes an acked job done, with its result and its finish time',
    fault: shows(() => ({ result: null })),
  },
  {
    name: 'the ack of a job whose cancellation was requested is accepted',
    noticedBy: cancel,
    rule: 'rejects the ack of a job whose cancellation was requested with lease_lost',
    fault: (sound) => ({
      ack: (lease, result) =>
        sound.ack(lease, result).catch(async (error: unknown) => {
          if (!hasCode(error, 'lease_lost') || (await sound.get(lease.id))?.state !== 'cancelled') throw error;
        }),
    }),
  },
  {
    name: 'a nack of a job whose cancellation was requested charges an attempt',
    noticedBy: cancel,
    rule: 'cancels an active job when a nack settles its delivery',
    fault(sound, clock, boot) {
      const nacked = new Set<string>();
      return {
        ...shows(({ id, state, attempts }) => (state === 'cancelled' && nacked.has(id) ? { attempts: attempts + 1 } : {}))(
          sound,
          clock,
          boot,
        ),
        async nack(lease, error, disposition) {
          if ((await sound.get(lease.id))?.cancelRequested) nacked.add(lease.id);
          return sound.nack(lease, error, disposition);
        },
      };
    },
  },
  {
    name: 'a release of a job whose cancellation was requested makes it ready',
    noticedBy: cancel,
    rule: 'cancels an active job when a release settles its delivery',
    fault(sound, clock, boot) {
      const released = new Set<string>();
      return {
        ...shows(({ id, releases }) =>
          released.has(id) ? { state: 'ready', cancelRequested: false, finishedAt: null, releases: releases + 1 } : {},
        )(sound, clock, boot),
        async release(lease, options) {
          const isCancelled = (await sound.get(lease.id))?.cancelRequested === true;
          await sound.release(lease, options);
          if (isCancelled) released.add(lease.id);
        },
      };
    },
  },
];
