import { beforeAll, describe, expect, it } from '@jest/globals';
import { execFile } from 'node:child_process';
import { once } from 'node:events';
import { existsSync, readFileSync, symlinkSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { describePostgres, PostgresServer } from '../../libs/storage/src/adapters/postgres/postgres-server.fixture.js';
import { call, eventually, freePort } from '../harness/index.js';
import { bundle, deployTraced, NEXT_PACKAGES, README_EXAMPLE, writeNextProject } from './bundled-project.js';
import { env, InstallFixture, QUIET, run } from './install-fixture.js';
import { writeNestProject, type Template } from './nest-project.js';
import { PLAIN_OUTPUT, PLAIN_SCRIPTS, PLAIN_TYPE_CHECK, writePlainProject } from './plain-project.js';
import { PRISMA_OFFLINE, PRISMA_PACKAGES, PRISMA_TYPE_CHECK, writePrismaProject } from './prisma-project.js';
import { rehearseRelease, type Release } from './rehearse-release.js';
import { writeWebpackProject } from './webpack-project.js';

const NEXT = 'node_modules/next/dist/bin/next';

const install = new InstallFixture();
const { repository } = install;
/** What the release workflow produces from that repository. */
let release: Release;

beforeAll(async () => {
  release = await rehearseRelease(install.emptyFolder('release'), repository, env);
});

interface NestProject {
  readonly cwd: string;
  readonly runner: string;
}

const nestProjects = new Map<Template, NestProject>();

/** Installs the release in a project of this Nest version, once for all tests. */
async function nestProject(template: Template): Promise<NestProject> {
  if (!nestProjects.has(template)) {
    const cwd = install.emptyFolder(template.replace(' ', '-'));
    const runner = writeNestProject(cwd, template);
    await run(cwd, 'npm', 'install', ...QUIET, release.tarball);
    nestProjects.set(template, { cwd, runner });
  }
  return nestProjects.get(template)!;
}

describe('npm install in an empty directory', () => {
  it('of the branch `release` needs no build', async () => {
    const cwd = install.emptyFolder('from-branch');
    await run(cwd, 'npm', 'install', ...QUIET, '--ignore-scripts', `git+file://${repository}#release`);
    await install.expectWorking(join(cwd, 'node_modules/.bin/orchd'));
  });

  it('of the tarball with -g gives a working command', () => install.expectWorkingGlobally(release.tarball));

  it.each(['tarball', 'git'])('is not even needed with npx: %s', async (source) => {
    const from = source === 'git' ? `git+file://${repository}#release` : release.tarball;
    expect(await run(install.emptyFolder(`npx-${source}`), 'npx', '--yes', `--package=${from}`, 'orchd', '--version')).toMatch(
      /^\d+\.\d+\.\d+(-\S+)?\n$/,
    );
  });
});

describe('a project without Nest, pg and ioredis', () => {
  let cwd: string;

  beforeAll(async () => {
    cwd = install.emptyFolder('plain');
    await run(cwd, 'npm', 'install', ...QUIET, release.tarball, 'typescript@5', '@types/node@26', 'vitest@4', ...NEXT_PACKAGES);
    for (const name of ['@nestjs', 'pg', 'ioredis']) expect(existsSync(join(cwd, 'node_modules', name))).toBe(false);
  });

  /** Runs a Next.js server during `use`, which gets a function that requests the greeting. */
  async function withNext(command: 'dev' | 'start', use: (greet: () => Promise<unknown>) => Promise<void>): Promise<void> {
    const port = await freePort();
    const server = execFile(process.execPath, [NEXT, command, '--hostname', '127.0.0.1', '--port', String(port)], { cwd, env });
    const exited = once(server, 'close');
    let printed = '';
    for (const output of [server.stdout!, server.stderr!]) output.on('data', (text: string) => (printed += text));
    try {
      await eventually('Next.js to listen', () => printed.includes('Ready') || server.exitCode !== null);
      await use(async () => {
        const response = await fetch(`http://127.0.0.1:${port}/hello`, { method: 'POST', headers: { connection: 'close' } });
        if (!response.ok) throw new Error(`Next.js answered ${response.status}:\n${printed}`);
        return response.json();
      });
    } finally {
      server.kill();
      await exited;
    }
  }

  it('runs a job with createQueue, and type-checks', async () => {
    writePlainProject(cwd);
    for (const script of PLAIN_SCRIPTS) expect(await run(cwd, process.execPath, script)).toBe(PLAIN_OUTPUT);
    await run(cwd, 'npx', 'tsc', ...PLAIN_TYPE_CHECK);
  });

  it('tests a handler with createTestQueue in Vitest', async () => {
    writePlainProject(cwd);
    expect(await run(cwd, 'npx', 'vitest', 'run', '--reporter=tap-flat')).toMatch(/^ok 1 .*sends a reminder/m);
  });

  it('runs the first example of the README as an esbuild bundle, without node_modules', async () => {
    const deployed = install.emptyFolder('bundle');
    await bundle(cwd, README_EXAMPLE, join(deployed, 'out.mjs'));
    expect(await run(deployed, process.execPath, 'out.mjs')).toBe('Hello, Ada\n');
  });

  it('runs a job after next build', async () => {
    writeNextProject(cwd);
    await run(cwd, process.execPath, NEXT, 'build');
    await withNext('start', async (greet) => expect(await greet()).toBe('Hello, Ada'));
  });

  it('runs the API and a handler file from the files that Next.js deploys', async () => {
    const deployed = install.emptyFolder('traced');
    await deployTraced(cwd, deployed);
    expect(await run(deployed, process.execPath, 'traced.mjs')).toBe('42 200 200 200\n');
  });

  it('runs only the edited handler after an edit in next dev', async () => {
    writeNextProject(cwd);
    const file = join(cwd, 'lib/queue.ts');
    await withNext('dev', async (greet) => {
      expect(await greet()).toBe('Hello, Ada');
      writeFileSync(file, readFileSync(file, 'utf8').replace('Hello', 'Welcome'));
      await eventually('the edited handler', async () => (await greet()) === 'Welcome, Ada');
      expect(await Promise.all([greet(), greet(), greet()])).toEqual(Array(3).fill('Welcome, Ada'));
    });
  });
});

it.each(['project', 'monorepo'])('a handler file runs with nest start --webpack in a %s', async (layout) => {
  const cwd = install.emptyFolder(`webpack-${layout}`);
  writeWebpackProject(cwd, layout === 'monorepo');
  symlinkSync(join((await nestProject('Nest 11')).cwd, 'node_modules'), join(cwd, 'node_modules'));
  expect(await run(cwd, 'npx', 'nest', 'start', '--webpack')).toContain('{"width":800}\n');
});

describe('the application of the README', () => {
  it.each<Template>(['Nest 10', 'Nest 11', 'Nest 12'])('runs in a project of %s, and so do its tests', async (template) => {
    const { cwd, runner } = await nestProject(template);
    await run(cwd, 'npx', 'tsc');
    const port = await freePort();
    const app = execFile(process.execPath, ['dist/main.js'], { cwd, env: { ...env, PORT: String(port) } });
    const ended = new Promise((resolve) => app.once('close', resolve));
    let printed = '';
    app.stdout!.on('data', (text: string) => (printed += text));
    try {
      await eventually('an answer', async () => (await call(port, 'POST', '/signups').catch(() => null))?.status === 201);
      await eventually('the mail', async () => printed.includes('sending mail to ada@example.org'));
    } finally {
      app.kill();
      await ended;
    }
    const { stdout } = await promisify(execFile)(process.execPath, ['dist/api.js'], {
      cwd,
      env: { ...env, ORCHD_API_TOKEN: 'a-token-of-16-letters' },
    });
    expect(stdout.split('\n').filter((line) => !line.startsWith('sending mail'))).toEqual([
      'express done 200 401',
      'fastify done 200 401',
      '',
    ]);
    await run(cwd, 'npx', runner, ...(runner === 'vitest' ? ['run'] : []));
  });
});

// Prisma is tested here, because it is too large to be a dev dependency.
describePostgres('a transaction of Prisma', () => {
  it('saves a job with its order, not after a rollback, survives a conflict, and keeps the types of a row in a step', async () => {
    const cwd = install.emptyFolder('prisma');
    writePrismaProject(cwd);
    await run(cwd, 'npm', 'install', ...QUIET, '--ignore-scripts', release.tarball, ...PRISMA_PACKAGES);
    await promisify(execFile)('npx', ['prisma', 'generate'], { cwd, env: { ...env, ...PRISMA_OFFLINE } });
    await run(cwd, 'npx', ...PRISMA_TYPE_CHECK);
    const server = await PostgresServer.start('fsync=off');
    const runBoth = async () =>
      [await run(cwd, process.execPath, 'main.mjs', server.url()), await run(cwd, process.execPath, 'rows.mjs', server.url())] as const;
    const [printed, copies] = await runBoth().finally(() => server.stop());
    expect(copies).toBe('6\n');
    const kept = [{ id: 'committed' }];
    expect(JSON.parse(printed)).toMatchObject({
      seen: [null, 'conflict', null, 'conflict', 'rolled-back', 'invalid_argument'],
      orders: kept,
      jobs: kept,
      errors: expect.stringMatching(/read-only[^]*Unknown argument[^]*invalid input syntax[^]*duplicate key/),
    });
    expect(printed).not.toContain('s3cret');
  });
});
