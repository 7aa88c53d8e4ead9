import { afterEach, beforeEach, expect, it } from '@jest/globals';
import { copyFileSync, cpSync, mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { run } from './install-fixture.js';

const ROOT = join(import.meta.dirname, '../..');
const manifest = JSON.parse(readFileSync(join(ROOT, 'package.json'), 'utf8')) as { version: string };

let cwd: string;
beforeEach(() => {
  cwd = mkdtempSync(join(tmpdir(), 'orchd-tarball-'));
});
afterEach(() => rmSync(cwd, { recursive: true }));

/** Converts a tarball that has only the manifest and the README. */
async function convert(repository: string | undefined): Promise<void> {
  mkdirSync(join(cwd, 'package'));
  writeFileSync(join(cwd, 'package/package.json'), JSON.stringify({ ...manifest, scripts: undefined, repository }));
  copyFileSync(join(ROOT, 'README.md'), join(cwd, 'package/README.md'));
  await run(cwd, 'tar', '-czf', 'packed.tgz', 'package');
  await run(cwd, process.execPath, join(ROOT, 'scripts/registry-tarball.mjs'), 'packed.tgz', '.');
}

it("a registry's tarball has no file: path, and its README installs by name", async () => {
  await convert('git+https://git.example/orchd.git');
  const read = (file: string) => run(cwd, 'tar', '-xzOf', `orchd-${manifest.version}.tgz`, `package/${file}`);
  expect(await read('package.json')).not.toMatch(/file:|@orchd/);
  expect(await read('package.json')).toContain('fs-native-extensions');
  expect(await read('README.md')).toContain('npm install orchd ');
  expect(await read('README.md')).not.toMatch(/registry\s+yet|\.tgz/);
  expect((await read('README.md')).match(/(?<=ORCHD_STORAGE=.*)np\w \w+$/gm)).toEqual(['npx orchd', 'npx orchd']);
});

it("a registry's tarball requires the address of the repository", () => expect(convert(undefined)).rejects.toThrow('needs "repository"'));

it('lets only a fork with its own name or registry publish a clone', async () => {
  cpSync(join(ROOT, 'scripts'), join(cwd, 'scripts'), { recursive: true, filter: (path) => !path.endsWith('node_modules') });
  const check = (fork: object) => {
    writeFileSync(join(cwd, 'package.json'), JSON.stringify({ ...manifest, ...fork }));
    return run(cwd, 'npm', 'run', '--silent', 'prepublishOnly');
  };
  await expect(check({})).rejects.toThrow('Follow "Releasing"');
  await expect(check({ name: '@shop/orchd' })).resolves.toBe('');
  await expect(check({ publishConfig: { registry: 'http://127.0.0.1:1/' } })).resolves.toBe('');
});
