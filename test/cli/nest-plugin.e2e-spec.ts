import { afterEach, beforeEach, expect, it } from '@jest/globals';
import { spawnSync } from 'node:child_process';
import { mkdirSync, mkdtempSync, readFileSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { eventually, ServiceProcess } from '../harness/index.js';

const ROOT = join(import.meta.dirname, '../..');
const ADVICE = 'Run `npm run build`';
// Without the name of a project, the CLI reads only the options at the top level.
const { compilerOptions } = JSON.parse(readFileSync(join(ROOT, 'nest-cli.json'), 'utf8')) as { compilerOptions: { plugins: string[] } };

/** The Nest CLI is not a dependency, so this script loads the plugin as the CLI does. */
const LOAD = `const { before } = require(require.resolve('${compilerOptions.plugins[0]}', { paths: ['node_modules'] }));`;
const STAMP = `
  const { digestOf, digestOfCompiledLibs, LIBS_STAMP } = require('./scripts/build-stamp.mjs');
  fs.writeFileSync(LIBS_STAMP, digestOf(['libs']) + digestOfCompiledLibs());`;

let workspace: string;
let watching: ServiceProcess | undefined;

const run = (script: string, cwd = workspace) => spawnSync(process.execPath, ['-e', script], { cwd, encoding: 'utf8' });

function write(file: string, text: string): void {
  mkdirSync(dirname(join(workspace, file)), { recursive: true });
  writeFileSync(join(workspace, file), text);
}

beforeEach(() => {
  workspace = mkdtempSync(join(tmpdir(), 'orchd-workspace-'));
  symlinkSync(join(ROOT, 'scripts'), join(workspace, 'scripts'), 'junction');
  mkdirSync(join(workspace, 'node_modules/.cache/orchd'), { recursive: true });
  write('libs/queue/src/index.ts', 'built');
  write('libs/queue/dist/index.js', 'built');
  expect(run(STAMP).status).toBe(0);
});

afterEach(async () => {
  await watching?.kill();
  rmSync(workspace, { recursive: true });
});

it('lets the Nest CLI compile this workspace after a build, and changes no source file', () => {
  expect(run(`${LOAD} console.log(before()()('source'));`, ROOT)).toMatchObject({ status: 0, stdout: 'source\n' });
});

it.each(['libs/queue/src/index.ts', 'libs/queue/dist/index.js'])('stops the Nest CLI if %s has changed since the build', (file) => {
  write(file, 'edited');
  expect(run(LOAD)).toMatchObject({ status: 1, stderr: expect.stringContaining(ADVICE) });
});

it('ignores an edit in a spec or in the service', () => {
  write('libs/queue/src/index.spec.ts', 'edited');
  write('apps/orchd/src/main.ts', 'edited');
  expect(run(LOAD).status).toBe(0);
});

it('reports an edit in watch mode, and again at the next compilation', async () => {
  const script = `${LOAD} process.on('SIGTERM', () => { before(); process.exit(); }); setInterval(() => {}, 1000); console.log('watching');`;
  const cli = (watching = new ServiceProcess({ command: [process.execPath, '-e', script], flags: [], cwd: workspace }));
  await eventually('the plugin to load', () => cli.stdout.includes('watching'));
  expect(cli.stderr).not.toContain(ADVICE);
  write('libs/queue/src/index.ts', 'edited');
  await eventually('the advice', () => cli.stderr.includes(ADVICE));
  await cli.stop();
  expect(cli.stderr.split(ADVICE)).toHaveLength(3);
});
