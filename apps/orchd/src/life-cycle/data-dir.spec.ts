import { existsSync, mkdirSync, mkdtempSync, rmSync, statSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { prepareDataDir } from './data-dir.js';
import { EXIT } from './exit-codes.js';

/** Windows has no permission bits, and would create /proc like any other directory. */
const itOnUnix = process.platform === 'win32' ? it.skip : it;

describe('the data directory', () => {
  let root: string;
  beforeEach(() => {
    root = mkdtempSync(join(tmpdir(), 'orchd-data-dir-'));
  });
  afterEach(() => rmSync(root, { recursive: true }));

  itOnUnix('is created with its parents, readable only by its owner', () => {
    const dir = join(root, 'a/b/c');
    prepareDataDir(dir);
    prepareDataDir(dir);
    expect(statSync(dir).mode & 0o777).toBe(0o700);
  });

  it('is removed again if startup fails for another reason and no process uses it', () => {
    const parent = join(root, 'a');
    prepareDataDir(join(parent, 'b/c'))();
    expect(existsSync(parent)).toBe(false);
    const undo = prepareDataDir(join(parent, 'b/c'));
    mkdirSync(join(parent, 'b/other'));
    undo();
    expect(existsSync(join(parent, 'b/other'))).toBe(true);
    expect(existsSync(join(parent, 'b/c'))).toBe(false);
    prepareDataDir(parent)();
    expect(existsSync(parent)).toBe(true);
  });

  it('is rejected if the path is a file', () => {
    const file = join(root, 'file');
    writeFileSync(file, '');
    for (const dir of [file, join(file, 'below')]) {
      expect(() => prepareDataDir(dir)).toThrow(expect.objectContaining({ exitCode: EXIT.storageFailed }));
    }
  });

  itOnUnix('is rejected, not retried forever, if it cannot be created', () => {
    expect(() => prepareDataDir('/proc/orchd/data')).toThrow(expect.objectContaining({ exitCode: EXIT.storageFailed }));
  });
});
