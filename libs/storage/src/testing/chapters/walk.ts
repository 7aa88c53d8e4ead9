import type { KitCase, KitChapter } from '../kit-case.js';
import { CLEAN_UP_STEPS, CLEAN_UP_WEIGHTS } from '../walk/clean-up-steps.js';
import { COMPOSED_STEPS, COMPOSED_WEIGHTS } from '../walk/composed-steps.js';
import { HELD_STEPS, HELD_WEIGHTS } from '../walk/held-steps.js';
import { MANAGED_STEPS, MANAGED_WEIGHTS } from '../walk/managed-steps.js';
import { STEPS, WEIGHTS } from '../walk/steps.js';
import { Walk } from '../walk/walk.js';
import type { Workbench } from '../workbench.js';

/** ORCHD_KIT_SEED replaces the default seeds with a number, or with several numbers separated by commas. */
const REQUESTED_SEEDS = process.env.ORCHD_KIT_SEED?.split(',').map(Number);
/** ORCHD_TEST_SEED adds to the default seeds, so that a test run can try a new one each time. */
const ADDED_SEEDS = process.env.ORCHD_TEST_SEED?.split(',').map(Number) ?? [];

export function seeds(...defaults: number[]): number[] {
  return REQUESTED_SEEDS ?? [...defaults, ...ADDED_SEEDS];
}

/** A walk on a shared storage is shorter, because its steps wait for a server. */
function stepCount({ capabilities }: Workbench, onSharedStorage: number): number {
  return capabilities.shared ? onSharedStorage : 2000;
}

export const walk: KitChapter = {
  title: 'a random walk',
  cases: seeds(1, 2, 3, 4).map((seed): KitCase => ({
    title: `matches the reference model (seed ${seed})`,
    run: (bench) => new Walk(bench, seed).run(stepCount(bench, 200), STEPS, WEIGHTS),
  })),
};

export const composedWalk: KitChapter = {
  title: 'a random walk with composed jobs',
  cases: seeds(1, 2, 3, 4).map((seed): KitCase => ({
    title: `matches the reference model (seed ${seed})`,
    only: ['steps', 'groups', 'unique', 'children', 'promotes'],
    run: (bench) => new Walk(bench, seed, true).run(stepCount(bench, 500), COMPOSED_STEPS, COMPOSED_WEIGHTS),
  })),
};

export const managedWalk: KitChapter = {
  title: 'a random walk with edited and removed jobs',
  cases: seeds(3, 4).map((seed): KitCase => ({
    title: `matches the reference model (seed ${seed})`,
    only: ['steps', 'groups', 'unique', 'children', 'promotes', 'retention', 'edits'],
    run: (bench) => new Walk(bench, seed, true, true).run(stepCount(bench, 500), MANAGED_STEPS, MANAGED_WEIGHTS),
  })),
};

export const heldWalk: KitChapter = {
  title: 'a random walk with held groups and signals',
  cases: seeds(1, 2).map((seed): KitCase => ({
    title: `matches the reference model (seed ${seed})`,
    only: ['steps', 'groups', 'unique', 'children', 'promotes', 'retention', 'edits', 'savedNotes', 'groupHolds', 'signals'],
    run: (bench) => new Walk(bench, seed, true, true, true).run(stepCount(bench, 500), HELD_STEPS, HELD_WEIGHTS),
  })),
};

export const cleanUpWalk: KitChapter = {
  title: 'a random walk with clean-ups',
  cases: seeds(1, 2).map((seed): KitCase => ({
    title: `matches the reference model (seed ${seed})`,
    only: [...heldWalk.cases[0]!.only!, 'cleanUps'],
    run: (bench) => new Walk(bench, seed, true, true, true).run(stepCount(bench, 500), CLEAN_UP_STEPS, CLEAN_UP_WEIGHTS),
  })),
};

export const WALKS: readonly KitChapter[] = [walk, composedWalk, managedWalk, heldWalk, cleanUpWalk];
