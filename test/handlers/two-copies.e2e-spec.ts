import { execFile } from 'node:child_process';
import { cp, mkdtemp, rm, symlink } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { jest } from '@jest/globals';

const ROOT = join(import.meta.dirname, '../..');

jest.setTimeout(300_000);

interface Findings {
  readonly classes: string[];
  readonly mismatches: string[];
}

describe('with two copies of the package', () => {
  let copy: string;

  beforeAll(async () => {
    copy = await mkdtemp(join(tmpdir(), 'orchd-copy-'));
    for (const name of ['dist', 'docs/openapi.json', 'package.json']) await cp(join(ROOT, name), join(copy, name), { recursive: true });
    await symlink(join(ROOT, 'node_modules'), join(copy, 'node_modules'));
  });

  afterAll(() => rm(copy, { recursive: true }));

  it('instanceof gives the same answers as with one, for every error class of every entry point', async () => {
    const { stdout } = await promisify(execFile)(process.execPath, [join(ROOT, 'test/harness/compare-errors.mjs'), ROOT, copy]);
    const { classes, mismatches } = JSON.parse(stdout) as Findings;
    expect(classes).toEqual(expect.arrayContaining(['OrchdError', 'JobSuspended', 'DiscardJob']));
    expect(mismatches).toEqual([]);
  });
});
