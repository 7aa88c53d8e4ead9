import { afterAll, afterEach, beforeAll, expect, it } from '@jest/globals';
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { describePostgres, PostgresServer } from '../../libs/storage/src/adapters/postgres/postgres-server.fixture.js';
import { RedisServer } from '../../libs/storage/src/adapters/redis/redis-server.fixture.js';
import type { Lease, NewJob, StorageAdapter } from '../../libs/storage/src/contract/index.js';
import { describeWith } from '../harness/index.js';
import { REDIS } from '../harness/redis.js';
import { extractRelease, historyUpTo } from '../harness/releases.js';

const RELEASE = '0.3.0';
const ROOT = join(import.meta.dirname, '../..');
const CLAIM = { queue: 'default', limit: 10, owner: 'spec', leaseMs: 600_000 };
const DEBOUNCED = { key: 'orchd:debounce:job/doc', limit: 1 };
const LARGE = 'x'.repeat(70_000);

type Version = 'released' | 'current';
type Exports = Record<string, new (options: object) => StorageAdapter>;

const job = (id: string, more: Partial<NewJob> = {}): NewJob => ({ id, queue: 'default', type: 'job', payload: '{}', ...more });

/** Leaves a debounced job that waits for a child, an emptied child with a large result, a newer debounced job and a death notice. */
async function write(storage: StorageAdapter): Promise<void> {
  await storage.enqueue([job('parent', { group: DEBOUNCED }), job('poison', { maxRequeues: 0, queue: 'poison' })]);
  const [parent] = await storage.claim(CLAIM);
  const children = [job('large', { parent: 'parent', removeOnDone: true }), job('open', { parent: 'parent', queue: 'children' })];
  await storage.enqueue(children, { lease: parent });
  await storage.ack((await storage.claim(CLAIM))[0]!, LARGE);
  await storage.enqueue([job('newer', { group: DEBOUNCED })]);
  await storage.release(parent!, { forChildren: true });
  await storage.claim({ ...CLAIM, queue: 'poison', leaseMs: 1, ...(!storage.capabilities.shared && { holder: ['spec', 1] }) });
  while ((await storage.listRecords('death')).length === 0) await storage.reap(1).then(() => new Promise(setImmediate));
}

async function finishChild(storage: StorageAdapter): Promise<void> {
  await storage.ack((await storage.claim({ ...CLAIM, queue: 'children' }))[0]!);
}

async function expectParentFirst(storage: StorageAdapter): Promise<void> {
  expect(await storage.get('large')).toMatchObject({ emptied: true, result: LARGE });
  for (const id of ['parent', 'newer']) {
    const claimed = await storage.claim(CLAIM);
    expect(claimed).toMatchObject([{ id }]);
    await storage.ack(claimed[0]!);
  }
  expect(await storage.counts()).toMatchObject({ done: 4, dead: 1, ready: 0, delayed: 0 });
}

