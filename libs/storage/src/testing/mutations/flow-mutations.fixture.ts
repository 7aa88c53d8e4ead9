import { groupOverrides } from '../chapters/group-overrides.js';
import { keptSlots } from '../chapters/kept-slots.js';
import { ranks } from '../chapters/ranks.js';
import { keeps, shows, type Mutation } from './fault.fixture.js';

export const flowMutations: readonly Mutation[] = [
  {
    name: 'a job loses its rank after a signal',
    noticedBy: ranks,
    rule: 'lets a job pass the others in a queue after a signal',
    fault: (sound) => ({
      async signal(id, ...rest) {
        const before = await sound.get(id);
        const isNew = await sound.signal(id, ...rest);
        if (before?.awaitedSignal === undefined || (await sound.get(id))!.state !== 'ready') return isNew;
        for (const priority of [(before.priority + 1) % 10, before.priority]) await sound.updateJob(id, { priority });
        return isNew;
      },
    }),
  },
  {
    name: 'a child gets no rank',
    noticedBy: ranks,
    rule: 'orders a wait queue by rank',
    fault: (sound) => ({
      async enqueue(jobs, options) {
        const outcomes = await sound.enqueue(jobs, options);
        for (const { id, created } of options?.lease ? outcomes : []) {
          const { priority } = (await sound.get(id))!;
          if (created) for (const next of [(priority + 1) % 10, priority]) await sound.updateJob(id, { priority: next });
        }
        return outcomes;
      },
    }),
  },
  {
    name: 'keepSlot is stored, but ignored',
    noticedBy: keptSlots,
    rule: 'keeps the slot through a sleep',
    fault: keeps(({ group }) => (group?.keepSlot ? { group: { ...group, keepSlot: false } } : {})),
  },
  {
    name: 'a record does not show that its job lends its slot',
    noticedBy: keptSlots,
    rule: 'lends the slot to its children',
    fault: shows(({ lendsSlot }) => (lendsSlot ? { lendsSlot: undefined } : {})),
  },
  {
    name: 'an override resumes a paused group',
    noticedBy: groupOverrides,
    rule: 'clears neither a pause',
    fault: (sound) => ({
      overrideGroup: (queue, key, override) => sound.overrideGroup(queue, key, override).then(() => sound.resumeGroup(queue, key)),
    }),
  },
  {
    name: 'an override is merged into the earlier one',
    noticedBy: groupOverrides,
    rule: 'is listed and kept without any jobs',
    fault: (sound) => ({
      async overrideGroup(queue, key, override) {
        const earlier = (await sound.groups(queue, { key })).groups[0]?.override;
        return sound.overrideGroup(queue, key, override && { ...earlier, ...override });
      },
    }),
  },
];
