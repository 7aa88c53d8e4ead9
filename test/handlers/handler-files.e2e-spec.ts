import { execFile } from 'node:child_process';
import { symlinkSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { pathToFileURL } from 'node:url';
import { promisify } from 'node:util';
import { describe, expect, it } from '@jest/globals';
import { ServiceFixture } from '../harness/index.js';

const ORCHD = pathToFileURL(join(import.meta.dirname, '../../dist/queue/standalone/index.js')).href;
const PLACE = `export const handle = async () => ((await import('node:worker_threads')).isMainThread ? 'process' : 'thread');`;
const orchd = new ServiceFixture();

/** Returns a program that prints the distinct results of four jobs. It is valid as CommonJS and as an ES module. */
function application(file: string): string {
  return `import('${ORCHD}').then(async ({ createQueue }) => {
    const job = (await import('node:url')).pathToFileURL('${file}');
    const queue = await createQueue({ storage: 'memory', threads: 1, handlers: { job } });
    console.log(...new Set(await Promise.all([1, 2, 3, 4].map(() => queue.enqueueAndWait({ type: 'job' })))));
    await queue.close();
  });`;
}

async function outputOf(files: Record<string, string>, ...args: string[]): Promise<string> {
  const cwd = orchd.folder();
  for (const [name, text] of Object.entries(files)) writeFileSync(join(cwd, name), text);
  symlinkSync('app.mjs', join(cwd, 'link.mjs'));
  const { stdout, stderr } = await promisify(execFile)(process.execPath, args, { cwd });
  return (stdout + stderr).trim();
}

describe('a handler in a file without runIn', () => {
  it.each([
    ['-e', []],
    ['--eval', ['--input-type', 'module']],
  ])('runs in a process that inherits other flags, but does not repeat the program of %s', async (flag, others) => {
    const files = { 'job.mjs': `export const handle = () => process.execArgv.join(' ');` };
    const program = `if (process.env.IS_STARTED) console.log('again'); else { process.env.IS_STARTED = '1'; ${application('job.mjs')} }`;
    expect(await outputOf(files, ...others, flag, program, '--title', 'shop')).toBe('--title shop');
  });

  it('runs in at most as many processes as the option threads allows', async () => {
    // The pause gives the pool the time to start more processes.
    const job = 'export const handle = () => new Promise((resolve) => setTimeout(resolve, 300, process.pid));';
    expect(await outputOf({ 'app.mjs': application('job.mjs'), 'job.mjs': job }, 'app.mjs')).toMatch(/^\d+$/);
  });

  it.each(['app.mjs', 'link.mjs', '.'])('runs in a thread if it is the entry file of `node %s`', async (entry) => {
    const app = `${PLACE} if ((await import('node:worker_threads')).isMainThread) ${application('app.mjs')}`;
    expect(await outputOf({ 'app.mjs': app, 'package.json': '{"main":"app.mjs"}' }, entry)).toBe('thread');
  });

  it.each([true, false])("starts no workers if it imports the application's queue (autoStart: %s)", async (autoStart) => {
    const files = {
      'queue.mjs': `import { createQueue } from '${ORCHD}';
        const handlers = { job: new URL('job.mjs', import.meta.url), other: () => null };
        export const queue = await createQueue({ storage: 'memory', handlers, autoStart: ${autoStart} });
        if (${!autoStart}) queue.workerPool.start();`,
      'job.mjs': `import { queue } from './queue.mjs';
        export async function handle() {
          const [{ id }] = await queue.internals.storage.enqueue([{ queue: 'default', type: 'other', payload: 'null' }]);
          return (await queue.waitFor(id, { timeoutMs: 300 })).state;
        }`,
      'app.mjs': `import { queue } from './queue.mjs';
        console.log(await queue.enqueueAndWait({ type: 'job' }));
        await queue.close();`,
    };
    expect(await outputOf(files, 'app.mjs')).toBe('ready');
  });

  it('cannot enqueue a job into its own copy of a memory storage, where nothing would run it', async () => {
    const files = {
      'queue.mjs': `import { createQueue } from '${ORCHD}';
        export const queue = await createQueue({ storage: 'memory', handlers: { job: new URL('job.mjs', import.meta.url), other: () => null } });`,
      'job.mjs': `import { queue } from './queue.mjs';
        export const handle = () => queue.enqueue({ type: 'other' }).then(() => 'accepted', (error) => error.message);`,
      'app.mjs': `import { queue } from './queue.mjs';
        console.log(await queue.enqueueAndWait({ type: 'job' }));
        await queue.close();`,
    };
    expect(await outputOf(files, 'app.mjs')).toMatch(/^storage: .*Use a shared storage/);
  });

  it('can enqueue through its copy of a remote storage, although the service keeps its jobs in memory', async () => {
    const { url } = await orchd.start({ flags: ['--storage', 'memory', '--role', 'api', '--remote-types', 'job,other'] });
    const files = {
      'queue.mjs': `import { createQueue } from '${ORCHD}';
        const handlers = { job: new URL('job.mjs', import.meta.url), other: () => 'ran' };
        export const queue = await createQueue({ storage: 'remote', remoteUrl: '${url}', handlers });`,
      'job.mjs': `import { queue } from './queue.mjs';
        export const handle = () => queue.enqueueAndWait({ type: 'other' }).catch((error) => error.message);`,
      'app.mjs': `import { queue } from './queue.mjs';
        console.log(await queue.enqueueAndWait({ type: 'job' }));
        await queue.close();`,
    };
    expect(await outputOf(files, 'app.mjs')).toBe('ran');
  });
});
