import { afterAll, afterEach, beforeAll, beforeEach, expect, it } from '@jest/globals';
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import type { StorageAdapter } from '@orchd/storage';
import { add, all, drain, eventually, FAILED, LEASE_MS } from '../../libs/storage/src/adapters/redis/adapter.fixture.js';
import { Namespace, newJob, take } from '../../libs/storage/src/adapters/redis/adapter.fixture.js';
import type { RedisStorageOptions } from '../../libs/storage/src/adapters/redis/index.js';
import { RedisServer } from '../../libs/storage/src/adapters/redis/redis-server.fixture.js';
import { ManualClock } from '../../libs/storage/src/testing/manual-clock.js';
import { describeWith } from '../harness/index.js';
import { REDIS } from '../harness/redis.js';
import { extractRelease, historyUpTo, type Release } from '../harness/releases.js';

/** The last releases that know only format 4, and only formats 4 and 5. Their sources come from the history of this repository. */
const GROUP = { key: 'acme', limit: 1 };
const CLAIM = { queue: 'default', limit: 10, owner: 'test', leaseMs: LEASE_MS, types: ['fault'] };

type AdapterClass = new (options: RedisStorageOptions) => StorageAdapter;

let server: RedisServer;
let Released: AdapterClass;
let space: Namespace;
/** The old process probes only when this clock advances, so a test decides when it notices a new format. */
let oldClock: ManualClock;
let old: StorageAdapter;
let current: StorageAdapter;

/** Each test gets an adapter of the release and one of this version, which share a new namespace. */
function describeRelease(version: Release, defineTests: () => void): void {
  describeWith([REDIS, historyUpTo(version)], `version ${version} on the same Redis`, () => {
    let directory: string;

    beforeAll(async () => {
      directory = mkdtempSync(join(tmpdir(), 'orchd-release-'));
      extractRelease(version, directory);
      const released = (await import(join(directory, 'libs/storage/src/adapters/redis/index.ts'))) as { RedisStorageAdapter: AdapterClass };
      Released = released.RedisStorageAdapter;
      server = await RedisServer.start();
    });

    afterAll(async () => {
      await server.stop();
      rmSync(directory, { recursive: true });
    });

    beforeEach(async () => {
      space = new Namespace(server);
      current = (await space.opened()).adapter;
      oldClock = new ManualClock();
      old = new Released({ url: server.url, prefix: space.prefix, clock: oldClock });
      await old.open();
    });

    afterEach(async () => {
      await old.close();
      await space.dispose();
    });

    defineTests();
  });
}

async function letOldProcessStop(format = 5): Promise<void> {
  await eventually(() => {
    oldClock.advance(1000);
    expect(old.health()).toMatchObject({ writable: false, reason: expect.stringContaining(`format ${format}`) });
  });
}

async function skipsJobsOfFormat6(): Promise<void> {
  await add(current, { id: 'woken' });
  await current.release((await take(current))[0]!, { forSignal: { name: 'approval', seen: 0 } });
  await current.promote('woken');
  await add(current, { id: 'rated', group: { ...GROUP, rate: { jobs: 1, perMs: 1000 } } });
  await current.signal(await add(current, { id: 'signalled' }), 'approval', '{}');
  await add(current, { id: 'plain' });
  const claimed = await old.claim(CLAIM);
  expect(claimed).toMatchObject([{ id: 'plain' }]);
  expect(await current.claim(CLAIM)).toMatchObject([{ id: 'woken' }, { id: 'rated' }, { id: 'signalled' }]);
  await old.ack(claimed[0]!);
  await letOldProcessStop(6);
  await expect(new Released({ url: server.url, prefix: space.prefix }).open()).rejects.toMatchObject({ code: 'storage_damaged' });
}

