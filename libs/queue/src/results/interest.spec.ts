import { MemoryStorageAdapter } from '@orchd/storage/memory';
import { ManualClock } from '@orchd/storage/testing';
import { turns } from '../worker-pool/pool.fixture.js';
import { FINISHED_CHANNEL } from './channels.js';
import { KnownInterest, OwnInterest, RENEW_MS, watchTopic } from './interest.js';

const JOB = { id: 'a', queue: 'mail' };

let storage: MemoryStorageAdapter;
let clock: ManualClock;
let worker: KnownInterest;
let notices: string[];

beforeEach(async () => {
  [clock, notices] = [new ManualClock(), []];
  storage = new MemoryStorageAdapter({ clock });
  await storage.open();
  worker = new KnownInterest(storage, 'WORKER', clock, () => undefined);
  await worker.listen();
});
afterEach(() => storage.close());

async function interestedIn(topics: string[], tag = 'CALLER'): Promise<OwnInterest> {
  const own = new OwnInterest(storage, tag, clock, (text) => notices.push(text));
  for (const topic of topics) own.add(topic);
  await own.announce(topics);
  await turns();
  return own;
}

async function advance(ms: number): Promise<void> {
  clock.advance(ms);
  await turns();
}

it.each([
  ['a wait', JOB.id, () => worker.waitMs(JOB.id) > 0],
  ['a watch of a job', watchTopic({ id: JOB.id }), () => worker.isWatched(JOB)],
  ['a watch of a queue', watchTopic({ queue: JOB.queue }), () => worker.isWatched(JOB)],
])('%s stays known while it is renewed, outlasts one lost renewal, and expires when its process is gone', async (_, topic, isKnown) => {
  const own = await interestedIn([topic]);
  for (let i = 0; i < 10; i++) {
    await advance(RENEW_MS / 2);
    expect(isKnown()).toBe(true);
  }
  own.stop();
  await advance(2 * RENEW_MS);
  expect(isKnown()).toBe(true);
  await advance(RENEW_MS);
  expect(isKnown()).toBe(false);
});

it('drops a watch at once when it stops, unless another process has the same watch', async () => {
  const [alone, shared] = [watchTopic({ id: 'alone' }), watchTopic({ id: 'shared' })];
  await interestedIn([shared], 'OTHER');
  const own = await interestedIn([alone, shared]);
  own.remove(alone);
  own.remove(shared);
  await turns();
  expect([worker.isWatched({ id: 'alone' }), worker.isWatched({ id: 'shared' })]).toEqual([false, true]);
});

it('stops listening soon after the last topic has been removed', async () => {
  (await interestedIn([JOB.id])).remove(JOB.id);
  await storage.broadcast(FINISHED_CHANNEL, 'WORKER early');
  await turns();
  await advance(2 * RENEW_MS);
  await storage.broadcast(FINISHED_CHANNEL, 'WORKER late');
  await turns();
  expect(notices).toEqual(['WORKER early']);
});

it('announces more watches than one broadcast can hold', async () => {
  const ids = Array.from({ length: 3000 }, (_, i) => `job-${i}`);
  await interestedIn(ids.map((id) => watchTopic({ id })));
  expect(ids.filter((id) => !worker.isWatched({ id }))).toEqual([]);
});

it('forgets the oldest topics if there are too many', async () => {
  const ids = Array.from({ length: 200_001 }, (_, i) => i.toString(36));
  await new OwnInterest(storage, 'CALLER', clock, () => undefined).announce(ids);
  await turns();
  expect([ids[0]!, ids.at(-1)!].map((id) => worker.waitMs(id) > 0)).toEqual([false, true]);
});
