import { once } from 'node:events';
import { setImmediate as nextTurn } from 'node:timers/promises';
import { getHeapSpaceStatistics, setFlagsFromString } from 'node:v8';
import { runInNewContext } from 'node:vm';
import { createQueue } from './standalone/index.js';
import { outcomeOf, withResult } from './results/outcomes.js';
import { RecentOutcomes } from './results/recent-outcomes.js';
import { PoolFixture } from './worker-pool/pool.fixture.js';

const log = { debug: () => undefined, warn: () => undefined, error: () => undefined };
const PAGE_BYTES = 4_000_000;

async function collectGarbage(): Promise<void> {
  // A `WeakRef` keeps its target until the current turn finishes.
  await nextTurn();
  // V8 keeps the subject of the last match.
  /./.exec('a');
  setFlagsFromString('--expose-gc');
  (runInNewContext('gc') as () => void)();
}

async function largeObjectBytes(): Promise<number> {
  await collectGarbage();
  return getHeapSpaceStatistics().reduce((sum, space) => sum + (space.space_name.includes('large') ? space.space_used_size : 0), 0);
}

async function heapBytes(): Promise<number> {
  await collectGarbage();
  return process.memoryUsage().heapUsed;
}

const page = (start: string): string => start.padEnd(PAGE_BYTES, '. ');
/** Returns an equal string that is part of a large one. V8 shares memory only from 13 characters on. */
const cut = (text: string): string => page(text).slice(0, text.length);

it('does not keep the large strings from which names, keys and messages were cut', async () => {
  const queue = await createQueue({
    storage: 'memory',
    log,
    remoteHandlers: [{ type: 'the-name-of-a-type' }],
    handlers: {
      async report(_, ctx) {
        await ctx.step(cut('the-name-of-a-step'), () => cut('the-value-of-a-step'));
        ctx.progress(50, cut('a note on the progress'));
        ctx.log(page('a long line'));
        return cut('the-result-of-a-job');
      },
      fail({ payload }) {
        throw new Error(payload === 'long' ? page('a long message') : cut('a short message'));
      },
      wait: (_, ctx) => ctx.waitForSignal(cut('an-awaited-signal')),
    },
  });
  async function use(): Promise<void> {
    const later = { type: cut('the-name-of-a-type'), queue: cut('the-name-of-a-queue'), delayMs: 86_400_000 };
    await queue.enqueue({ ...later, id: cut('the-id-of-a-job'), meta: { link: cut('a-value-of-metadata') } });
    await queue.enqueue({ ...later, dedupeKey: cut('a-key-of-a-request'), group: { key: cut('the-key-of-a-group'), limit: 1 } });
    await queue.enqueue({ ...later, unique: { key: cut('the-key-of-a-unique-job') } });
    await queue.signal(cut('the-id-of-a-job'), cut('the-name-of-a-signal'), 1, { key: cut('the-key-of-a-signal') });
    await queue.cancel(cut((await queue.enqueue(later)).id));
    await queue.pause(cut('a-queue-that-is-paused'));
    await queue.schedules.put(cut('the-name-of-a-schedule'), { type: later.type, everyMs: 86_400_000 });
    for (const type of ['report', 'wait']) await queue.enqueue({ type });
    for (const payload of ['long', 'short']) {
      for (const removeOnDead of [false, true])
        await queue.enqueue({ type: 'fail', payload, maxAttempts: 2, backoff: { baseMs: 0 }, removeOnDead });
    }
    await queue.untilEmpty();
  }
  try {
    const before = await largeObjectBytes();
    await use();
    expect((await queue.stats()).counts).toMatchObject({ done: 1, dead: 2 });
    expect((await largeObjectBytes()) - before).toBeLessThan(PAGE_BYTES / 2);
  } finally {
    await queue.close();
  }
});

it('keeps a burst of results of removed jobs, and most of it outside the heap', async () => {
  const f = await PoolFixture.create();
  const record = await f.record(await f.enqueueRaw({}));
  await f.close();
  const removed = new RecentOutcomes(f.clock);
  const ids = Array.from({ length: 30 }, (_, i) => `€ ${i}`);
  const before = await heapBytes();
  for (const id of ids) removed.add(outcomeOf({ ...record, id }, { state: 'done', result: JSON.stringify(page(id)) }, f.clock));
  expect((await heapBytes()) - before).toBeLessThan(10 * PAGE_BYTES);
  expect(ids.filter((id) => withResult(removed.get(id)!).result !== page(id))).toEqual([]);
});

it('fires the signal of a finished step with a timeout if the job is cancelled, and frees it with the job', async () => {
  const signals: WeakRef<AbortSignal>[] = [];
  const reasons: unknown[] = [];
  function listen({ signal }: { signal: AbortSignal }): void {
    signal.addEventListener('abort', () => reasons.push(signal.reason));
    signals.push(new WeakRef(signal));
  }
  const queue = await createQueue({
    storage: 'memory',
    log,
    workers: 1,
    handlers: {
      async call({ id, payload }, ctx): Promise<void> {
        for (const name of ['first', 'second']) await ctx.step(name, listen, { timeoutMs: 600_000 });
        if (payload === 'cancel') await Promise.all([once(ctx.signal, 'abort'), queue.cancel(id)]);
      },
    },
  });
  try {
    for (const payload of ['finish', 'cancel']) await queue.enqueue({ type: 'call', payload });
    await queue.untilEmpty();
    await collectGarbage();
    expect(reasons).toMatchObject([{ reason: 'cancelled' }, { reason: 'cancelled' }]);
    expect(signals.slice(0, 2).map((signal) => signal.deref())).toEqual([undefined, undefined]);
  } finally {
    await queue.close();
  }
});
