import { chapters } from './chapters/index.js';
import { WALKS } from './chapters/walk.js';
import { appliesTo, caseTitle, runCase, type KitChapter } from './kit-case.js';
import type { StorageFixtureFactory } from './storage-fixture.js';

// These globals come from the test runner, so the kit works with Jest, Vitest, Mocha and node:test.
declare const describe: (title: string, body: () => void) => void;
declare const it: Register & { readonly skip: Register; readonly concurrent?: Register };

type Register = (title: string, body: (this: TestContext | undefined, ...args: (TestContext | undefined)[]) => Promise<void>) => void;

/** Mocha passes this as `this`, and Vitest and node:test pass it as the first argument. Jest has no such method. */
interface TestContext {
  skip?(): void;
}

/**
 * Registers the conformance kit, which verifies that an adapter follows the storage contract. Call it once, at the top level of a spec
 * file. Each case calls `create` to get its own empty storage. The adapter's `capabilities` determine which cases apply.
 */
export function describeStorageAdapter(name: string, factory: StorageFixtureFactory): void {
  describe(name, () => describeChapters(chapters, factory));
}

export function describeChapters(selected: readonly KitChapter[], factory: StorageFixtureFactory): void {
  // Seeds that were requested explicitly all run.
  const seeds = process.env.ORCHD_KIT_SEED === undefined ? factory.seeds : undefined;
  const test = (factory.concurrent ? it.concurrent : undefined) ?? it;
  for (const chapter of selected) {
    describe(chapter.title, () => {
      for (const kitCase of WALKS.includes(chapter) ? chapter.cases.slice(0, seeds) : chapter.cases) {
        const register = factory.sample && !appliesTo(kitCase.only, factory.sample) ? it.skip : test;
        // Jest and Mocha would treat a named parameter as a callback that the test has to call.
        register(caseTitle(kitCase), async function (...args) {
          if (!(await runCase(kitCase, factory))) (args[0] ?? this)?.skip?.();
        });
      }
    });
  }
}