describeWith([historyUpTo(RELEASE)], 'version 0.3.0', () => {
  const adapters: StorageAdapter[] = [];
  let directory: string;

  beforeAll(() => {
    directory = mkdtempSync(join(tmpdir(), 'orchd-release-'));
    extractRelease(RELEASE, directory);
  });

  afterEach(() => Promise.all(adapters.splice(0).map((adapter) => adapter.close())));
  afterAll(() => rmSync(directory, { recursive: true }));

  async function open(version: Version, kind: 'Wal' | 'Redis' | 'Postgres', options: object): Promise<StorageAdapter> {
    const file = join(version === 'released' ? directory : ROOT, `libs/storage/src/adapters/${kind.toLowerCase()}/index.ts`);
    const adapter = new ((await import(file)) as Exports)[`${kind}StorageAdapter`]!(options);
    adapters.push(adapter);
    await adapter.open();
    return adapter;
  }

  it('continues a log of this version', async () => {
    const options = { dir: join(directory, 'data'), segmentBytes: 256 * 1024 };
    const current = await open('current', 'Wal', options);
    await write(current);
    await finishChild(current);
    await current.close();
    await expectParentFirst(await open('released', 'Wal', options));
  });

  /** Resolves with the options of a log to which this version has written, starting from one active job. */
  async function logAfter(use: (current: StorageAdapter, lease: Lease) => Promise<unknown>): Promise<object> {
    const options = { dir: mkdtempSync(join(directory, 'data-')), segmentBytes: 65_536 };
    const current = await open('current', 'Wal', options);
    await current.enqueue([job('a', { group: { key: 'acme', limit: 1 } })]);
    await use(current, (await current.claim(CLAIM))[0]!);
    await current.close();
    return options;
  }

  it('reads a step with a note from a log, and leaves nothing behind when it deletes the job', async () => {
    const options = await logAfter(async (current, lease) => {
      await current.save(lease, 'step', '1', { note: 'note' });
      await current.resumeGroup('default', 'acme');
    });
    const released = await open('released', 'Wal', options);
    expect((await released.saved('a', { of: 'steps' })).values).toMatchObject([{ name: 'step', text: '1' }]);
    await released.deleteJob('a');
    await released.close();
    expect((await (await open('current', 'Wal', options)).saved('a', { of: 'steps' })).values).toEqual([]);
  });

  it.each<[string, (current: StorageAdapter, lease: Lease) => Promise<unknown>]>([
    ['a rate', (current) => current.enqueue([job('b', { delayMs: 60_000, group: { key: 'b', limit: 1, rate: { jobs: 1, perMs: 1 } } })])],
    ['a hold', (current, lease) => current.release(lease, { inMs: 60_000, holdGroup: true })],
    ['the pause of a group', (current) => current.pauseGroup('default', 'acme')],
    ['a signal', (current) => current.signal('a', 'go', '')],
    ['a wait for a signal', (current, lease) => current.release(lease, { forSignal: { name: 'go', seen: 0 } })],
  ])('fails to open a log after the first use of %s', async (_, use) => {
    await expect(open('released', 'Wal', await logAfter(use))).rejects.toMatchObject({ code: 'storage_damaged' });
  });

  describeWith([REDIS], 'on Redis', () => {
    let server: RedisServer;
    beforeAll(async () => {
      server = await RedisServer.start();
    });
    afterAll(() => server.stop());

    it('continues the jobs of this version', async () => {
      await write(await open('current', 'Redis', { url: server.url }));
      const released = await open('released', 'Redis', { url: server.url });
      await finishChild(released);
      await expectParentFirst(released);
    });
  });

  describePostgres('on PostgreSQL', () => {
    let server: PostgresServer;
    beforeAll(async () => {
      server = await PostgresServer.start('fsync=off');
    });
    afterAll(() => server.stop());

    it('keeps running while this version upgrades the schema, and starts again afterwards', async () => {
      const options = { url: server.url() };
      const running = await open('released', 'Postgres', options);
      await running.enqueue([job('first', { queue: 'before', group: DEBOUNCED })]);
      await running.deleteJob('first');
      const current = await open('current', 'Postgres', options);
      while ((await server.do('SELECT FROM orchd.format WHERE schema_version = 3')).length === 0);
      await write(current);
      await finishChild(running);
      await expectParentFirst(await open('released', 'Postgres', options));
    });

    it('reads a step with a note and deletes it with its job, but fails to start after the first signal', async () => {
      const options = { url: server.url(), schema: 'notes' };
      const current = await open('current', 'Postgres', options);
      await current.enqueue([job('a'), job('b')]);
      const [lease] = await current.claim({ queue: 'default', limit: 1, owner: 'spec', leaseMs: 60_000 });
      await current.save(lease!, 'step', '1', { note: 'note' });
      await current.ack(lease!);
      const released = await open('released', 'Postgres', options);
      expect((await released.saved('a', { of: 'steps' })).values).toEqual([{ name: 'step', state: null, text: '1' }]);
      await released.forget('a');
      while ((await server.do('SELECT FROM notes.saved')).length > 0) await released.checkHealth();
      await current.signal('b', 'go', '');
      await expect(open('released', 'Postgres', options)).rejects.toThrow('written by a newer orchd');
    });
  });
});
