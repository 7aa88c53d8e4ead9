import type { ClaimRequest, JobProgress } from '../../contract/index.js';
import { events } from '../chapters/events.js';
import { extend } from '../chapters/extend.js';
import { longPoll } from '../chapters/long-poll.js';
import { rate } from '../chapters/rate.js';
import { shows, type Fault, type Mutation } from './fault.fixture.js';

/** Changes a claim request before the storage receives it. */
function claims(change: (request: ClaimRequest) => Partial<ClaimRequest>): Fault {
  return (sound) => ({ claim: (request) => sound.claim({ ...request, ...change(request) }) });
}

/** Faults in waiting claims, events and progress. A random walk never waits, so it cannot detect them. */
export const waitingMutations: readonly Mutation[] = [
  {
    name: 'a waiting claim is not woken',
    noticedBy: longPoll,
    rule: 'is woken by an enqueue',
    failsWith: 'hang',
    walk: false,
    fault: (sound) => ({
      async claim(request) {
        const jobs = await sound.claim({ ...request, waitMs: 0 });
        return jobs.length > 0 ? jobs : sound.claim({ ...request, queue: 'none' });
      },
    }),
  },
  {
    name: 'a waiting claim ignores its abort signal',
    noticedBy: longPoll,
    rule: 'returns no jobs immediately if it is aborted during or before the call',
    failsWith: 'hang',
    walk: false,
    fault: claims(() => ({ signal: undefined })),
  },
  {
    name: 'a claim waits only half of its waitMs',
    noticedBy: longPoll,
    rule: 'returns no jobs after waitMs, and not before',
    walk: false,
    fault: claims(({ waitMs = 0 }) => ({ waitMs: waitMs / 2 })),
  },
  {
    name: 'any event ends a waiting claim',
    noticedBy: longPoll,
    rule: 'is not woken by activity in another queue',
    walk: false,
    fault(sound) {
      const happened = new EventTarget();
      return {
        async enqueue(jobs) {
          const outcomes = await sound.enqueue(jobs);
          happened.dispatchEvent(new Event('enqueue'));
          return outcomes;
        },
        claim(request) {
          const end = new AbortController();
          happened.addEventListener('enqueue', () => end.abort(), { once: true });
          request.signal?.addEventListener('abort', () => end.abort(), { once: true });
          return sound.claim({ ...request, signal: end.signal });
        },
      };
    },
  },
  {
    name: 'a claim gets more jobs than its rate allows',
    noticedBy: rate,
    rule: 'delivers no more jobs than the rate allows',
    walk: false,
    fault: claims(() => ({ rate: undefined })),
  },
  {
    name: 'a requested cancellation is not reported',
    noticedBy: events,
    rule: 'notifies every subscriber of the lease whose job was cancelled',
    failsWith: 'hang',
    walk: false,
    fault: (sound) => ({
      subscribe: (listener) => sound.subscribe((event) => (event.type === 'cancel_requested' ? undefined : listener(event))),
    }),
  },
  {
    name: 'a delivery starts with the progress of the previous one',
    noticedBy: extend,
    rule: 'clears the progress but not the log for a new delivery',
    walk: false,
    fault(sound, clock, boot) {
      const last = new Map<string, JobProgress>();
      return shows(({ id, progress }) => {
        if (progress !== null) last.set(id, progress);
        return { progress: last.get(id) ?? null };
      })(sound, clock, boot);
    },
  },
  {
    name: 'the log of a job keeps only the lines of the last call',
    noticedBy: extend,
    rule: 'replaces the progress and appends to the log',
    walk: false,
    fault(sound, clock, boot) {
      const lines = new Map<string, number>();
      return {
        ...shows(({ id, log }) => ({ log: log.slice(-(lines.get(id) ?? Infinity)) }))(sound, clock, boot),
        extend(requests, leaseMs) {
          for (const { lease, log = [] } of requests) if (log.length > 0) lines.set(lease.id, log.length);
          return sound.extend(requests, leaseMs);
        },
      };
    },
  },
];
