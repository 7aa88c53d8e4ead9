// A handler that joins waits uses no new feature, so the last release must be able to continue a job that has a combined wait.
import { afterAll, afterEach, beforeAll, describe, expect, it } from '@jest/globals';
import * as current from 'orchd/storage';
import type { JobRecord, ReleaseOptions, StorageAdapter, StorageSettings } from 'orchd/storage';
import { describePostgres, PostgresServer } from '../../libs/storage/src/adapters/postgres/postgres-server.fixture.js';
import { describeWith, eventually, ServiceFixture } from '../harness/index.js';
import { REDIS, RedisFixture } from '../harness/redis.js';
import { HISTORY, importRelease, LAST_RELEASE } from '../harness/releases.js';

const EITHER = { name: 'yes', seen: 0, others: [{ name: 'no', seen: 0 }] };
const JOB = { queue: 'default', type: 'noop', payload: '{}' };

// Hooks run in the order of their definition, and the storages must close before the fixture deletes their directory.
afterEach(closeAll);
const orchd = new ServiceFixture();
const storages: StorageAdapter[] = [];

async function closeAll(): Promise<void> {
  for (const storage of storages.splice(0).reverse()) await storage.close();
}

async function open(version: 'old' | 'new', settings: StorageSettings): Promise<StorageAdapter> {
  const storage = await (version === 'old' ? await importRelease() : current).createStorage(settings);
  storages.push(storage);
  await storage.open();
  return storage;
}

const claim = (storage: StorageAdapter, queue = 'default'): Promise<readonly JobRecord[]> =>
  storage.claim({ queue, limit: 10, owner: 'test', leaseMs: 600_000 });
const claimIds = async (storage: StorageAdapter): Promise<string[]> => (await claim(storage)).map(({ id }) => id).sort();

/** Creates a job that has an open child, and releases it. */
async function suspend(storage: StorageAdapter, id: string, options: ReleaseOptions): Promise<void> {
  await storage.enqueue([{ ...JOB, id }]);
  const [lease] = await claim(storage);
  await storage.enqueue([{ ...JOB, queue: 'children', parent: id }], { lease });
  await storage.release(lease!, options);
}

function itRollsBack(newPlace: () => StorageSettings): void {
  it('wakes it with its first signal or its children after a rollback', async () => {
    const place = newPlace();
    const upgraded = await open('new', place);
    for (const id of ['race', 'race-copy']) await suspend(upgraded, id, { forSignal: EITHER });
    for (const id of ['join', 'join-copy']) await suspend(upgraded, id, { forSignal: EITHER, forChildren: true });
    // The write-ahead log stores an update in the way that it stores a job during compaction.
    for (const id of ['race-copy', 'join-copy']) await upgraded.updateJob(id, { priority: 9 });
    await closeAll();

    const old = await open('old', place);
    expect(await claimIds(old)).toEqual([]);
    for (const id of ['race', 'race-copy']) await old.signal(id, 'yes', '');
    expect(await claimIds(old)).toEqual(['race', 'race-copy']);
    for (const child of await claim(old, 'children')) await old.ack(child);
    expect(await claimIds(old)).toEqual(['join', 'join-copy']);
  });

  it('replaces it with a wait of its own, which the other signals do not stop after the next upgrade', async () => {
    const place = newPlace();
    const first = await open('new', place);
    for (const id of ['children', 'signal']) await suspend(first, id, { forSignal: EITHER });
    await closeAll();

    const old = await open('old', place);
    for (const id of ['children', 'signal']) {
      await old.promote(id);
      await old.release((await claim(old))[0]!, id === 'signal' ? { forSignal: { name: 'yes', seen: 0 } } : { forChildren: true });
    }
    await closeAll();

    const second = await open('new', place);
    for (const id of ['children', 'signal']) await second.signal(id, 'no', '');
    expect(await claimIds(second)).toEqual([]);
    expect([(await second.get('children'))!.awaitedSignal, (await second.get('signal'))!.awaitedSignal]).toEqual([undefined, 'yes']);
  });
}

/** Lets the last release send the second signal of two combined waits, and returns the storage of this version. */
async function afterOldSender(place: StorageSettings): Promise<StorageAdapter> {
  const [upgraded, old] = [await open('new', place), await open('old', place)];
  await suspend(upgraded, 'join', { forSignal: EITHER, forChildren: true });
  for (const id of ['race', 'waiting']) await suspend(upgraded, id, { forSignal: EITHER });
  for (const id of ['join', 'race']) await old.signal(id, 'no', '');
  await old.signal('waiting', 'other', '');
  return upgraded;
}

describeWith([HISTORY], `version ${LAST_RELEASE} and a combined wait`, () => {
  describe('in a write-ahead log', () => {
    itRollsBack(() => ({ storage: 'wal', dataDir: orchd.folder() }));

    it('wakes it with any signal if this version owns the directory', async () => {
      expect(await claimIds(await afterOldSender({ storage: 'wal', dataDir: orchd.folder(), shareDataDir: true }))).toEqual([
        'join',
        'race',
      ]);
    });

    it('is not asked for one if it owns the directory, because it would ignore the other signals', async () => {
      const place: StorageSettings = { storage: 'wal', dataDir: orchd.folder(), shareDataDir: true };
      await open('old', place);
      const client = await open('new', place);
      expect(client.capabilities.combinedWaits).toBeUndefined();
      await expect(suspend(client, 'race', { forSignal: EITHER })).rejects.toMatchObject({ code: 'invalid_argument', field: 'forSignal' });
    });
  });

  describeWith([REDIS], 'on Redis', () => {
    const redis = new RedisFixture();
    let places = 0;
    const newPlace = (): StorageSettings => ({ storage: 'redis', redisUrl: redis.server.url, redisPrefix: `combined-${++places}` });
    itRollsBack(newPlace);

    it('leaves it to the index repair to wake it for another signal', async () => {
      const place = newPlace();
      await afterOldSender(place);
      await closeAll();
      await redis.server.do('hdel', `{${place.redisPrefix}}:fmt`, 'audited');
      const upgraded = await open('new', place);
      await eventually('the repair has woken the jobs', async () => (await upgraded.counts()).delayed === 1);
      expect(await claimIds(upgraded)).toEqual(['join', 'race']);
    });
  });

  describePostgres('on PostgreSQL', () => {
    let server: PostgresServer;
    let places = 0;
    beforeAll(async () => {
      server = await PostgresServer.start('fsync=off');
    });
    afterAll(() => server.stop());
    const newPlace = (): StorageSettings => ({ storage: 'postgres', postgresUrl: server.url(), postgresSchema: `combined_${++places}` });
    itRollsBack(newPlace);

    it('wakes it with any signal, in a schema that it has created', async () => {
      const place = newPlace();
      await open('old', place);
      expect(await claimIds(await afterOldSender(place))).toEqual(['join', 'race']);
    });
  });
});
