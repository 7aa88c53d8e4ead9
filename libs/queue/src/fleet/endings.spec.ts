import { ManualClock } from '@orchd/storage/testing';
import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { createQueue, DiscardJob, type WorkflowContext } from '../standalone/index.js';
import { MINUTE_MS } from './figure-recorder.js';

const log = { debug: () => undefined, warn: () => undefined, error: () => undefined };
const ORDER = { queue: 'default', type: 'order' };
const NONE = { done: 0, died: 0, discarded: 0, undone: 0, expired: 0 };

const succeed = (): string => 'ok';
function discard(): never {
  throw new DiscardJob('declined');
}
function crash(): never {
  throw new Error('a bug\nwith details');
}
const inStep = (run: () => unknown) => (_: unknown, ctx: WorkflowContext) => ctx.step('charge', run, { maxAttempts: 1 });
const undoing = { cancelOnFailure: true, onCancel: succeed };
const batch = { size: 2, waitMs: 0 };

it.each<[string, object, Partial<typeof NONE>, string?]>([
  ['a discard', { handle: discard }, { died: 1, discarded: 1 }],
  ['a discard in a step', { handle: inStep(discard) }, { died: 1, discarded: 1 }],
  ['a discard in a batch', { batch, handleBatch: () => [new DiscardJob('declined')] }, { died: 1, discarded: 1 }],
  ['a failed step', { handle: inStep(crash) }, { died: 1 }],
  ['a batch with too few results', { batch, handleBatch: () => [] }, { died: 1 }],
  ['a clean-up that discards', { ...undoing, handle: inStep(discard), onCancel: discard }, { died: 1 }],
  ['an undone discard', { ...undoing, handle: inStep(discard) }, { undone: 1 }],
  ['an undone fault', { ...undoing, handle: inStep(crash) }, { undone: 1 }, "step 'charge' failed after 1 attempt: a bug"],
])('counts %s', async (_, handler, counts, error = '') => {
  const queue = await createQueue({ storage: 'memory', log, handlers: { order: handler as { handle: () => void } } });
  try {
    await queue.enqueue({ type: 'order', payload: undefined });
    await queue.untilEmpty();
    await new Promise(setImmediate);
    expect(await queue.fleet.endings()).toEqual({ ...NONE, ...counts });
    expect(await queue.fleet.recentEndings()).toMatchObject(counts.died ? [counts] : error ? [{ undone: 1, undoneError: error }] : []);
  } finally {
    await queue.close();
  }
});

it('does not count the death of an interrupted atMostOnce job as deliberate', async () => {
  const queue = await createQueue({ storage: 'memory', log, handlers: { other: succeed }, remoteHandlers: [{ type: 'order' }] });
  try {
    const { storage } = queue.internals;
    const dead = new Promise((resolve) => queue.on('dead', resolve));
    await queue.enqueue({ type: 'order' });
    const [job] = await storage.claim({ queue: 'default', limit: 1, owner: 'lost', leaseMs: 60_000, waitMs: 0 });
    await storage.requeue(job!, 'hung');
    queue.registry.register('order', succeed, { atMostOnce: true });
    expect(await dead).toMatchObject({ error: { code: 'discarded' } });
    expect(await queue.fleet.endings()).toEqual({ ...NONE, died: 1 });
  } finally {
    await queue.close();
  }
});

it('keeps the hour across clean restarts of the WAL, and counts nothing twice', async () => {
  const dataDir = await mkdtemp(join(tmpdir(), 'orchd-endings-'));
  const clock = new ManualClock(Date.now());
  const seen = [];
  for (const minutes of [10, 10, 45, 0]) {
    const queue = await createQueue({ storage: 'wal', dataDir, clock, log, handlers: { order: succeed } });
    queue.fleet.figures.died(ORDER, true);
    seen.push({ hour: (await queue.fleet.recentEndings())[0]!.discarded, day: (await queue.fleet.endings()).discarded });
    await queue.close();
    clock.advance(minutes * MINUTE_MS);
  }
  await rm(dataDir, { recursive: true });
  expect(seen.map(({ hour }) => hour)).toEqual([1, 2, 3, 3]);
  expect(seen.map(({ day }) => day)).toEqual([1, 2, 3, 4]);
}, 60_000);
