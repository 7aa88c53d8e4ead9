import { afterEach, beforeEach, expect, it } from '@jest/globals';
import { cpSync, mkdtempSync, readFileSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { run } from './install-fixture.js';

const ROOT = join(import.meta.dirname, '../..');

let cwd: string;
beforeEach(() => {
  cwd = mkdtempSync(join(tmpdir(), 'orchd-publishing-'));
  for (const name of ['package.json', 'README.md', 'scripts'])
    cpSync(join(ROOT, name), join(cwd, name), { recursive: true, filter: (path) => !path.endsWith('node_modules') });
});
afterEach(() => rmSync(cwd, { recursive: true }));

it('the published README installs by name', async () => {
  await run(cwd, process.execPath, 'scripts/published-readme.mjs');
  const readme = readFileSync(join(cwd, 'README.md'), 'utf8');
  expect(readme).toContain('npm install orchd ');
  expect(readme).not.toMatch(/registry\s+yet|\.tgz/);
  expect(readme.match(/(?<=ORCHD_STORAGE=.*)np\w \w+$/gm)).toEqual(['npx orchd', 'npx orchd']);
});

it('a clone cannot be published', () =>
  expect(run(cwd, 'npm', 'run', '--silent', 'prepublishOnly')).rejects.toThrow('Follow docs/internals/releasing.md'));
