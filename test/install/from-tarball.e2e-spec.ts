import { beforeAll, expect, it } from '@jest/globals';
import { existsSync, mkdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { byTier } from '../harness/index.js';
import { env, InstallFixture, QUIET, run } from './install-fixture.js';
import { rehearseRelease, type Release } from './rehearse-release.js';

const install = new InstallFixture();
let release: Release;

beforeAll(async () => {
  release = await rehearseRelease(install.emptyFolder('release'), install.repository, env);
});

it('the release workflow publishes the package, and writes nothing in a dry run', () => {
  expect(release.published).toContain(`+ orchd@${release.version}`);
  expect(release.registryCalls.filter((line) => !line.startsWith('GET '))).toEqual([]);
});

it('npm install of the tarball gives a working command and the modules in a tree that npm finds valid, also after npm ci', async () => {
  const cwd = install.emptyFolder('from-tarball');
  const program = "console.log(require('orchd/storage/memory').MemoryStorageAdapter.name)";
  for (const command of [['install', release.tarball], ['ci']]) {
    await run(cwd, 'npm', ...command, ...QUIET);
    expect(await run(cwd, 'npm', 'ls', '--all')).toContain(`orchd@${release.version}`);
    expect(await run(cwd, process.execPath, '--eval', program)).toBe('MemoryStorageAdapter\n');
  }
  await install.expectWorking(join(cwd, 'node_modules/.bin/orchd'));
});

/** Packs a package that links `@orchd/queue` as version 1.1.0 does. Building that release would take minutes. */
async function packOldLayout(folder: string): Promise<string> {
  const version = '1.1.0';
  const path = `dist/names/${version}/queue`;
  const links = { optionalDependencies: { '@orchd/queue': `file:${path}` }, acceptDependencies: { '@orchd/queue': version } };
  mkdirSync(join(folder, path), { recursive: true });
  writeFileSync(join(folder, path, 'package.json'), JSON.stringify({ name: '@orchd/queue', version }));
  writeFileSync(join(folder, 'package.json'), JSON.stringify({ name: 'orchd', version, ...links }));
  await run(folder, 'npm', 'pack', ...QUIET);
  return join(folder, `orchd-${version}.tgz`);
}

it.each(byTier({ short: ['tarball'], full: ['tarball', 'git'] }))(
  'npm replaces an installed 1.1.0 and its links from %s, and rolls back',
  async (source) => {
    const cwd = install.emptyFolder(`upgrade-from-${source}`);
    const old = await packOldLayout(install.emptyFolder(`old-for-${source}`));
    const installedAfter = async (spec: string) => {
      await run(cwd, 'npm', 'install', '--prefer-offline', ...QUIET, spec);
      // A further install updates the links, which changes how npm replaces them.
      await run(cwd, 'npm', 'install', '--prefer-offline', ...QUIET);
      await run(cwd, 'npm', 'ls', '--all');
      return ['@orchd/queue', '.bin/orchd'].filter((name) => existsSync(join(cwd, 'node_modules', name)));
    };
    expect(await installedAfter(old)).toEqual(['@orchd/queue']);
    expect(await installedAfter(source === 'git' ? `git+file://${install.repository}#release` : release.tarball)).toEqual(['.bin/orchd']);
    expect(await installedAfter(old)).toEqual(['@orchd/queue']);
  },
);
