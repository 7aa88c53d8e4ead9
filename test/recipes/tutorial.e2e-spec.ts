import { expect, it } from '@jest/globals';
import { execFile } from 'node:child_process';
import { mkdirSync, readFileSync, symlinkSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { promisify } from 'node:util';
import { eventually, ServiceFixture } from '../harness/index.js';

const ROOT = join(import.meta.dirname, '../..');
const TUTORIAL = readFileSync(join(ROOT, 'docs/getting-started/tutorial.md'), 'utf8');
const [handler, start, ...steps] = Array.from(TUTORIAL.matchAll(/^```(\w+)\n(.*?)\n```$/gms), ([, language, code]) => ({
  language: language!,
  code: code!,
}));

const fixture = new ServiceFixture();

/** Links the built package and its command where npm would put them. test/install covers the installation from a tarball. */
function linkCommand(cwd: string): void {
  mkdirSync(join(cwd, 'node_modules/.bin'), { recursive: true });
  writeFileSync(join(cwd, 'package.json'), '{}');
  writeFileSync(join(cwd, 'orchd'), `#!/bin/sh\nexec "${process.execPath}" "${join(ROOT, 'dist/service/main.js')}" "$@"\n`, {
    mode: 0o755,
  });
  symlinkSync(join(cwd, 'orchd'), join(cwd, 'node_modules/.bin/orchd'));
  symlinkSync(ROOT, join(cwd, 'node_modules/orchd'));
}

it('the steps of docs/getting-started/tutorial.md print what it shows, and their results survive a restart', async () => {
  const cwd = fixture.folder();
  linkCommand(cwd);
  const handlerFile = join(cwd, /^\/\/ (.*)/.exec(handler!.code)![1]!);
  mkdirSync(dirname(handlerFile));
  writeFileSync(handlerFile, handler!.code);
  const launch = () => fixture.launchBare({ cwd, flags: [...start!.code.replace('npx orchd ', '').split(' '), '--port', '0'] }).ready();
  const service = await launch();

  let output = '';
  for (const { language, code } of steps) {
    if (language === 'sh') {
      const script = code.replaceAll('localhost:8080', `127.0.0.1:${service.port}`);
      ({ stdout: output } = await promisify(execFile)('sh', ['-c', script], { cwd, env: { ...process.env, ORCHD_URL: service.url } }));
    } else {
      for (const line of code.split('\n')) expect(output).toContain(line);
    }
  }

  const doneJobs = async (from: typeof service) => (await from.call<{ jobs: unknown[] }>('GET', '/jobs?state=done')).body.jobs.length;
  // The schedule adds a sixth job if the test runs at 09:00 in Berlin.
  await eventually('five done jobs', async () => (await doneJobs(service)) >= 5);
  expect((await service.call('GET', '/dashboard')).status).toBe(200);
  expect(await service.stop()).toEqual({ code: 0, signal: null });
  const restarted = await launch();
  expect(await doneJobs(restarted)).toBeGreaterThanOrEqual(5);
  expect((await restarted.call('GET', '/schedules/digest')).status).toBe(200);
}, 300_000);
