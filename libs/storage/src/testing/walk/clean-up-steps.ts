// The steps of a walk that adds clean-ups to everything that a walk with holds does.
import { CLEAN_UP_VALUE } from '../../shared-rules/saved-values.js';
import { HELD_STEPS, HELD_WEIGHTS } from './held-steps.js';
import { anyJob, cancelJob } from './steps.js';
import type { Step } from './walk.js';

const arm: Step = async (walk) => {
  const lease = walk.anyLease();
  if (lease === undefined) return 'no lease yet';
  const expected = walk.model.save(lease, CLEAN_UP_VALUE, '');
  await walk.same(walk.bench.adapter.save(lease, CLEAN_UP_VALUE, ''), expected);
  if ('value' in expected) walk.markDurable();
  return `${lease.id}@${lease.epoch}`;
};

const cancel: Step = (walk) => {
  const { random, model } = walk;
  const dead = walk.bench.capabilities.cancelsDead ? model.jobs.filter(({ state }) => state === 'dead') : [];
  if (dead.length > 0 && random.chance(0.3)) return cancelJob(walk, random.pick(dead).id, random.chance(0.15), true);
  const armed = model.jobs.filter(({ steps, finished }) => steps.has(CLEAN_UP_VALUE) && finished === null);
  return cancelJob(walk, armed.length > 0 && random.chance(0.8) ? random.pick(armed).id : anyJob(walk), random.chance(0.15));
};

export const CLEAN_UP_STEPS = { ...HELD_STEPS, arm, cancel };

export const CLEAN_UP_WEIGHTS: Readonly<Record<keyof typeof CLEAN_UP_STEPS, number>> = {
  ...HELD_WEIGHTS,
  ...{ arm: 25, cancel: 15, settle: 45, redrive: 6 },
};
