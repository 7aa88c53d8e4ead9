import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import path from 'node:path';
import { setTimeout } from 'node:timers/promises';
import type { StorageAdapter } from '../../../contract/index.js';
import { WalStorageAdapter } from '../index.js';
import type { FileSystem } from '../log/disk/file-system.js';
import { nodeFileSystem } from '../log/disk/node-file-system.js';
import { SharedDirectoryAdapter, type SharedDirectoryOptions } from './shared-directory.adapter.js';

const JOB = { queue: 'q', type: 't', payload: '1' };
const CLAIM = { queue: 'q', limit: 1, owner: 'me', leaseMs: 1 };
const SEGMENT_BYTES = 65_536;

let dir: string;
const adapters: StorageAdapter[] = [];

beforeEach(() => {
  dir = mkdtempSync(path.join(tmpdir(), 'orchd-'));
});

afterEach(async () => {
  await Promise.all(adapters.splice(0).map((adapter) => adapter.close()));
  rmSync(dir, { recursive: true });
});

async function opened(adapter: StorageAdapter): Promise<StorageAdapter> {
  adapters.push(adapter);
  await adapter.open();
  return adapter;
}

function open(options: Partial<SharedDirectoryOptions> = {}): Promise<StorageAdapter> {
  return opened(new SharedDirectoryAdapter({ dir, segmentBytes: SEGMENT_BYTES, ...options }));
}

async function until(condition: () => unknown): Promise<void> {
  while (!(await condition())) await setTimeout(5);
}

const NEVER_LOCKS: FileSystem = { ...nodeFileSystem, openLocked: async () => undefined };
/** The wait exceeds the timeout of a test. */
const PATIENT = { outageWaitMs: 3_600_000 };

function beforeFirstRead(wait: () => Promise<void>): FileSystem {
  let waiting: Promise<void> | undefined;
  return {
    ...nodeFileSystem,
    async open(file, mode) {
      if (mode === 'read') await (waiting ??= wait());
      return nodeFileSystem.open(file, mode);
    },
  };
}

it('rejects the calls that wait too long for a replay, and completes claims and settles afterwards', async () => {
  let finishReplay: (() => void) | undefined;
  const fs = beforeFirstRead(() => new Promise((resolve) => (finishReplay = resolve)));
  const owner = await open();
  const survivors = [await open({ outageWaitMs: 1, fs }), await open({ outageWaitMs: 1, fs: NEVER_LOCKS })];
  await owner.enqueue([JOB, JOB, JOB, JOB]);
  const leases = (await Promise.all(survivors.map((adapter) => adapter.claim(CLAIM)))).flat();
  await owner.close();
  await until(() => finishReplay && survivors.every((adapter) => !adapter.health().writable));

  const waiting = Promise.all(survivors.flatMap((adapter, i) => [adapter.ack(leases[i]!), adapter.claim(CLAIM)]));
  const late = await Promise.allSettled(survivors.map((adapter) => adapter.enqueue([JOB])));
  finishReplay!();
  await waiting;
  expect(late).toMatchObject(survivors.map(() => ({ reason: { code: 'storage_unavailable' } })));
  for (const adapter of survivors) expect(await adapter.counts()).toMatchObject({ done: 2, active: 2, ready: 0 });
});

it('stays writable while it takes over, and while another process does', async () => {
  let finishReplay: (() => void) | undefined;
  const fs = beforeFirstRead(() => new Promise((resolve) => (finishReplay = resolve)));
  const owner = await open();
  const survivors = [await open({ ...PATIENT, fs }), await open({ ...PATIENT, fs: NEVER_LOCKS })];
  await owner.close();
  await until(() => finishReplay && survivors.every((adapter) => adapter.health().missesBroadcasts));
  const during = survivors.map((adapter) => adapter.health());
  finishReplay!();
  expect(during).toMatchObject(survivors.map(() => ({ writable: true, reason: null })));
  for (const adapter of survivors) await adapter.enqueue([JOB]);
});

it.each([
  ['EIO', 'failed'],
  ['ENOSPC', 'open'],
])('is not writable if its takeover fails with %s', async (code, state) => {
  const fs: FileSystem = { ...nodeFileSystem, list: () => Promise.reject(Object.assign(new Error(code), { code })) };
  const [owner, survivor] = [await open(), await open({ ...PATIENT, fs })];
  await owner.close();
  await until(() => !survivor.health().writable);
  expect(survivor.health().state).toBe(state);
});

it('rejects enqueues but finishes jobs while the disk is full, also across a takeover', async () => {
  let isFull = false;
  const fs: FileSystem = {
    ...nodeFileSystem,
    open: (file, mode) =>
      isFull && mode === 'create' && file.includes('spare')
        ? Promise.reject(Object.assign(new Error('no space left on device'), { code: 'ENOSPC' }))
        : nodeFileSystem.open(file, mode),
  };
  const [owner, client] = [await open({ fs }), await open({ fs })];
  let accepted = 0;
  const enqueue = async (): Promise<void> => {
    await client.enqueue([{ ...JOB, payload: JSON.stringify('x'.repeat(8192)) }]);
    accepted++;
  };
  const fill = async (): Promise<void> => {
    for (let i = 0; i < 100; i++) await enqueue();
  };
  await client.enqueue([JOB, JOB]);
  const [first, second] = await client.claim({ ...CLAIM, limit: 2 });
  isFull = true;
  await expect(fill()).rejects.toMatchObject({ code: 'storage_full' });
  await client.ack(first!);
  await until(() => !client.health().writable);

  await owner.close();
  await client.ack(second!);
  await expect(fill()).rejects.toMatchObject({ code: 'storage_full' });
  isFull = false;
  await until(() => client.health().writable);
  await enqueue();
  expect(await client.counts()).toMatchObject({ done: 2, active: 0, ready: accepted });
});

it('requeues the jobs of all sharing processes when a process that does not share gets the lock', async () => {
  const [owner, client] = [await open(), await open({ fs: NEVER_LOCKS })];
  await owner.enqueue([JOB, JOB]);
  const [job] = await client.claim(CLAIM);
  const [timed] = await client.claim({ ...CLAIM, holder: ['worker:1', 600_000] });
  await owner.close();
  const unshared = await opened(new WalStorageAdapter({ dir, segmentBytes: SEGMENT_BYTES }));
  expect(await unshared.get(job!.id)).toMatchObject({ state: 'ready', requeues: 1, error: { code: 'lease_expired' } });
  await unshared.ack(timed!);
});
