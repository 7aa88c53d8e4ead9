import { jest } from '@jest/globals';
import assert from 'node:assert/strict';
import { existsSync, mkdtempSync, readFileSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { describeRedis, RedisServer } from './adapters/redis/redis-server.fixture.js';
import { describePostgres, PostgresServer } from './adapters/postgres/postgres-server.fixture.js';
import { WalStorageAdapter } from './adapters/wal/index.js';
import { LIMITS, type JobRecord, type StorageAdapter } from './contract/index.js';
import { migrate, type PlaceSettings } from './migration.js';
import type { StorageSettings } from './settings/storage.settings.js';
import { createStorage } from './storage.factory.js';

const LEASE = { queue: 'default', owner: 'spec', leaseMs: 60_000 };
const JOBS = 600;
const NO = { code: 'failed', message: 'no' } as const;
/** Fails once the target has accepted this many. */
const FAULT = new Error('the process ended here');

let root: string;
/** The log whose jobs are moved. */
let from: string;
const open: StorageAdapter[] = [];

beforeEach(async () => {
  root = mkdtempSync(join(tmpdir(), 'orchd-migration-'));
  from = join(root, 'from');
  await fill(from);
});
afterEach(async () => {
  await Promise.all(open.splice(0).map((storage) => storage.close()));
  rmSync(root, { recursive: true });
});

async function opened(settings: StorageSettings): Promise<StorageAdapter> {
  const storage = await createStorage(settings);
  open.push(storage);
  await storage.open();
  return storage;
}

/** Creates a log with jobs in every state, including one active job and many waiting ones. */
async function fill(dataDir: string): Promise<void> {
  const storage = await opened({ storage: 'wal', dataDir });
  const job = (id: string, more: object = {}) => ({
    id,
    queue: 'default',
    type: 't',
    payload: `of ${id}`,
    dedupeKey: `key of ${id}`,
    ...more,
  });
  await storage.enqueue(['done', 'retried', 'dead', 'running'].map((id) => job(id, { priority: 9, fingerprint: id })));
  const [done, retried, dead, running] = await storage.claim({ ...LEASE, limit: 4 });
  await storage.ack(done!, 'its result');
  await storage.nack(retried!, NO, { retryInMs: 3_600_000 });
  await storage.nack(dead!, NO, { dead: true });
  await storage.extend([{ lease: running!, progress: { percent: 40, note: 'on the way' }, log: ['a line'] }], 60_000);
  await storage.enqueue([job('dropped'), job('later', { delayMs: 7_200_000 }), job('instant', { runAt: Date.now() + 3_600_000 })]);
  await storage.cancel('dropped');
  await storage.pause('held');
  await storage.enqueue(Array.from({ length: JOBS }, (_, i) => job(`z-${(i * 7919) % JOBS}`)));
  await storage.close();
}

async function jobsOf(storage: StorageAdapter): Promise<JobRecord[]> {
  const jobs: JobRecord[] = [];
  for (let cursor: string | null = ''; cursor !== null;) {
    const page = await storage.list({ limit: 1000, ...(cursor !== '' && { cursor }) });
    jobs.push(...page.jobs);
    cursor = page.nextCursor;
  }
  return jobs;
}

async function drained(storage: StorageAdapter): Promise<string[]> {
  const ids: string[] = [];
  for (;;) {
    const jobs = await storage.claim({ ...LEASE, limit: 100 });
    if (jobs.length === 0) return ids;
    ids.push(...jobs.map(({ id }) => id));
    await Promise.all(jobs.map((job) => storage.ack(job)));
  }
}

/** Returns what the source shows when it is reopened. */
async function seenIn(dataDir: string): Promise<{ jobs: JobRecord[]; order: string[] }> {
  const storage = await opened({ storage: 'wal', dataDir, force: true });
  const jobs = await jobsOf(storage);
  const order = await drained(storage);
  await storage.close();
  return { jobs, order };
}

/** Awaits the promise, advancing all timers by a second in each turn of the event loop. */
async function inSlowMotion<T>(action: () => Promise<T>): Promise<T> {
  jest.useFakeTimers({ doNotFake: ['Date', 'performance', 'nextTick', 'queueMicrotask', 'setImmediate'] });
  let isOver = false;
  const ended = action().finally(() => (isOver = true));
  try {
    while (!isOver) {
      await new Promise((resolve) => setImmediate(resolve));
      jest.advanceTimersByTime(1000);
    }
    return await ended;
  } finally {
    jest.useRealTimers();
  }
}

function marker(dataDir: string): unknown {
  return JSON.parse(readFileSync(join(dataDir, 'MIGRATED'), 'utf8'));
}

/** The tests that apply to every target. */
function describeMoves(target: () => PlaceSettings): void {
  it('keeps every job as a restart would have found it, and keeps the delivery order', async () => {
    const report = await migrate({ from, to: target() });
    expect(report).toMatchObject({ total: JOBS + 7, imported: JOBS + 7, present: 0, taken: [] });
    const storage = await opened(target());
    expect(await storage.queues()).toContainEqual({ queue: 'held', paused: true, ready: 0, active: 0 });
    const jobs = await jobsOf(storage);
    const byId = new Map(jobs.map((job) => [job.id, job]));
    expect(byId.get('running')).toMatchObject({ state: 'ready', starts: 1, requeues: 1, progress: { percent: 40 }, log: ['a line'] });
    expect(byId.get('done')).toMatchObject({ state: 'done', result: 'its result', payload: 'of done' });
    expect(byId.get('retried')).toMatchObject({ state: 'delayed', attempts: 1, error: { code: 'failed' } });
    const order = await drained(storage);
    expect({ jobs, order }).toEqual(await seenIn(from));
  });

  it('moves removal options, emptied jobs, extended schedules, timed pauses and queue settings, or rejects what would be lost', async () => {
    const source = await opened({ storage: 'wal', dataDir: from });
    const job = { queue: 'brief', type: 't', payload: 'private', removeOnDone: true };
    await source.enqueue([
      { ...job, id: 'emptied', dedupeKey: 'once' },
      { ...job, id: 'removed-later' },
    ]);
    await source.ack((await source.claim({ ...LEASE, queue: 'brief', limit: 1 }))[0]!);
    await source.pause('brief', { forMs: 3_600_000 });
    const names = Array.from({ length: 300 }, (_, i) => `tenant:${i}`);
    await Promise.all(names.map((name) => source.changeSchedule({ name, expected: null, next: { text: name, dueAt: 1000 } })));
    for (const kind of ['queue-settings', 'queue-retention', 'audit'])
      await source.changeRecord({ kind, name: 'brief', text: '{}', durable: true });
    await source.close();
    const { capabilities } = await createStorage(target());
    if (!capabilities.retention || !capabilities.manySchedules) {
      return expect(migrate({ from, to: target() })).rejects.toMatchObject({ code: 'invalid_argument' });
    }
    await migrate({ from, to: target() });
    const storage = await opened(target());
    expect(await storage.get('emptied')).toMatchObject({ emptied: true, payload: 'null' });
    expect(await storage.get('removed-later')).toMatchObject({ removeOnDone: true, payload: 'private' });
    expect(await storage.queues()).toContainEqual(expect.objectContaining({ queue: 'brief', pausedUntil: expect.any(Number) }));
    expect(await storage.schedules()).toHaveLength(names.length);
    expect([await storage.listRecords('queue-settings'), await storage.listRecords('audit')]).toMatchObject([
      [{ name: 'brief' }],
      [{ name: 'brief' }],
    ]);
    expect(await storage.listRecords('queue-retention')).toMatchObject([{ name: 'brief' }]);
  });

  it('moves rates, holds of groups, signals, waits for a signal and notes, or rejects what would be lost', async () => {
    const source = await opened({ storage: 'wal', dataDir: from });
    const job = { queue: 'tenants', type: 't', payload: '{}' };
    const claim = { ...LEASE, queue: 'tenants', limit: 10 };
    const group = { key: 'rated', limit: 5, rate: { jobs: 1, perMs: 3_600_000 } };
    await source.enqueue(['waiter', 'rated'].map((id) => ({ ...job, id, group })));
    await source.pauseGroup('tenants', 'paused');
    await source.enqueue([{ ...job, id: 'paused', group: { key: 'paused', limit: 1 } }]);
    const [lease] = await source.claim(claim);
    await source.save(lease!, 'step', 'value', { note: 'a note' });
    await source.signal('waiter', 'other', 'value', { key: 'key' });
    await source.release(lease!, { forSignal: { name: 'go', seen: 0 } });
    const signals = await source.signals('waiter');
    await source.close();
    const { capabilities } = await createStorage(target());
    if (!capabilities.groupHolds || !capabilities.signals || !capabilities.savedNotes) {
      return expect(migrate({ from, to: target() })).rejects.toMatchObject({ code: 'invalid_argument' });
    }
    await migrate({ from, to: target() });
    const storage = await opened(target());
    expect(await storage.claim(claim)).toEqual([]);
    expect((await storage.groups('tenants')).groups).toMatchObject([{ hold: { reason: 'paused' } }, { hold: { reason: 'rate' } }]);
    expect(await storage.get('waiter')).toMatchObject({ waitsFor: 'signal', awaitedSignal: 'go', group });
    expect(await storage.saved('waiter', { of: 'steps' })).toMatchObject({ values: [{ note: 'a note' }] });
    expect(await storage.signal('waiter', 'other', 'again', { key: 'key' })).toBe(false);
    expect(await storage.signals('waiter')).toEqual(signals);
  });

  it('moves stored schedules, and does not restore one that was deleted in the target', async () => {
    const next = { text: 'every night', dueAt: 1000 };
    const source = await opened({ storage: 'wal', dataDir: from });
    await source.changeSchedule({ name: 'nightly', expected: null, next });
    await source.close();
    await migrate({ from, to: target() });
    const storage = await opened(target());
    expect(await storage.schedules()).toEqual([{ name: 'nightly', ...next }]);
    await storage.changeSchedule({ name: 'nightly', expected: next.text, next: null });
    await storage.close();
    await migrate({ from, to: target() });
    expect(await (await opened(target())).schedules()).toEqual([]);
  });

  it('moves nothing twice: a second run leaves the target unchanged, even after jobs ran there', async () => {
    await migrate({ from, to: target() });
    const first = marker(from);
    const storage = await opened(target());
    await drained(storage);
    await storage.redrive('dead');
    await storage.resume('held');
    const before = [await jobsOf(storage), await storage.queues()];
    await storage.close();
    expect(await migrate({ from, to: target() })).toMatchObject({ imported: 0, present: JOBS + 7 });
    const after = await opened(target());
    expect([await jobsOf(after), await after.queues()]).toEqual(before);
    expect(marker(from)).toEqual(first);
  });

  it('resumes after an interruption, and no orchd starts on the directory until then', async () => {
    const interrupted = migrate({
      from,
      to: target(),
      onProgress: () => {
        throw FAULT;
      },
    });
    await expect(interrupted).rejects.toBe(FAULT);
    expect(marker(from)).toMatchObject({ finishedAt: null });
    await expect(opened({ storage: 'wal', dataDir: from })).rejects.toMatchObject({ code: 'storage_migrated' });
    const { imported, present, taken } = await migrate({ from, to: target() });
    expect([imported + present, taken]).toEqual([JOBS + 7, []]);
    expect(Math.min(imported, present)).toBeGreaterThan(0);
    expect(marker(from)).toMatchObject({ finishedAt: expect.any(String) });
    expect(await drained(await opened(target()))).toEqual((await seenIn(from)).order);
  });

  it('lists the jobs whose ID or key is taken, moves all others, and does not report the migration as finished', async () => {
    const storage = await opened(target());
    await storage.enqueue([
      { id: 'done', queue: 'default', type: 'other', payload: '' },
      { id: 'somebody', queue: 'default', type: 'other', payload: '', dedupeKey: 'key of dead' },
    ]);
    await storage.close();
    const report = await migrate({ from, to: target() });
    expect(report).toMatchObject({ imported: JOBS + 5, present: 0 });
    expect([...report.taken].sort()).toEqual(['dead', 'done']);
    expect(marker(from)).toMatchObject({ finishedAt: null });
    const resumed = await opened(target());
    await resumed.resume('held');
    await resumed.close();
    await migrate({ from, to: target() });
    expect(await (await opened(target())).queues()).not.toContainEqual(expect.objectContaining({ paused: true }));
  });

  it('pauses a queue in the target if it was paused in the WAL after the first run and its jobs are moved', async () => {
    await migrate({ from, to: target() });
    const storage = await opened({ storage: 'wal', dataDir: from, force: true });
    await storage.pause('bills');
    await storage.enqueue([{ id: 'late', queue: 'bills', type: 'other', payload: '' }]);
    await storage.close();
    expect(await migrate({ from, to: target() })).toMatchObject({ imported: 1 });
    expect(await (await opened(target())).queues()).toContainEqual({ queue: 'bills', paused: true, ready: 1, active: 0 });
  });

  it('rejects a target that has no room for the paused queues, and changes neither the WAL nor the target', async () => {
    const storage = await opened(target());
    for (let n = 0; n < LIMITS.pausedQueues; n++) await storage.pause(`queue-${n}`);
    await storage.close();
    await expect(migrate({ from, to: target() })).rejects.toMatchObject({ code: 'invalid_argument', field: 'to' });
    expect(existsSync(join(from, 'MIGRATED'))).toBe(false);
  });

  it('does not move the same jobs to a second target unless it is forced', async () => {
    await migrate({ from, to: target() });
    const elsewhere: PlaceSettings = { storage: 'wal', dataDir: join(root, 'elsewhere') };
    await expect(migrate({ from, to: elsewhere })).rejects.toMatchObject({ code: 'storage_migrated' });
    expect(existsSync(join(root, 'elsewhere'))).toBe(false);
    expect(await migrate({ from, to: elsewhere, force: true })).toMatchObject({ imported: JOBS + 7 });
  });

  it('rejects a WAL that is in use, and leaves it unmarked', async () => {
    await opened({ storage: 'wal', dataDir: from });
    await expect(migrate({ from, to: target() })).rejects.toMatchObject({ code: 'storage_locked' });
    expect(existsSync(join(from, 'MIGRATED'))).toBe(false);
  });
}

describe('Moving jobs from one WAL to another', () => {
  describeMoves(() => ({ storage: 'wal', dataDir: join(root, 'to') }));

  describe('with groups, unique keys, children, steps and signals', () => {
    const to = () => ({ storage: 'wal', dataDir: join(root, 'to') }) as const;

    beforeEach(async () => {
      const source = await opened({ storage: 'wal', dataDir: from });
      const job = { queue: 'composed', type: 't', payload: '{}' };
      await source.enqueue([{ ...job, id: 'parent' }]);
      const [lease] = await source.claim({ ...LEASE, queue: 'composed', limit: 1 });
      await source.save(lease!, 'step', 'value', { note: 'a note' });
      await source.signal('parent', 'go', 'value');
      await source.pauseGroup('composed', 'another');
      const children = ['one', 'two', 'three'].map((id) => ({ ...job, id, parent: 'parent', group: { key: 'g', limit: 1 } }));
      await source.enqueue([...children, { ...job, unique: { key: 'k' } }], { lease });
      await source.release(lease!, { forChildren: true });
      await source.cancel('one');
      await source.close();
    });
    afterEach(() => jest.restoreAllMocks());

    it('moves all of them, also if the parent arrives only in a second run', async () => {
      await expect(migrate({ from, to: to(), onProgress: (done) => assert(done < 500, FAULT) })).rejects.toBe(FAULT);
      await migrate({ from, to: to() });
      const target = await opened(to());
      expect(await target.get('parent')).toMatchObject({ waitsFor: 'children', children: { open: 2, cancelled: 1 } });
      expect(await target.saved('parent', { of: 'steps' })).toMatchObject({ values: [{ name: 'step', text: 'value' }] });
      expect(await target.get('three')).toMatchObject({ waitsFor: 'group' });
      expect(await target.getByKey('t', 'k')).toMatchObject({ state: 'ready' });
    });

    it.each([
      ['groups', 'group'],
      ['unique', 'unique'],
      ['children', 'parent'],
      ['steps', 'steps'],
      ['savedNotes', 'note'],
      ['signals', 'signals'],
      ['groupHolds', 'groupHolds'],
    ])('rejects a target without %s before anything is moved or marked', async (capability, field) => {
      const { open } = WalStorageAdapter.prototype;
      jest.spyOn(WalStorageAdapter.prototype, 'open').mockImplementation(function (this: WalStorageAdapter) {
        Object.assign(this.capabilities, { [capability]: false });
        return open.call(this);
      });
      await expect(migrate({ from, to: to() })).rejects.toMatchObject({ code: 'invalid_argument', field });
      expect(existsSync(join(from, 'MIGRATED'))).toBe(false);
      const target = await opened(to());
      expect([await jobsOf(target), await target.queues()]).toEqual([[], []]);
    });
  });

  it('waits for a target that is slow to open', async () => {
    const report = await inSlowMotion(() => migrate({ from, to: { storage: 'wal', dataDir: join(root, 'to') } }));
    expect(report).toMatchObject({ imported: JOBS + 7 });
  });

  it.each([
    ['the source directory', '.'],
    ['a subdirectory of the source', 'below'],
  ])('rejects %s as the target', async (_, name) => {
    await expect(migrate({ from, to: { storage: 'wal', dataDir: join(from, name) } })).rejects.toMatchObject({ code: 'invalid_argument' });
  });

  it('rejects a directory without a WAL, and does not create one', async () => {
    const nothing = join(root, 'nothing');
    const to: PlaceSettings = { storage: 'wal', dataDir: join(root, 'to') };
    await expect(migrate({ from: nothing, to })).rejects.toMatchObject({ code: 'invalid_argument' });
    expect([existsSync(nothing), existsSync(join(root, 'to'))]).toEqual([false, false]);
  });

  it('rejects the memory storage as the target', async () => {
    await expect(migrate({ from, to: { storage: 'memory' } })).rejects.toMatchObject({ code: 'invalid_argument' });
    expect(existsSync(join(from, 'MIGRATED'))).toBe(false);
  });
});

describeRedis('Moving jobs from a WAL to Redis', () => {
  let server: RedisServer;
  let namespaces = 0;
  beforeAll(async () => {
    server = await RedisServer.start();
  });
  afterAll(() => server.stop());
  beforeEach(() => {
    namespaces++;
  });
  const target = (): PlaceSettings => ({ storage: 'redis', redisUrl: server.url, redisPrefix: `moved-${namespaces}` });

  describeMoves(target);

  it('shows the password neither in the marker nor in the report', async () => {
    await server.do('ACL', 'SETUSER', 'mover', 'on', '>secret', '~*', '&*', '+@all');
    const redisUrl = `${server.url.replace('//', '//mover:secret@')}?sentinelPassword=secret`;
    const { to } = await migrate({ from, to: { ...target(), redisUrl } });
    expect(to).toBe(`${server.url}?sentinelPassword=*** (prefix moved-${namespaces})`);
    expect(marker(from)).toMatchObject({ to });
  });

  it('stops when Redis is full, and resumes when there is room again', async () => {
    await server.do('CONFIG', 'SET', 'maxmemory', '1');
    await expect(migrate({ from, to: target() })).rejects.toMatchObject({ code: 'storage_full' });
    await server.do('CONFIG', 'SET', 'maxmemory', '0');
    expect(await migrate({ from, to: target() })).toMatchObject({ imported: JOBS + 7 });
  });
});

describePostgres('Moving jobs from a WAL to PostgreSQL', () => {
  let server: PostgresServer;
  let databases = 0;
  beforeAll(async () => {
    server = await PostgresServer.start('fsync=off');
    await server.do(`CREATE ROLE mover LOGIN SUPERUSER PASSWORD 'secret'`);
  });
  afterAll(() => server.stop());
  beforeEach(() => server.do(`CREATE DATABASE moved_${++databases}`));
  const target = (): PlaceSettings => ({ storage: 'postgres', postgresUrl: server.url('mover:secret', `moved_${databases}`) });

  describeMoves(target);

  it('shows the password neither in the marker nor in the report', async () => {
    const postgresUrl = `${server.url('mover', `moved_${databases}`)}?password=secret`;
    for (const settings of [target(), { ...target(), postgresUrl }]) {
      const { to } = await migrate({ from, to: settings, force: true });
      expect(to).toContain(`127.0.0.1:${server.port}/moved_${databases}`);
      expect(to).not.toContain('secret');
      expect(marker(from)).toMatchObject({ to });
    }
  });
});
