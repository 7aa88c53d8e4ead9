import { afterAll, afterEach, beforeAll, expect, it, jest } from '@jest/globals';
import { spawnSync } from 'node:child_process';
import { mkdirSync, mkdtempSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { Guide } from '../harness/guide.js';
import { eventually, freePort, ServiceProcess } from '../harness/index.js';

jest.setTimeout(300_000);

const NODE_MODULES = join(import.meta.dirname, '../../node_modules');
const guide = new Guide('guides/web-and-worker.md');

/** The files of `nest new` that the page relies on. */
const TEMPLATE = {
  'package.json': '{ "type": "module" }',
  'tsconfig.build.json': JSON.stringify({
    compilerOptions: {
      module: 'nodenext',
      target: 'es2023',
      rootDir: 'src',
      outDir: 'dist',
      types: ['node'],
      strict: true,
      isolatedModules: true,
      skipLibCheck: true,
      experimentalDecorators: true,
      emitDecoratorMetadata: true,
    },
  }),
  'src/app.controller.ts': "import { Controller } from '@nestjs/common'; @Controller() export class AppController {}",
  'src/app.service.ts': 'export class AppService {}',
};

let project: string;
const processes: ServiceProcess[] = [];

/** Runs Node in the project. Throws if it fails. */
function run(...args: string[]): void {
  const { status, stdout, stderr } = spawnSync(process.execPath, args, { cwd: project, encoding: 'utf8' });
  if (status !== 0) throw new Error(stdout + stderr);
}

/** Starts an entry point, and resolves when its readiness probe passes. */
async function start(entry: 'main' | 'worker') {
  const port = await freePort();
  const env = { [entry === 'main' ? 'PORT' : 'WORKER_PORT']: String(port) };
  const child = new ServiceProcess({ command: [process.execPath, `dist-worker/${entry}.js`], flags: [], env, cwd: project });
  processes.push(child);
  const url = `http://127.0.0.1:${port}`;
  const isReady = () =>
    fetch(`${url}/readyz`).then(
      ({ ok }) => ok,
      () => false,
    );
  const hasExited = child.exited.then(() => true);
  await eventually(`${entry} to be ready or exit`, () => Promise.race([hasExited, isReady()]));
  if (!(await isReady())) throw new Error(`${entry} has not started:\n${child.stdout}${child.stderr}`);
  return { child, url };
}

const get = async (url: string): Promise<unknown> => (await fetch(url)).json();

const post = (web: string, to: string) =>
  fetch(`${web}/mails`, { method: 'POST', headers: { 'content-type': 'application/json' }, body: JSON.stringify({ to }) });

/** Enqueues a mail, and resolves with the URL of its result. */
async function enqueue(web: string, to: string): Promise<string> {
  const response = await post(web, to);
  expect(response.status).toBe(201);
  return `${web}/mails/${((await response.json()) as { id: string }).id}`;
}

beforeAll(() => {
  project = mkdtempSync(join(tmpdir(), 'orchd-web-and-worker-'));
  mkdirSync(join(project, 'src'));
  symlinkSync(NODE_MODULES, join(project, 'node_modules'), 'junction');
  for (const [file, text] of Object.entries(TEMPLATE)) writeFileSync(join(project, file), text);
  for (const [, text, file] of guide.text.matchAll(/^```typescript\n(\/\/ (\S+)\n.*?)^```$/gms)) writeFileSync(join(project, file!), text!);
  const config = guide.quote(/--path (\S+)/);
  writeFileSync(join(project, config), guide.source(0, 'json'));
  run(join(NODE_MODULES, 'typescript-7/bin/tsc'), '--project', config);
});

afterEach(async () => {
  await Promise.all(processes.splice(0).map((child) => child.kill()));
  rmSync(join(project, 'data'), { recursive: true, force: true });
});

afterAll(() => rmSync(project, { recursive: true }));

it('the web process accepts a job before the worker starts, and only the worker runs it', async () => {
  const web = await start('main');
  const result = await enqueue(web.url, 'ada@example.org');
  expect((await post(web.url, 'no address')).status).toBe(400);

  const worker = await start('worker');
  expect(await get(result)).toEqual({ sent: true });
  expect(await get(`${worker.url}/readyz`)).toMatchObject({ details: { workers: { status: 'up', configured: 4 } } });
  expect((await fetch(`${worker.url}/healthz`)).status).toBe(200);

  await Promise.all([worker.child.stop(), web.child.stop()]);
  expect(worker.child.stdout).toContain('Sending mail to ada@example.org');
  expect(web.child.stdout).not.toContain('Sending mail');
});

it('a job still runs if it is enqueued after a kill of the worker that owned the directory', async () => {
  const worker = await start('worker');
  const web = await start('main');
  const before = await enqueue(web.url, 'ada@example.org');
  expect(await get(before)).toEqual({ sent: true });

  await worker.child.kill();
  expect(await get(before)).toEqual({ sent: true });
  const after = await enqueue(web.url, 'grace@example.org');
  await start('worker');
  expect(await get(after)).toEqual({ sent: true });
});
