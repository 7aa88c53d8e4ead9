import { afterEach, beforeEach, expect, it } from '@jest/globals';
import { DiscardJob } from '../handler/thrown-outcomes.js';
import type { Job } from '../job/job.js';
import { PoolFixture, until } from '../worker-pool/pool.fixture.js';
import { outcomeOf } from './outcomes.js';
import { RecentOutcomes } from './recent-outcomes.js';
import { JobFailedError, ResultTimeoutError } from './results.js';

let f: PoolFixture;
beforeEach(async () => {
  f = await PoolFixture.create();
});
afterEach(() => f.close());

const gone = (id: string) => until(async () => (await f.storage.get(id)) === null, 'the job to be removed');

it("applies a handler's removeOnDone to a job without it, and gives the result to listeners and to earlier and later waits", async () => {
  f.handle('job', { removeOnDone: true });
  const events: Job[] = [];
  f.registry.events.on('done', (job) => events.push(job));
  const id = await f.enqueueRaw({ payload: '"secret"' });
  const early = f.queue.result(id);
  f.pool.start();
  (await f.entry(1)).resolve({ sent: 1 });
  expect(await early).toEqual({ sent: 1 });
  expect(await f.queue.get(id)).toBeNull();
  expect(await f.queue.waitFor(id)).toMatchObject({ state: 'done', payload: null, result: { sent: 1 } });
  await until(() => events.length > 0, 'the event');
  expect(events).toMatchObject([{ state: 'done', payload: 'secret', result: { sent: 1 } }]);
  expect(await f.record(await f.enqueue('job', { delayMs: 1000 }))).toMatchObject({ removeOnDone: true });
});

it('removes a job only with the attempt that makes it dead, and reports its error', async () => {
  f.handle('job', { removeOnDead: true });
  const id = await f.enqueueRaw({ maxAttempts: 2, backoff: { baseMs: 0, capMs: 0 } });
  f.pool.start();
  (await f.entry(1)).reject(new Error('first'));
  (await f.entry(2)).reject(new Error('second'));
  await gone(id);
  await expect(f.queue.result(id)).rejects.toMatchObject({ job: { state: 'dead', attempts: 2, error: { message: 'second' } } });
});

it('keeps an emptied record for a dedupe key, and reports a result that is no longer known as missing', async () => {
  f.handle('job');
  const id = await f.enqueue('job', { dedupeKey: 'once', payload: 1, removeOnDone: true });
  f.pool.start();
  (await f.entry(1)).resolve('sent');
  expect(await f.inState(id, 'done')).toMatchObject({ emptied: true, result: null });
  expect(await f.queue.result(id)).toBe('sent');
  f.pool.deliveryPublisher.outcomes.removed.forget(id);
  await expect(f.queue.result(id)).rejects.toMatchObject({ code: 'not_found' });
});

it('does not report an old outcome for a reused id', async () => {
  f.handle('job');
  await f.enqueue('job', { id: 'a', removeOnDone: true });
  f.pool.start();
  (await f.entry(1)).resolve('old');
  await gone('a');
  await f.enqueue('job', { id: 'a', delayMs: 1000 });
  await f.queue.purge({ type: 'job' });
  expect(await f.queue.waitFor('a')).toBeNull();
});

it('forgets outcomes after a minute, and beyond its limits of number and size', async () => {
  const record = await f.record(await f.enqueueRaw({}));
  const removed = new RecentOutcomes(f.clock);
  const remember = (id: string, result: string | null = null) => {
    removed.add(outcomeOf({ ...record, id }, { state: 'done', result }, f.clock));
    f.clock.advance(id.startsWith('n') ? 1 : 200);
  };
  const known = (...ids: string[]) => ids.map((id) => removed.get(id) !== undefined);
  for (let i = 0; i <= 20_000; i++) remember(`n${i}`);
  expect(known('n0', 'n10000', 'n20000')).toEqual([false, true, true]);
  for (let i = 0; i < 17; i++) remember(`s${i}`, `"${'x'.repeat(2 ** 20)}"`);
  expect(known('s0', 's16')).toEqual([false, true]);
  f.clock.advance(60_000);
  expect(known('s16')).toEqual([false]);
});

it('gives each wait its result even if a burst has displaced it from the recent outcomes', async () => {
  const result = 'x'.repeat(1000);
  f.registry.register('job', () => result, { removeOnDone: true });
  const ids = await Promise.all(Array.from({ length: 12 }, () => f.enqueue('job')));
  const waits = ids.map((id) => f.queue.result<string>(id).then((text) => text.length));
  f.pool.deliveryPublisher.outcomes.removed.add = () => undefined;
  f.pool.start();
  expect(await Promise.all(waits)).toEqual(ids.map(() => result.length));
});

it('rejects result() with the reason why there is no result', async () => {
  f.handle('job');
  const id = await f.enqueue('job');
  await expect(f.queue.result(id, { timeoutMs: 0 })).rejects.toBeInstanceOf(ResultTimeoutError);
  await expect(f.queue.result(id, { signal: AbortSignal.abort('left') })).rejects.toBe('left');
  await expect(f.queue.result(id, { type: 'other', timeoutMs: 0 })).rejects.toMatchObject({ field: 'type' });
  await expect(f.queue.result('missing')).rejects.toMatchObject({ code: 'not_found' });
  await f.queue.cancel(id);
  await expect(f.queue.result(id)).rejects.toMatchObject({ job: { state: 'cancelled' } });
  await f.queue.retry(id);
  f.pool.start();
  (await f.entry(1)).reject(new DiscardJob('no'));
  await expect(f.queue.result(id)).rejects.toBeInstanceOf(JobFailedError);
});