describeRelease('0.2.0', () => {
  it('shares all jobs while no new feature is used', async () => {
    for (const [producer, worker] of [
      [old, current],
      [current, old],
    ] as const) {
      const id = await add(producer, { payload: 'é\n'.repeat(50), meta: { tenant: 'acme' }, delayMs: 3_600_000 });
      await worker.promote(id);
      await worker.nack((await take(worker))[0]!, { ...FAILED, place: 'mail.js:1' }, { retryInMs: 0 });
      await producer.nack((await take(producer))[0]!, FAILED, { dead: true });
      await worker.redrive(id);
      const [job] = await take(worker);
      await worker.ack(job!, 'x'.repeat(1000));
      // The other version recognizes a repeat of the same call.
      await producer.ack(job!, 'x'.repeat(1000));
    }
    expect(await all(old)).toEqual(await all(current));
    expect(await old.counts()).toMatchObject({ done: 2 });
    expect(await space.formatVersion()).toBe('4');
  });

  it('runs jobs that were updated or retried after a cancellation, and ignores shared records', async () => {
    for (const id of ['retried', 'deleted', 'updated']) await add(old, { id });
    await current.cancel('retried');
    await current.redrive('retried');
    await current.deleteJob('deleted');
    await current.updateJob('updated', { priority: 9, payload: 'x'.repeat(300) });
    await current.changeRecord({ kind: 'setting', name: 'mail', text: '{}', durable: true });
    await old.close();
    await old.open();
    expect(await all(old)).toEqual(await all(current));
    expect(await drain(old)).toEqual(['updated', 'retried']);
  });

  it('does not claim a job with a group or a parent, stops at its next probe, and fails to start again', async () => {
    await current.enqueue([newJob({ id: 'parent', group: GROUP }), newJob({ parent: 'parent' }), newJob({ id: 'plain' })]);
    const claimed = await old.claim(CLAIM);
    expect(claimed).toMatchObject([{ id: 'plain' }]);
    await letOldProcessStop();
    await expect(new Released({ url: server.url, prefix: space.prefix }).open()).rejects.toMatchObject({ code: 'storage_damaged' });
    expect(await drain(current)).toHaveLength(2);
  });

  it('does not claim a job with a rate or a signal, and stops', skipsJobsOfFormat6);

  it('cannot make a job exceed the limit of its group by promoting or redriving it', async () => {
    for (const id of ['dead', 'running', 'first', 'second']) await add(current, { id, group: GROUP });
    await current.nack((await take(current))[0]!, FAILED, { dead: true });
    const [running] = await take(current);
    await old.redrive('dead');
    await old.promote('first');
    expect(await take(current, 10)).toEqual([]);
    await current.ack(running!);
    expect(await drain(current)).toEqual(['first', 'second', 'dead']);
  });

  it('leaves no group or parent stranded by cancelling and deleting jobs before it stops', async () => {
    const children = ['holder', 'parked'].map((id) => newJob({ id, parent: 'parent', group: GROUP }));
    await current.enqueue([newJob({ id: 'parent', forChildren: true }), ...children, newJob({ id: 'next', group: GROUP })]);
    for (const id of ['holder', 'parked']) await old.cancel(id);
    await old.forget('holder');
    await letOldProcessStop();
    await eventually(async () => expect(await current.counts()).toMatchObject({ ready: 2, delayed: 0 }));
    expect((await current.get('parent'))!.children).toEqual({ open: 0, done: 0, dead: 0, cancelled: 1 });
    expect((await drain(current)).sort()).toEqual(['next', 'parent']);
  });
});

describeRelease('0.3.0', () => {
  it('reads a step without its note, and deletes the note with the job', async () => {
    await add(old, { id: 'job', group: GROUP });
    const [job] = await take(current);
    await current.save(job!, 'step', '7', { note: 'a note' });
    await current.ack(job!);
    await old.close();
    await old.open();
    expect(await old.saved('job', { of: 'steps' })).toEqual({ values: [{ name: 'step', state: null, text: '7' }], nextCursor: null });
    await old.forget('job');
    expect(await space.keys('c:*')).toEqual([]);
  });

  it('has its groups listed, and continues them afterwards', async () => {
    for (const id of ['first', 'second', 'third']) await add(old, { id, group: GROUP });
    expect(await current.groups('default')).toMatchObject({ groups: [{ key: 'acme', waiting: 2, slots: 1 }], isPartial: false });
    expect(await drain(old)).toEqual(['first', 'second', 'third']);
  });

  it('does not claim a job with a rate or a signal, and stops', skipsJobsOfFormat6);

  it('leaves no signal behind by deleting a job before it stops, and strands no group', async () => {
    await current.pauseGroup('default', GROUP.key);
    await add(current, { id: 'parked', group: GROUP });
    await current.signal(await add(current, { id: 'signalled' }), 'approval', '{}');
    await old.deleteJob('signalled');
    await add(old, { id: 'later', group: GROUP });
    expect(await space.formatVersion()).toBe('6');
    await letOldProcessStop(6);
    await eventually(async () => {
      await current.checkHealth();
      expect(await space.keys('c:signal*')).toEqual([]);
    });
    await current.resumeGroup('default', GROUP.key);
    expect(await drain(current)).toEqual(['parked', 'later']);
  });
});
