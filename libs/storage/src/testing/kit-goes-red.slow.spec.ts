import { jest } from '@jest/globals';
import { OrchdError, type StorageAdapter } from '../contract/index.js';
import { MemoryStorageAdapter } from '../adapters/memory/index.js';
import { WalFixture } from '../adapters/wal/wal.fixture.js';
import assert from './assert.js';
import { badArguments } from './chapters/arguments.js';
import { chapters } from './chapters/index.js';
import { limits } from './chapters/limits.js';
import { cleanUpWalk, composedWalk, heldWalk, managedWalk, walk, WALKS } from './chapters/walk.js';
import { turns } from './expectations.js';
import { runCase, type KitCase, type KitChapter } from './kit-case.js';
import { ManualClock } from './manual-clock.js';
import { cleanUpMutations } from './mutations/clean-up-mutations.fixture.js';
import { compositionMutations } from './mutations/composition-mutations.fixture.js';
import { enqueueMutations } from './mutations/enqueue-mutations.fixture.js';
import { flowMutations } from './mutations/flow-mutations.fixture.js';
import { heldMutations } from './mutations/held-mutations.fixture.js';
import { leaseMutations } from './mutations/lease-mutations.fixture.js';
import { managementMutations } from './mutations/management-mutations.fixture.js';
import { operatorMutations, readingMutations } from './mutations/operator-mutations.fixture.js';
import { movingMutations } from './mutations/moving-mutations.fixture.js';
import { orderMutations, typesMutations } from './mutations/order-mutations.fixture.js';
import { restartMutations } from './mutations/restart-mutations.fixture.js';
import { broken, countsEpochs, keeps, settles, shows, type Fault, type Mutation } from './mutations/fault.fixture.js';
import { settleMutations } from './mutations/settle-mutations.fixture.js';
import { sqlMutations } from './mutations/sql-mutations.fixture.js';
import { waitingMutations } from './mutations/waiting-mutations.fixture.js';
import type { StorageFixture } from './storage-fixture.js';

const MUTATIONS: readonly Mutation[] = [
  ...enqueueMutations,
  ...orderMutations,
  ...typesMutations,
  ...waitingMutations,
  ...leaseMutations,
  ...settleMutations,
  ...operatorMutations,
  ...readingMutations,
  ...movingMutations,
  ...sqlMutations,
];
const seenByWalk = (mutations: readonly Mutation[]) => mutations.filter((mutation) => mutation.walk !== false);

/** Uses every fault helper without changing any behavior. */
const HARMLESS = [shows(() => ({})), keeps(() => ({})), countsEpochs(({ epoch }) => epoch), settles(({ call }) => call())];

/** Creates a memory storage that is wrapped in the given faults. */
function inMemory(faults: readonly Fault[], random = Math.random): StorageFixture {
  const clock = new ManualClock();
  const sound: StorageAdapter = new MemoryStorageAdapter({ clock, random });
  const adapter = faults.reduce((inner, fault) => broken(inner, fault, clock), sound);
  return {
    adapter,
    advance: async (ms) => clock.advance(ms),
    jumpWall: async (ms) => clock.jumpWall(ms),
    dispose: () => adapter.close(),
  };
}

/** Creates a WAL storage that is wrapped in the fault again after each restart. */
function inLog(fault: Fault): StorageFixture {
  const log = new WalFixture();
  let boot = 0;
  const next = (adapter: StorageAdapter) => broken(adapter, fault, log.clock, boot++);
  return {
    adapter: next(log.adapter),
    advance: (ms) => log.advance(ms),
    jumpWall: (ms) => log.jumpWall(ms),
    reopen: async () => next(await log.reopen()),
    crash: async () => next(await log.crash()),
    dispose: () => log.dispose(),
  };
}

/** A storage in memory has settled every call that it will ever settle after this many turns of the event loop. */
const QUIET_TURNS = 1000;

