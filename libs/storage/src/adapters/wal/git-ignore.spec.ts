import { execFileSync, spawnSync } from 'node:child_process';
import fs from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { jest } from '@jest/globals';
import { WalStorageAdapter } from './index.js';
import { brokenName, draftName, MIGRATED_NAME, segmentName, spareName } from './log/segments/file-names.js';
import { RECORDS_NAME } from './records-file.js';
import { SharedDirectoryAdapter } from './sharing/shared-directory.adapter.js';
import { backup, salvage } from './wal-tools.js';

let root: string;
let dir: string;

beforeEach(() => {
  root = fs.mkdtempSync(join(tmpdir(), 'orchd-git-'));
  dir = join(root, 'data');
});
afterEach(() => {
  jest.restoreAllMocks();
  fs.rmSync(root, { recursive: true });
});

/** Git gets no other variables, so that neither the developer's settings nor a surrounding Git hook affect it. */
function visibleToGit(): string[] {
  const git = (...args: string[]) => execFileSync('git', args, { cwd: root, env: { PATH: process.env.PATH }, encoding: 'utf8' });
  git('init', '--quiet');
  return git('ls-files', '--others', '--exclude-standard').split('\n').filter(Boolean);
}

async function storeJob(Adapter: typeof WalStorageAdapter | typeof SharedDirectoryAdapter = WalStorageAdapter): Promise<void> {
  const storage = new Adapter({ dir, segmentBytes: 16 * 1024, fsync: 'never' });
  await storage.open();
  await storage.enqueue([{ queue: 'default', type: 'mail', payload: '"private"' }]).finally(() => storage.close());
}

function plant(folder: string, ...names: string[]): void {
  fs.mkdirSync(folder, { recursive: true });
  for (const name of names) fs.writeFileSync(join(folder, name), 'planted');
}

// Only CI requires Git, because a downloaded archive can be tested without it.
const isSkipped = process.env.CI !== 'true' && spawnSync('git', ['--version']).status !== 0;

(isSkipped ? describe.skip : describe)(isSkipped ? 'Git (needs git)' : 'Git', () => {
  it("sees the project's files in a new data directory, but none of orchd's", async () => {
    await storeJob();
    const names = [segmentName(9), spareName(9), brokenName(9, 4096), RECORDS_NAME, MIGRATED_NAME];
    plant(dir, ...names, ...names.map(draftName), 'LOCK.guard', 'RECORDS.csv', 'wal-notes.log');
    plant(join(dir, 'seed'), RECORDS_NAME);
    expect(visibleToGit()).toEqual(['data/RECORDS.csv', 'data/seed/RECORDS', 'data/wal-notes.log']);
  });

  it('sees nothing in a shared directory, or in the root of a new volume', async () => {
    plant(join(dir, 'lost+found'));
    await storeJob(SharedDirectoryAdapter);
    expect(visibleToGit()).toEqual([]);
  });

  it('sees only the placeholder in a directory that the project has prepared', async () => {
    plant(dir, '.gitkeep');
    await storeJob();
    expect(visibleToGit()).toEqual(['data/.gitkeep']);
  });

  it('sees neither a backup nor a salvaged log', async () => {
    await storeJob();
    await backup(dir, join(root, 'copy'));
    await salvage(dir, join(root, 'salvaged'));
    expect(visibleToGit()).toEqual([]);
  });

  it('sees the log if .gitignore cannot be written, which does not prevent a start', async () => {
    jest.spyOn(fs.promises, 'writeFile').mockRejectedValue(new Error('EPERM'));
    await storeJob();
    expect(visibleToGit()).toContain(`data/${segmentName(1)}`);
  });
});

describe('the .gitignore file', () => {
  it("is not added to a directory that has the project's files", async () => {
    plant(dir, 'package.json');
    await storeJob();
    expect(fs.readdirSync(dir)).not.toContain('.gitignore');
  });

  it('is not changed by a start, a failed backup or a successful backup', async () => {
    const to = join(root, 'copy');
    for (const folder of [dir, to]) plant(folder, '.gitignore');
    await storeJob();
    const interrupt = () => {
      throw new Error('interrupted');
    };
    await expect(backup(dir, to, interrupt)).rejects.toThrow('interrupted');
    await backup(dir, to);
    for (const folder of [dir, to]) expect(fs.readFileSync(join(folder, '.gitignore'), 'utf8')).toBe('planted');
  });
});
