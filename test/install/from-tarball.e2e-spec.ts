import { beforeAll, expect, it } from '@jest/globals';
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
