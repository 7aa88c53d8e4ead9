import { combinedWaits } from '../chapters/combined-waits.js';
import { groupHolds } from '../chapters/group-holds.js';
import { refund } from '../chapters/refund.js';
import { signals, signalWaits } from '../chapters/signals.js';
import { steps } from '../chapters/steps.js';
import { keeps, type Mutation } from './fault.fixture.js';

export const heldMutations: readonly Mutation[] = [
  {
    name: 'a rate allows one job too many',
    noticedBy: groupHolds,
    rule: 'admits exactly `jobs` jobs at once',
    fault: keeps(({ group }) => (group?.rate ? { group: { ...group, rate: { ...group.rate, jobs: group.rate.jobs + 1 } } } : {})),
  },
  {
    name: 'holdGroup only delays the job',
    noticedBy: groupHolds,
    rule: 'holds the group of a job that is released with holdGroup',
    fault: (sound) => ({ release: (lease, options) => sound.release(lease, { ...options, holdGroup: false }) }),
  },
  {
    name: 'a pause of a group shortens a longer hold',
    noticedBy: groupHolds,
    rule: 'moves the time and its reason forward',
    fault: (sound) => ({
      pauseGroup: (queue, key, options) => sound.resumeGroup(queue, key).then(() => sound.pauseGroup(queue, key, options)),
    }),
  },
  {
    name: 'a refund resumes the group',
    noticedBy: refund,
    rule: 'does not shorten a pause that expires before',
    fault: (sound) => ({ refund: () => sound.resumeGroup('default', 'acme') }),
  },
  {
    name: 'a signal ignores its key',
    noticedBy: signals,
    rule: 'are stored once per name and key',
    fault: (sound) => ({ signal: (id, name, text) => sound.signal(id, name, text) }),
  },
  {
    name: 'a wait misses a signal that arrived before the release',
    noticedBy: signalWaits,
    rule: 'does not start if the job has more signals',
    fault: (sound) => ({
      async release(lease, options = {}) {
        if (options.forSignal === undefined) return sound.release(lease, options);
        const { name } = options.forSignal;
        return sound.release(lease, { ...options, forSignal: { name, seen: (await sound.signals(lease.id, { name })).length } });
      },
    }),
  },
  {
    name: 'a signal wakes any delayed job',
    noticedBy: signalWaits,
    rule: 'times out, and a late signal does not cut the next backoff short',
    fault: (sound) => ({
      async signal(id, ...rest) {
        const isNew = await sound.signal(id, ...rest);
        if ((await sound.get(id))?.state === 'delayed') await sound.promote(id);
        return isNew;
      },
    }),
  },
  {
    name: 'an adapter declares combinedWaits, but waits only for the first signal',
    noticedBy: combinedWaits,
    rule: 'for several signals does not start if one of its signals has already arrived',
    fault: (sound) => ({
      release: (lease, options) =>
        sound.release(lease, { ...options, forSignal: options?.forSignal && { ...options.forSignal, others: [] } }),
    }),
  },
  {
    name: 'a wait for a signal and children ignores the children',
    noticedBy: combinedWaits,
    rule: 'stops with the last child',
    fault: (sound) => ({
      release: (lease, options) => sound.release(lease, options?.forSignal ? { ...options, forChildren: false } : options),
    }),
  },
  {
    name: 'a step loses its note',
    noticedBy: steps,
    rule: 'keep their notes',
    fault: (sound) => ({ save: (lease, name, text) => sound.save(lease, name, text) }),
  },
];
