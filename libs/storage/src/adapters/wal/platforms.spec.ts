import fs from 'node:fs';
import { hostname, tmpdir } from 'node:os';
import { join } from 'node:path';
import { jest } from '@jest/globals';
import { WalStorageAdapter } from './index.js';
import { isLockEnforced } from './log/disk/file-lock.js';
import { adviceForSeveralProcesses, FolderLock } from './log/disk/folder-lock.js';
import type { FileSystem } from './log/disk/file-system.js';
import { nodeFileSystem } from './log/disk/node-file-system.js';
import { segmentName } from './log/segments/file-names.js';
import { backup } from './wal-tools.js';

const { platform } = process;
const actAs = (value: string) => Object.defineProperty(process, 'platform', { value });
const systemError = (code: string) => Object.assign(new Error(code), { code });
let root: string;
let lockPath: string;

beforeEach(() => {
  root = fs.mkdtempSync(join(tmpdir(), 'orchd-platform-'));
  lockPath = join(root, 'LOCK');
  fs.writeFileSync(lockPath, '');
});
afterEach(() => {
  actAs(platform);
  jest.restoreAllMocks();
  fs.rmSync(root, { recursive: true });
});

async function boot(dir: string): Promise<void> {
  const wal = new WalStorageAdapter({ dir, segmentBytes: 16_384 });
  await wal.open();
  await wal.close();
}

describe('a volume whose locks exclude nobody', () => {
  const volume: FileSystem = { ...nodeFileSystem, openLocked: (file) => nodeFileSystem.open(file, 'write') };
  const take = () => FolderLock.take(volume, root);

  it('admits one holder at a time, even if several start together', async () => {
    const starts = await Promise.allSettled(
      [1, 2, 3, 4].map(() => FolderLock.take({ ...volume, isLockEnforced: async () => false }, root)),
    );
    const locks = starts.flatMap((start) => (start.status === 'fulfilled' ? [start.value] : []));
    expect(locks).toHaveLength(1);
    await expect(take()).rejects.toThrow(`does not enforce file locks, and pid ${process.pid}`);
    await locks[0]!.announce({ boot: 1, segment: 1 });
    await expect(FolderLock.take(nodeFileSystem, root)).rejects.toThrow('does not enforce file locks');
    await locks[0]!.release();
    await (await take()).release();
    expect(fs.readdirSync(root)).toEqual(['LOCK']);
  });

  it('replaces a dead holder only if it ran on this host', async () => {
    const crashOn = (host: string) => fs.writeFileSync(lockPath, `${' '.repeat(64)}held since boot 0 by pid 99999999 on ${host}\n`);
    crashOn('elsewhere');
    await expect(take()).rejects.toThrow(`delete ${lockPath}`);
    crashOn(hostname());
    await (await take()).release();
  });

  it.each([
    [7, false],
    [70, true],
  ])('is recognized by the options of its own mount (%d)', async (id, isEnforced) => {
    const lock = await FolderLock.take(nodeFileSystem, root);
    jest
      .spyOn(fs.promises, 'readFile')
      .mockResolvedValueOnce('70 1 0:1 / /a rw - nfs nas:/a rw,local_lock=none\n7 1 0:2 / /b rw - nfs nas:/b rw,nolock,proto=tcp\n')
      .mockResolvedValueOnce(`pos:\t0\nmnt_id:\t${id}\n`);
    expect(await isLockEnforced(lockPath).finally(() => lock.release())).toBe(isEnforced);
  });
});

it('reports a volume without hard links', async () => {
  jest.spyOn(fs.promises, 'link').mockRejectedValue(systemError('EPERM'));
  await expect(boot(root)).rejects.toThrow('supports hard links (EPERM)');
});

describe('on Windows', () => {
  it('retries a rename while the file is in use', async () => {
    jest.spyOn(fs.promises, 'rename').mockRejectedValueOnce(systemError('EPERM'));
    actAs('win32');
    await nodeFileSystem.rename(lockPath, join(root, 'renamed'));
    expect(fs.readdirSync(root)).toEqual(['renamed']);
  });

  it('backs up without opening a held LOCK, and still detects a missing segment', async () => {
    const dir = join(root, 'data');
    await boot(dir);
    await boot(dir);
    const open = nodeFileSystem.open.bind(nodeFileSystem);
    let held = /LOCK$/;
    jest
      .spyOn(nodeFileSystem, 'open')
      .mockImplementation((file, mode) => (held.test(file) ? Promise.reject(systemError('EBUSY')) : open(file, mode)));
    expect(await backup(dir, join(root, 'first'))).toMatchObject({ segments: 2 });
    held = /second.LOCK$/;
    fs.unlinkSync(join(dir, segmentName(2)));
    await expect(backup(dir, join(root, 'second'))).rejects.toMatchObject({ code: 'storage_damaged' });
  });

  it('does not recommend a shared directory', () => {
    actAs('win32');
    expect(adviceForSeveralProcesses()).not.toContain('share');
  });
});
