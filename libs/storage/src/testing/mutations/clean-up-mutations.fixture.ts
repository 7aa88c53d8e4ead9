import { RETRIED_VALUE } from '../../shared-rules/saved-values.js';
import { cleanUps } from '../chapters/clean-ups.js';
import { steps } from '../chapters/steps.js';
import type { Mutation } from './fault.fixture.js';

export const cleanUpMutations: readonly Mutation[] = [
  {
    name: 'a cancellation always skips the clean-up',
    noticedBy: cleanUps,
    rule: 'follows the running delivery',
    fault: (sound) => ({ cancel: (id) => sound.cancel(id, { force: true }) }),
  },
  {
    name: 'a cancellation ignores force',
    noticedBy: cleanUps,
    rule: 'is skipped with force',
    fault: (sound) => ({ cancel: (id) => sound.cancel(id) }),
  },
  {
    name: 'a repeated cancellation cuts a backoff of the clean-up short',
    noticedBy: cleanUps,
    rule: 'stops the wait of a job',
    fault: (sound) => ({
      cancel: (id, options) => sound.cancel(id, options).then((job) => (job.state === 'delayed' ? sound.promote(id) : job)),
    }),
  },
  {
    name: 'a cancelled handler can delay its clean-up',
    noticedBy: cleanUps,
    rule: 'is due at once',
    fault: (sound, clock) => ({
      async release(lease, options) {
        const isRequested = (await sound.get(lease.id))?.cleanUp === 'requested';
        await sound.release(lease, options);
        if (isRequested && options?.inMs) await sound.updateJob(lease.id, { runAt: clock.wallMs() + options.inMs });
      },
    }),
  },
  {
    name: 'a page of steps ignores maxBytes',
    noticedBy: steps,
    rule: 'are cut to their start',
    walk: false,
    fault: (sound) => ({ saved: (id, query) => sound.saved(id, { ...query, maxBytes: undefined }) }),
  },
  {
    name: 'a retry leaves no mark',
    noticedBy: steps,
    rule: 'record the epoch and the time of the latest retry',
    fault: (sound) => ({
      saved: (id, query) =>
        sound.saved(id, query).then((page) => ({ ...page, values: page.values.filter(({ name }) => name !== RETRIED_VALUE) })),
    }),
  },
];
