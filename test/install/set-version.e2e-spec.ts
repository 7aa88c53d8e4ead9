import { afterEach, beforeEach, describe, expect, it } from '@jest/globals';
import { execFileSync } from 'node:child_process';
import { cpSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';

const ROOT = join(import.meta.dirname, '../..');
const FILES = [
  'scripts/set-version.mjs',
  'scripts/run.mjs',
  'package.json',
  'README.md',
  'deploy/orchd.yaml',
  'docs/openapi.json',
  'libs/queue/src/version.ts',
];
const RELEASED = '## 0.13.0\n\n- An old fix.\n';

describe('set-version.mjs', () => {
  let cwd: string;

  beforeEach(() => {
    cwd = mkdtempSync(join(tmpdir(), 'orchd-version-'));
    for (const file of FILES) cpSync(join(ROOT, file), join(cwd, file));
    execFileSync('git', ['init', '--quiet'], { cwd });
    execFileSync('git', ['add', '.'], { cwd });
  });

  afterEach(() => rmSync(cwd, { recursive: true }));

  function changelogAfter(before: string, ...versions: string[]): string {
    writeFileSync(join(cwd, 'CHANGELOG.md'), before);
    for (const version of versions) execFileSync(process.execPath, ['scripts/set-version.mjs', version], { cwd, stdio: 'pipe' });
    return readFileSync(join(cwd, 'CHANGELOG.md'), 'utf8');
  }

  it('renames "Unreleased" for a release, but not for its candidate', () => {
    const notes = `\n\n- A new fix.\n\n${RELEASED}`;
    expect(changelogAfter(`## Unreleased${notes}`, '1.0.0-rc.1', '1.0.0')).toBe(`## 1.0.0${notes}`);
  });

  it('does not claim that a patch without notes changes nothing', () => {
    expect(changelogAfter(RELEASED, '0.13.1')).toBe(RELEASED);
  });

  it('adds one section for a release without changes, even if it runs twice', () => {
    expect(changelogAfter(RELEASED, '1.0.0', '1.0.0')).toBe(`## 1.0.0\n\nThis version behaves like 0.13.0.\n\n${RELEASED}`);
  });
});
