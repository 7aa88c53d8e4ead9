import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import type { FileSystem } from './file-system.js';
import { FolderLock } from './folder-lock.js';
import { nodeFileSystem } from './node-file-system.js';

it('lets one container with the same pid replace a crashed one, on a volume whose locks exclude nobody', async () => {
  const volume: FileSystem = {
    ...nodeFileSystem,
    openLocked: (file) => nodeFileSystem.open(file, 'write'),
    isLockEnforced: async () => false,
  };
  const root = mkdtempSync(join(tmpdir(), 'orchd-abandoned-'));
  try {
    writeFileSync(join(root, 'LOCK'), '');
    const crashed = await FolderLock.take(volume, root);
    await crashed.announce({ boot: 3, segment: 7 });
    await crashed.release(true);
    const starts = await Promise.allSettled([FolderLock.take(volume, root), FolderLock.take(volume, root)]);
    const locks = starts.flatMap((start) => (start.status === 'fulfilled' ? [start.value] : []));
    await Promise.all(locks.map((lock) => lock.release()));
    expect(locks.map(({ lastSegment }) => lastSegment)).toEqual([{ boot: 3, segment: 7 }]);
  } finally {
    rmSync(root, { recursive: true });
  }
});
