import type { AssertionError } from 'node:assert';
import { inspect } from 'node:util';
import type { StorageAdapter } from '../contract/index.js';
import { chapters } from '../testing/chapters/index.js';
import { describeChapters } from '../testing/describe-storage-adapter.js';
import type { StorageFixture, StorageFixtureFactory } from '../testing/index.js';
import type { KitCase } from '../testing/kit-case.js';
import { encryptedStorage } from './encrypted-storage.js';
import { KEY_A, KEY_B } from './keys.fixture.js';

/** Maps the title of a case that fails by design to a check of its failed assertion. */
type KitExceptions = Readonly<Record<string, (failure: AssertionError) => void>>;

const isCiphertext = ({ actual }: AssertionError): void => expect(inspect(actual, { depth: null })).toMatch(/'enc1z?:/);

const EXCEPTIONS: KitExceptions = {
  // An export stays encrypted, so that a migration needs no keys.
  'has every job once with all its fields, and requeues the active ones': isCiphertext,
  'has the durable records, with the time that they have left': isCiphertext,
  'has whole steps with their notes, and signals with their generated keys': isCiphertext,
  'has the fingerprints, and a floor above the epochs of deleted jobs (R3, R11)': ({ actual }) => expect(actual).toEqual([false, false]),
  // Encrypted messages have less room.
  'truncates and repairs an error message instead of rejecting it': ({ actual }) => expect(actual).toBe(1360),
  'keeps the last lines of the log, and truncates long lines': ({ actual }) =>
    expect(actual).toEqual(Array.from({ length: 20 }, (_, i) => `${20 + i} `.padEnd(332, 'x'))),
};

/** Runs the conformance kit on a storage that is wrapped as it is with `encryptionKeys`. */
export function describeEncrypted(kit: StorageFixtureFactory, ownExceptions: KitExceptions = {}): void {
  const exceptions = { ...EXCEPTIONS, ...ownExceptions };

  function adapt(kitCase: KitCase): KitCase {
    const check = exceptions[kitCase.title];
    if (check === undefined) return kitCase;
    return {
      ...kitCase,
      title: `differs by design: ${kitCase.title}`,
      async run(bench) {
        const failure: unknown = await kitCase.run(bench).catch((error: unknown) => error);
        expect(failure).toMatchObject({ code: 'ERR_ASSERTION' });
        check(failure as AssertionError);
      },
    };
  }

  const adapted = chapters.map((chapter) =>
    chapter.cases.some(({ title }) => title in exceptions) ? { ...chapter, cases: chapter.cases.map(adapt) } : chapter,
  );
  describeChapters(adapted, { ...kit, create: async () => wrapFixture(await kit.create()) });
}

function wrapFixture(fixture: StorageFixture): StorageFixture {
  const wrap = (adapter: StorageAdapter): StorageAdapter => encryptedStorage(adapter, [KEY_A, KEY_B], {});
  const wrapResult = (start?: () => Promise<StorageAdapter>): StorageFixture['reopen'] =>
    start &&
    (async () => {
      const storage = wrap(await start());
      await storage.open();
      return storage;
    });
  return {
    adapter: wrap(fixture.adapter),
    timeScale: fixture.timeScale,
    advance: (ms) => fixture.advance(ms),
    jumpWall: fixture.jumpWall?.bind(fixture),
    reopen: wrapResult(fixture.reopen?.bind(fixture)),
    crash: wrapResult(fixture.crash?.bind(fixture)),
    second: wrapResult(fixture.second?.bind(fixture)),
    dispose: () => fixture.dispose(),
  };
}
