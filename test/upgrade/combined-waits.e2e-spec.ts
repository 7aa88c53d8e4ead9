// The last release must be able to continue a job that has a combined wait.
import { afterAll, afterEach, beforeAll, describe, expect, it } from '@jest/globals';
import * as current from 'orchd/storage';
import type { JobRecord, ReleaseOptions, StorageAdapter, StorageSettings } from 'orchd/storage';
import { describePostgres, PostgresServer } from '../../libs/storage/src/adapters/postgres/postgres-server.fixture.js';
import { describeWith, ServiceFixture } from '../harness/index.js';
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

function itContinuesWaits(newPlace: () => StorageSettings): void {
  it('wakes it with any of its signals or its children after a rollback', async () => {
    const place = newPlace();
    const upgraded = await open('new', place);
    for (const id of ['race', 'race-copy']) await suspend(upgraded, id, { forSignal: EITHER });
    for (const id of ['join', 'join-copy']) await suspend(upgraded, id, { forSignal: EITHER, forChildren: true });
    // The write-ahead log stores an update in the way that it stores a job during compaction.
    for (const id of ['race-copy', 'join-copy']) await upgraded.updateJob(id, { priority: 9 });
    await closeAll();

    const old = await open('old', place);
    expect(await claimIds(old)).toEqual([]);
    await old.signal('race', 'yes', '');
    await old.signal('race-copy', 'no', '');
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

  it.each([
    ['old', 'new'],
    ['new', 'old'],
  ] as const)('wakes it with any of its signals during a deploy, if the %s version has opened the storage first', async (first, second) => {
    const place = newPlace();
    const versions = { [first]: await open(first, place), [second]: await open(second, place) };
    const [upgraded, old] = [versions.new!, versions.old!];
    await suspend(upgraded, 'join', { forSignal: EITHER, forChildren: true });
    for (const id of ['race', 'waiting']) await suspend(upgraded, id, { forSignal: EITHER });
    for (const id of ['join', 'race']) await old.signal(id, 'no', '');
    await old.signal('waiting', 'other', '');
    expect(await claimIds(upgraded)).toEqual(['join', 'race']);
  });
}

describeWith([HISTORY], `version ${LAST_RELEASE} and a combined wait`, () => {
  let places = 0;

  describe('in a write-ahead log', () => itContinuesWaits(() => ({ storage: 'wal', dataDir: orchd.folder(), shareDataDir: true })));

  describeWith([REDIS], 'on Redis', () => {
    const redis = new RedisFixture();
    itContinuesWaits(() => ({ storage: 'redis', redisUrl: redis.server.url, redisPrefix: `combined-${++places}` }));
  });

  describePostgres('on PostgreSQL', () => {
    let server: PostgresServer;
    beforeAll(async () => {
      server = await PostgresServer.start('fsync=off');
    });
    afterAll(() => server.stop());
    itContinuesWaits(() => ({ storage: 'postgres', postgresUrl: server.url(), postgresSchema: `combined_${++places}` }));
  });
});
