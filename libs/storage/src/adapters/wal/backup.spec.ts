import { existsSync, mkdirSync, mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { jest } from '@jest/globals';
import { WalStorageAdapter } from './index.js';
import { segmentName, sortFolder } from './log/segments/file-names.js';
import { HEADER_BYTES } from './log/segments/segment-header.js';
import { nodeFileSystem } from './log/disk/node-file-system.js';
import { backup, verify } from './wal-tools.js';

let root: string;
let dir: string;
let source: WalStorageAdapter;
/** The ids of the jobs that have been acknowledged and are never deleted. */
let kept: string[];

beforeEach(async () => {
  root = mkdtempSync(join(tmpdir(), 'orchd-backup-'));
  dir = join(root, 'data');
  kept = [];
  source = new WalStorageAdapter({ dir, segmentBytes: 16 * 1024, fsync: 'never' });
  await source.open();
});
afterEach(async () => {
  jest.restoreAllMocks();
  await source.close();
  rmSync(root, { recursive: true });
});

const segments = (folder = dir): number[] => sortFolder(readdirSync(folder)).segments;

/** Adds one job that stays, and a larger one that is deleted, so that the log keeps being compacted. */
async function churn(): Promise<void> {
  const job = { queue: 'default', type: 'job', payload: '{}' };
  const [stays, goes] = await source.enqueue([job, { ...job, payload: 'x'.repeat(3000) }]);
  kept.push(stays!.id);
  await source.deleteJob(goes!.id);
}

async function churnUntil(isDone: () => boolean): Promise<void> {
  while (!isDone()) await churn();
}

async function restored<T>(folder: string, read: (copy: WalStorageAdapter) => Promise<T>): Promise<T> {
  const copy = new WalStorageAdapter({ dir: folder, segmentBytes: 16 * 1024, fsync: 'never' });
  await copy.open();
  return read(copy).finally(() => copy.close());
}

async function expectJobs(folder: string, ids: readonly string[]): Promise<void> {
  const found = await restored(folder, (copy) => Promise.all(ids.map((id) => copy.get(id))));
  expect(found.map((job) => job?.id)).toEqual(ids);
}

describe('a backup of a running log', () => {
  it('has the jobs and the durable shared records', async () => {
    await churn();
    await source.changeRecord({ kind: 'queue-settings', name: 'mail', text: '{}', durable: true });
    const to = join(root, 'new', 'copy');
    expect(await backup(dir, to)).toMatchObject({ segments: 1 });
    expect(await verify(to)).toMatchObject({ verdict: 'whole' });
    await expectJobs(to, kept);
    expect(await restored(to, (copy) => copy.listRecords('queue-settings'))).toMatchObject([{ name: 'mail', text: '{}' }]);
  });

  it('has signals and the holds of groups', async () => {
    await churn();
    await source.signal(kept[0]!, 'go', 'value');
    await source.pauseGroup('default', 'tenant');
    const to = join(root, 'copy');
    await backup(dir, to);
    const copied = await restored(to, (copy) => Promise.all([copy.signals(kept[0]!), copy.groups('default')]));
    expect(copied).toMatchObject([[{ text: 'value' }], { groups: [{ key: 'tenant', hold: { reason: 'paused' } }] }]);
  });

  it('has every job that was acknowledged before it started, while the log is written and compacted', async () => {
    let isDone = false;
    const writers = Array.from({ length: 4 }, () => churnUntil(() => isDone));
    try {
      for (let round = 0; round < 5 || segments()[0]! < 5; round++) {
        const before = [...kept];
        await backup(dir, join(root, `copy-${round}`));
        await expectJobs(join(root, `copy-${round}`), before);
      }
    } finally {
      isDone = true;
      await Promise.all(writers);
    }
  });

  it('is complete if compaction deletes every segment before it has been opened', async () => {
    await churnUntil(() => segments().length > 1);
    const before = [...kept];
    const list = nodeFileSystem.list.bind(nodeFileSystem);
    let listings = 0;
    jest.spyOn(nodeFileSystem, 'list').mockImplementation(async (folder) => {
      const names = await list(folder);
      const newest = sortFolder(names).segments.at(-1)!;
      // The first listing only checks that there is a log.
      if (folder === dir && ++listings === 2) await churnUntil(() => segments()[0]! > newest);
      return names;
    });
    await backup(dir, join(root, 'copy'));
    await expectJobs(join(root, 'copy'), before);
  });

  it('is complete if compaction deletes every segment while they are copied', async () => {
    await churnUntil(() => segments().length > 1);
    const before = [...kept];
    const to = join(root, 'copy');
    const rename = nodeFileSystem.rename.bind(nodeFileSystem);
    let newest: number | undefined;
    jest.spyOn(nodeFileSystem, 'rename').mockImplementation(async (draft, name) => {
      if (name.startsWith(join(to, 'wal-'))) await churnUntil(() => segments()[0]! > (newest ??= segments().at(-1)!));
      return rename(draft, name);
    });
    await backup(dir, to);
    expect(segments(to).at(-1)).toBeLessThan(segments()[0]!);
    await expectJobs(to, before);
  });

  it('cannot be opened if it was interrupted', async () => {
    while (segments().length < 2) await source.enqueue([{ queue: 'default', type: 'job', payload: 'x'.repeat(3000) }]);
    const [to, interrupted] = [join(root, 'copy'), join(root, 'interrupted')];
    await backup(dir, to, (done) => {
      if (done > 1) return;
      mkdirSync(interrupted);
      for (const name of readdirSync(to)) writeFileSync(join(interrupted, name), readFileSync(join(to, name)));
    });
    await expect(restored(interrupted, (copy) => copy.counts())).rejects.toMatchObject({ code: 'storage_damaged' });
  });
});

describe('a backup', () => {
  it('fails and leaves no files if acknowledged data in the last segment is damaged', async () => {
    await churn();
    await source.close();
    const file = join(dir, segmentName(1));
    writeFileSync(file, readFileSync(file).fill('?', HEADER_BYTES + 200, HEADER_BYTES + 201));
    await expect(backup(dir, join(root, 'copy'))).rejects.toMatchObject({ code: 'storage_damaged' });
    expect(readdirSync(join(root, 'copy'))).toEqual([]);
  });

  it('rejects a target that is not empty or is inside the data directory, and a source without a log', async () => {
    await backup(dir, join(root, 'copy'));
    for (const [from, to] of [
      [dir, join(root, 'copy')],
      [dir, join(dir, 'inside')],
      [root, join(tmpdir(), 'orchd-never-created')],
    ] as const) {
      await expect(backup(from, to)).rejects.toMatchObject({ code: 'invalid_argument' });
    }
    expect(await verify(join(root, 'copy'))).toMatchObject({ verdict: 'whole' });
    expect(existsSync(join(dir, 'inside'))).toBe(false);
  });
});
