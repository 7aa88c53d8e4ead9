import { afterAll, afterEach, beforeAll, beforeEach, expect, it } from '@jest/globals';
import type { JobRecord, StorageAdapter } from '@orchd/storage';
import { add, all, eventually, FAILED, take } from '../../libs/storage/src/adapters/redis/adapter.fixture.js';
import { RedisServer } from '../../libs/storage/src/adapters/redis/redis-server.fixture.js';
import { RedisStorageAdapter } from '../../libs/storage/src/adapters/redis/redis.adapter.js';
import { WalStorageAdapter } from '../../libs/storage/src/adapters/wal/index.js';
import { describeWith, seeded, ServiceFixture } from '../harness/index.js';
import { REDIS } from '../harness/redis.js';
import { HISTORY, importRelease, LAST_RELEASE } from '../harness/releases.js';

const JOBS = 400;

const ENTRY = `
  export { RedisStorageAdapter } from './libs/storage/src/adapters/redis/index.ts';
  export { WalStorageAdapter } from './libs/storage/src/adapters/wal/index.ts';`;

type AdapterClass = new (options: { url: string; prefix: string }) => StorageAdapter;

const orchd = new ServiceFixture();

describeWith([REDIS, HISTORY], `${LAST_RELEASE} and this version, sharing one Redis or one WAL,`, () => {
  let server: RedisServer;
  let Released: AdapterClass;
  let ReleasedWal: typeof WalStorageAdapter;
  let spaces = 0;
  let prefix: string;
  const adapters: StorageAdapter[] = [];

  beforeAll(async () => {
    const released = await importRelease<{ RedisStorageAdapter: AdapterClass; WalStorageAdapter: typeof WalStorageAdapter }>(ENTRY);
    [Released, ReleasedWal] = [released.RedisStorageAdapter, released.WalStorageAdapter];
    server = await RedisServer.start();
  });

  afterAll(() => server.stop());

  beforeEach(() => {
    prefix = `rolling-${++spaces}`;
  });

  afterEach(async () => {
    await Promise.all(adapters.splice(0).map((adapter) => adapter.close()));
  });

  async function opened(Adapter: AdapterClass): Promise<StorageAdapter> {
    const adapter = new Adapter({ url: server.url, prefix });
    adapters.push(adapter);
    await adapter.open();
    return adapter;
  }

  const directions: [string, () => readonly [AdapterClass, AdapterClass]][] = [
    ['the release first', () => [Released, RedisStorageAdapter]],
    ['the successor first', () => [RedisStorageAdapter, Released]],
  ];

  it.each(directions)('read every job the same way, whichever version wrote it: %s', async (_, classes) => {
    const [First, Second] = classes();
    const [writer, reader] = [await opened(First), await opened(Second)];
    const one = async (id: string, fields = {}): Promise<JobRecord> => {
      await add(writer, { id, queue: id, payload: JSON.stringify('é'.repeat(200)), ...fields });
      const [job] = await writer.claim({ queue: id, limit: 1, owner: 'test', leaseMs: 60_000 });
      return job!;
    };
    await add(writer, { id: 'ready', priority: 9, maxAttempts: 3, timeoutMs: 5000, backoff: { baseMs: 1, capMs: 2 } });
    await add(writer, { id: 'delayed', delayMs: 3_600_000, dedupeKey: 'a key '.repeat(40) });
    await add(writer, { id: 'instant', runAt: Date.now() + 3_600_000 });
    await writer.ack(await one('done'), JSON.stringify('x'.repeat(1000)));
    await writer.nack(await one('dead'), FAILED, { dead: true });
    await writer.nack(await one('retried'), FAILED, { retryInMs: 3_600_000 });
    await writer.release(await one('released'));
    await writer.requeue(await one('requeued'), 'hung');
    await one('cancelling');
    for (const id of ['ready', 'cancelling']) await writer.cancel(id);
    await writer.extend([{ lease: await one('telling'), progress: { percent: 50, note: 'half' }, log: ['a line'] }], 60_000);
    const jobs = await all(writer);
    expect(jobs).toHaveLength(10);
    expect(await all(reader)).toEqual(jobs);
    expect(await reader.counts()).toEqual(await writer.counts());
  });

  it.each(directions)('see the new jobs, cancellations and duplicates of the other version: %s', async (_, classes) => {
    const [First, Second] = classes();
    const [one, other] = [await opened(First), await opened(Second)];
    const waiting = one.claim({ queue: 'default', limit: 1, owner: 'test', leaseMs: 60_000, waitMs: 60_000 });
    await add(other, { id: 'job', dedupeKey: 'key', fingerprint: 'print' });
    expect(await waiting).toMatchObject([{ id: 'job' }]);
    expect(await add(one, { dedupeKey: 'key', fingerprint: 'print' })).toBe('job');
    await expect(add(one, { dedupeKey: 'key', fingerprint: 'another' })).rejects.toMatchObject({ code: 'conflict' });
    const told = new Promise((resolve) => one.subscribe((event) => event.type === 'cancel_requested' && resolve(event.lease.id)));
    await other.cancel('job');
    expect(await told).toBe('job');
  });

  it('keep meta and schedules while the old version runs too, and show no location for an error that it wrote', async () => {
    const successor = await opened(RedisStorageAdapter);
    await successor.changeSchedule({ name: 'nightly', expected: null, next: { text: 'text', dueAt: 1 } });
    const id = await add(successor, { meta: { tenant: 'acme' } });
    await successor.nack((await take(successor))[0]!, { ...FAILED, place: 'mail.js:1' }, { retryInMs: 0 });
    const release = await opened(Released);
    await release.nack((await take(release))[0]!, FAILED, { dead: true });
    const job = await successor.get(id);
    expect([job!.state, job!.meta, job!.error!.place]).toEqual(['dead', { tenant: 'acme' }, undefined]);
    expect(await successor.schedules()).toHaveLength(1);
  });

  it('allow a WAL to be rolled back to the old version', async () => {
    const options = { dir: orchd.folder() };
    const [successor, release] = [new WalStorageAdapter(options), new ReleasedWal(options)];
    adapters.push(successor, release);
    await successor.open();
    const id = await add(successor, { meta: { tenant: 'acme' }, delayMs: 3_600_000 });
    await successor.promote(id);
    for (const place of ['a.js:1', 'b.js:2']) await successor.nack((await take(successor))[0]!, { ...FAILED, place }, { retryInMs: 0 });
    await successor.close();
    await release.open();
    expect(await release.get(id)).toMatchObject({ state: 'ready', attempts: 2, error: FAILED });
    await release.close();
    await successor.open();
    await successor.changeSchedule({ name: 'nightly', expected: null, next: { text: 'text', dueAt: 1 } });
    await successor.close();
    expect(await release.open().then(() => release.schedules())).toHaveLength(1);
  });

  it('finish every job and never reuse an epoch, while workers of both versions start and stop', () =>
    seeded(async (random) => {
      const producers = [await opened(Released), await opened(RedisStorageAdapter)];
      const options = { maxAttempts: 1000, maxRequeues: 1000, backoff: { baseMs: 1, capMs: 5 } };
      for (let i = 0; i < JOBS; i++) {
        await add(producers[i % 2]!, { ...options, priority: random.between(0, 9), delayMs: Math.max(0, random.between(-50, 50)) });
      }
      // Meanwhile, both versions rebuild the indexes.
      await server.do('hdel', `{${prefix}}:fmt`, 'audited');
      const deliveries = new Set<string>();
      const done = new Set<string>();
      const run = async (adapter: StorageAdapter, job: JobRecord): Promise<void> => {
        const delivery = `${job.id} ${job.epoch}`;
        expect(deliveries.has(delivery)).toBe(false);
        deliveries.add(delivery);
        const vanishes = (): Promise<void> => Promise.resolve();
        const succeeds = (): Promise<void> =>
          adapter.ack(job).then(() => {
            done.add(job.id);
          });
        const others = [
          vanishes,
          () => adapter.nack(job, FAILED, { retryInMs: 5 }),
          () => adapter.release(job),
          () => adapter.requeue(job, 'hung'),
        ];
        const end = random.next() < 0.5 ? succeeds : random.pick(others);
        await end().catch((error: unknown) => expect(error).toMatchObject({ code: 'lease_lost' }));
      };
      const work = async (Adapter: AdapterClass): Promise<void> => {
        while (done.size < JOBS) {
          const adapter = await opened(Adapter);
          for (let round = 0; round < 20 && done.size < JOBS; round++) {
            await adapter.reap(100);
            for (const job of await take(adapter, 8, 200)) await run(adapter, job);
          }
          await adapter.close();
        }
      };
      await Promise.all([Released, RedisStorageAdapter, Released, RedisStorageAdapter].map(work));
      for (const adapter of producers) {
        await eventually(async () => expect(await adapter.counts()).toMatchObject({ ready: 0, active: 0, delayed: 0, done: JOBS }));
      }
    }));
});