/** Runs a case, and returns `pass`, `assertion`, `hang` or the code of the storage's error. Any other error is thrown. */
async function outcomeOf(kitCase: KitCase, create: () => StorageFixture): Promise<string> {
  try {
    await runCase(kitCase, { create });
    return 'pass';
  } catch (thrown) {
    // A walk wraps the error, to add its seed and its steps.
    const { message, cause } = thrown as Error;
    const error = message.startsWith('The storage and the model diverge') ? cause : thrown;
    if (error instanceof OrchdError) return error.code;
    if (error instanceof assert.AssertionError) return error.message.includes('no result within') ? 'hang' : 'assertion';
    throw thrown;
  }
}

/** Fires the kit's deadlines once the storage has nothing left to do, so that real time plays no part in detecting a hang. */
async function withEarlyDeadlines(run: () => Promise<string>): Promise<string> {
  jest.useFakeTimers({ doNotFake: ['setImmediate', 'nextTick', 'queueMicrotask'] });
  try {
    const outcome = run();
    await turns(QUIET_TURNS);
    jest.runOnlyPendingTimers();
    return await outcome;
  } finally {
    jest.useRealTimers();
  }
}

async function expectRuleFails(
  { noticedBy, rule, failsWith }: Omit<Mutation, 'name' | 'fault'>,
  create: () => StorageFixture,
): Promise<void> {
  const cases = noticedBy.cases.filter(({ title }) => title.startsWith(rule));
  expect(cases.map(({ title }) => title)).toHaveLength(1);
  const run = (): Promise<string> => outcomeOf(cases[0]!, create);
  expect(await (failsWith === 'hang' ? withEarlyDeadlines(run) : run())).toBe(failsWith ?? 'assertion');
}

/** The last seed of a walk changes with each commit, so one of the others must find the fault. */
async function expectWalkFails({ cases }: KitChapter, { fault, failsWith }: Mutation): Promise<void> {
  let outcome = 'pass';
  for (const kitCase of cases.slice(0, -1)) if (outcome === 'pass') outcome = await outcomeOf(kitCase, () => inMemory([fault]));
  expect(['assertion', failsWith]).toContain(outcome);
}

const named = (mutations: readonly Mutation[]) => mutations.map((mutation) => [mutation.name, mutation] as const);

/** Keeps only the first random walk of each chapter. The spec of the memory adapter runs them all. */
const SHORT = chapters.map((chapter) => (WALKS.includes(chapter) ? { ...chapter, cases: chapter.cases.slice(0, 1) } : chapter));

describe('The conformance kit', () => {
  it.each(SHORT.map((chapter) => [chapter.title, chapter] as const))('passes with faults that change nothing: %s', async (_, chapter) => {
    for (const kitCase of chapter.cases) await runCase(kitCase, { create: () => inMemory(chapter === badArguments ? [] : HARMLESS) });
  });

  it.each(named([...MUTATIONS, ...compositionMutations, ...managementMutations, ...heldMutations, ...flowMutations, ...cleanUpMutations]))(
    'fails when %s',
    async (_, mutation) => {
      await expectRuleFails(mutation, () => inMemory([mutation.fault]));
    },
  );

  it('fails when a backoff has no jitter', async () => {
    await expectRuleFails({ noticedBy: limits, rule: 'adds jitter' }, () => inMemory([], () => 0));
  });

  it.each(named(restartMutations))('fails when %s', async (_, mutation) => {
    await expectRuleFails(mutation, () => inLog(mutation.fault));
  });

  it.each(named(seenByWalk(MUTATIONS)))('fails in a random walk when %s', async (_, mutation) => {
    await expectWalkFails(walk, mutation);
  });

  it.each(named(seenByWalk(compositionMutations)))('fails in a composed random walk when %s', async (_, mutation) => {
    await expectWalkFails(composedWalk, mutation);
  });

  it.each(named(seenByWalk(managementMutations)))('fails in a random walk with edits when %s', async (_, mutation) => {
    await expectWalkFails(managedWalk, mutation);
  });

  it.each(named([...heldMutations, ...seenByWalk(flowMutations)]))('fails in a random walk with holds when %s', async (_, mutation) => {
    await expectWalkFails(heldWalk, mutation);
  });

  it.each(named(seenByWalk(cleanUpMutations)))('fails in a random walk with clean-ups when %s', async (_, mutation) => {
    await expectWalkFails(cleanUpWalk, mutation);
  });
});
