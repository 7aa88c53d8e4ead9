import { describe, it } from '@jest/globals';
import { join } from 'node:path';
import { InstallFixture, QUIET, run } from './install-fixture.js';

const install = new InstallFixture();
const url = `git+file://${install.repository}`;

describe('npm install of a git URL, which builds there,', () => {
  it('gives a working command and the modules, in a tree that npm finds valid', async () => {
    const cwd = install.emptyFolder('from-git');
    await run(cwd, 'npm', 'install', ...QUIET, url);
    await install.expectWorking(join(cwd, 'node_modules/.bin/orchd'));
    await run(cwd, 'npm', 'install', ...QUIET, '@nestjs/common', '@nestjs/core', 'reflect-metadata', 'rxjs');
    await run(cwd, process.execPath, '--eval', "require('orchd/storage'); require('orchd/queue')");
    await run(cwd, 'npm', 'ls', '--all');
  });

  it('gives a working command with -g', () => install.expectWorkingGlobally(url));
});
