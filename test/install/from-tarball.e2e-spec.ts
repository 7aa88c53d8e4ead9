import { beforeAll, expect, it } from '@jest/globals';
import { mkdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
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

it('npm install of the tarball gives a working command and the @orchd/* aliases in a tree that npm finds valid, also after npm ci', async () => {
  const cwd = install.emptyFolder('from-tarball');
  const program = "console.log(require('@orchd/storage/memory') === require('orchd/storage/memory'))";
  for (const command of [['install', release.tarball], ['ci']]) {
    await run(cwd, 'npm', ...command, ...QUIET);
    expect(await run(cwd, 'npm', 'ls', '--all')).toContain('@orchd/queue');
    expect(await run(cwd, process.execPath, '--eval', program)).toBe('true\n');
  }
  await install.expectWorking(join(cwd, 'node_modules/.bin/orchd'));
});

/** Packs a package that declares an alias as version 0.9.0 did. Building that release would take minutes. */
async function packOldLayout(folder: string): Promise<string> {
  const version = '0.9.0';
  const aliases = { optionalDependencies: { '@orchd/queue': 'file:dist/names/queue' }, acceptDependencies: { '@orchd/queue': '*' } };
  mkdirSync(join(folder, 'dist/names/queue'), { recursive: true });
  writeFileSync(join(folder, 'dist/names/queue/package.json'), JSON.stringify({ name: '@orchd/queue', version }));
  writeFileSync(join(folder, 'package.json'), JSON.stringify({ name: 'orchd', version, ...aliases }));
  await run(folder, 'npm', 'pack', ...QUIET);
  return join(folder, `orchd-${version}.tgz`);
}

it.each(['tarball', 'git'])('npm upgrades an installed version from %s, and rolls back after an uninstall', async (source) => {
  const cwd = install.emptyFolder(`upgrade-from-${source}`);
  const old = await packOldLayout(install.emptyFolder(`old-for-${source}`));
  const aliasVersionAfter = async (spec: string) => {
    await run(cwd, 'npm', 'install', '--prefer-offline', ...QUIET, spec);
    return (await run(cwd, process.execPath, '--print', "require('@orchd/queue/package.json').version")).trim();
  };
  expect(await aliasVersionAfter(old)).toBe('0.9.0');
  expect(await aliasVersionAfter(source === 'git' ? `git+file://${install.repository}#release` : release.tarball)).toBe(release.version);
  await run(cwd, 'npm', 'uninstall', ...QUIET, 'orchd');
  expect(await aliasVersionAfter(old)).toBe('0.9.0');
});
