import { tryLock } from 'fs-native-extensions';
import fs from 'node:fs';
import os from 'node:os';
import path from 'node:path';
import { openLocked } from './file-lock.js';

describe('openLocked', () => {
  let file: string;
  const descriptors: number[] = [];

  beforeEach(() => {
    file = path.join(fs.mkdtempSync(path.join(os.tmpdir(), 'orchd-lock-')), 'LOCK');
  });
  afterEach(() => {
    for (const descriptor of descriptors.splice(0)) fs.closeSync(descriptor);
    fs.rmSync(path.dirname(file), { recursive: true });
  });

  async function takes(sharing: 'exclusive' | 'shared'): Promise<boolean> {
    const descriptor = await openLocked(file, sharing);
    if (descriptor !== undefined) descriptors.push(descriptor);
    return descriptor !== undefined;
  }

  it('admits one writer, or any number of readers', async () => {
    expect([await takes('exclusive'), await takes('exclusive'), await takes('shared')]).toEqual([true, false, false]);
    fs.closeSync(descriptors.pop()!);
    expect([await takes('shared'), await takes('shared'), await takes('exclusive')]).toEqual([true, true, false]);
  });

  it('excludes a process that takes only the lock of the addon, and is excluded by it', async () => {
    const released = fs.openSync(file, 'a+');
    descriptors.push(released);
    expect(tryLock(released, { shared: false })).toBe(true);
    expect(await takes('exclusive')).toBe(false);
    fs.closeSync(descriptors.pop()!);
    expect(await takes('exclusive')).toBe(true);
    const next = fs.openSync(file, 'a+');
    descriptors.push(next);
    expect(tryLock(next, { shared: false })).toBe(false);
  });

  it('creates no file for a reader', async () => {
    await expect(openLocked(file, 'shared')).rejects.toMatchObject({ code: 'ENOENT' });
  });
});
