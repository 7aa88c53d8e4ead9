import { runInNewContext } from 'node:vm';
import { MemoryStorageAdapter } from '../adapters/memory/index.js';
import { OrchdError, type StorageAdapter, type StorageCapabilities } from '../contract/index.js';
import { chapters } from './chapters/index.js';
import { delayed } from './chapters/delayed.js';
import { limits } from './chapters/limits.js';
import { longPoll } from './chapters/long-poll.js';
import { prune } from './chapters/prune.js';
import { restart } from './chapters/restart.js';
import { settle } from './chapters/settle.js';
import { METHOD_CALLS } from './chapters/method-calls.js';
import { WALKS } from './chapters/walk.js';
import { turns } from './expectations.js';
import { runCase, type KitChapter } from './kit-case.js';
import { ManualClock } from './manual-clock.js';
import { broken, type Fault } from './mutations/fault.fixture.js';
import { SeededRandom } from './seeded-random.js';
import type { StorageFixture } from './storage-fixture.js';

/** Passes the result of every call through the given function. */
function answers(through: (answer: Promise<unknown>) => Promise<unknown>): Fault {
  return (sound) => {
    const calls = sound as unknown as Record<string, (...args: unknown[]) => Promise<unknown>>;
    return Object.fromEntries(Object.keys(METHOD_CALLS).map((verb) => [verb, (...args: unknown[]) => through(calls[verb]!(...args))]));
  };
}

const parseElsewhere = runInNewContext('(text) => JSON.parse(text)') as (text: string) => unknown;
const ofAnotherRealm = answers(async (answer) => {
  const value = await answer;
  return typeof value === 'object' && value !== null ? parseElsewhere(JSON.stringify(value)) : value;
});

/** Delays results as a network does, so that one may overtake another and a claim may be the last to learn that it was served. */
function late(random: SeededRandom): Fault {
  return answers(async (answer) => {
    await answer.catch(() => undefined);
    await turns(random.between(0, 8));
    return answer;
  });
}

function inMemory(
  fault: (clock: ManualClock) => Fault,
  rest: Partial<StorageFixture> = {},
  capabilities: Partial<StorageCapabilities> = {},
): StorageFixture {
  const clock = new ManualClock();
  const sound = new MemoryStorageAdapter({ clock });
  Object.defineProperty(sound, 'capabilities', { value: { ...sound.capabilities, ...capabilities } });
  return {
    adapter: broken(sound, fault(clock), clock),
    advance: async (ms) => clock.advance(ms),
    jumpWall: async (ms) => clock.jumpWall(ms),
    dispose: () => sound.close(),
    ...rest,
  };
}

async function run(chapter: KitChapter, create: () => StorageFixture): Promise<void> {
  const { cases } = chapter;
  for (const kitCase of WALKS.includes(chapter) ? cases.slice(0, 1) : cases) await runCase(kitCase, { create });
}

const named = (all: readonly KitChapter[]) => all.map((chapter) => [chapter.title, chapter] as const);

describe('The conformance kit passes for a correct storage', () => {
  it.each(named(chapters))('whose results are objects from another realm: %s', async (_, chapter) => {
    await run(chapter, () => inMemory(() => ofAnotherRealm));
  });

  it('whose results arrive late and out of order', async () => {
    for (let seed = 1; seed <= 20; seed++) await run(longPoll, () => inMemory(() => late(new SeededRandom(seed))));
  });

  it.each(named([delayed, settle, longPoll, limits, prune]))(
    'that uses a real clock and is slow, as declared by `timeScale`: %s',
    async (_, chapter) => {
      const slow = (clock: ManualClock): Fault =>
        answers((answer) => {
          clock.advance(210);
          return answer;
        });
      await run(chapter, () => inMemory(slow, { timeScale: 70 }, { shared: true }));
    },
  );

  it('that responds in the same turn, so that a crash never interrupts a pending call', async () => {
    const underLoad = restart.cases.find(({ title }) => title.includes('crashes under load'))!;
    const clock = new ManualClock();
    const sound = new MemoryStorageAdapter({ clock });
    /** The storage survives every crash. Only the clients of a dead boot stop getting results. */
    const boot = (): { adapter: StorageAdapter; die: () => void } => {
      let isDead = false;
      const adapter = broken(
        sound,
        answers(async (answer) => {
          const value = await answer;
          if (isDead) throw new OrchdError('not_open', 'it is dead');
          return value;
        }),
        clock,
      );
      return {
        adapter,
        die: () => {
          isDead = true;
        },
      };
    };
    let now = boot();
    const crash = async () => {
      now.die();
      return (now = boot()).adapter;
    };
    Object.defineProperty(sound, 'capabilities', { value: { ...sound.capabilities, persistent: true } });
    const create = () => ({ adapter: now.adapter, advance: async () => undefined, crash, dispose: () => sound.close() });
    expect(await runCase(underLoad, { create })).toBe(true);
  });
});
