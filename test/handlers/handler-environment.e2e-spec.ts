import { execFile } from 'node:child_process';
import { mkdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { pathToFileURL } from 'node:url';
import { promisify } from 'node:util';
import { describe, expect, it } from '@jest/globals';
import { ServiceFixture } from '../harness/index.js';

const ORCHD = pathToFileURL(join(import.meta.dirname, '../../dist/queue/standalone/index.js')).href;
const ROWS = `export function handle() { for (let i = 0; i < 5000; i++) console.log('row', 'x'.repeat(80)); return 'done'; }`;
const orchd = new ServiceFixture();

interface Application {
  /** The source of the handler's file. */
  readonly job?: string;
  readonly options?: object;
  readonly queue?: object;
  readonly files?: Record<string, string>;
}

/** Returns a program that prints the result of one job to stderr, or else the first error that the pool logs. */
function program(file: string, { options, queue }: Application = {}): string {
  return `const { createQueue } = await import('${ORCHD}');
    const job = { module: new URL('${file}', import.meta.url), ...${JSON.stringify(options)} };
    const { promise: logged, resolve: error } = Promise.withResolvers();
    const log = { debug() {}, warn() {}, error };
    const queue = await createQueue({ storage: 'memory', handlers: { job }, log, ...${JSON.stringify(queue)} });
    console.error(await Promise.race([logged, queue.enqueueAndWait({ type: 'job' })]));
    await queue.close();`;
}

/** Runs a shell command in a directory with `app.mjs` and `job.mjs`. Returns its stderr, followed by its stdout. */
async function outputOf(command: string, application: Application): Promise<string> {
  const cwd = orchd.folder();
  mkdirSync(join(cwd, 'elsewhere'));
  const files = { 'app.mjs': program('job.mjs', application), 'job.mjs': application.job ?? '', ...application.files };
  for (const [name, text] of Object.entries(files)) writeFileSync(join(cwd, name), text);
  const { stdout, stderr } = await promisify(execFile)('sh', ['-c', `node() { '${process.execPath}' "$@"; }; ${command}`], { cwd });
  return (stderr + stdout).trim();
}

describe.each(['process', 'thread'])('a handler in a %s', (runIn) => {
  const options = { runIn };

  it('writes all its output to a reader that starts late', async () => {
    // The reader starts after the time that a sandbox without pending output gets to close.
    const job = `import { writeFileSync } from 'node:fs'; ${ROWS}
      export function close() { setTimeout(() => writeFileSync('go', ''), 1600); }`;
    const reader = 'until [ -e go ]; do sleep 0.05; done; grep -c row';
    expect(await outputOf(`{ node app.mjs; touch go; } | { ${reader}; }`, { job, options })).toBe('done\n5000');
  });

  it.each([
    ['has exited', {}, 'true'],
    ['does not read within the grace period', { shutdownGraceMs: 0 }, 'until [ -e go ]; do sleep 0.05; done'],
  ])('does not keep the queue from closing if the reader %s', async (_title, queue, reader) => {
    expect(await outputOf(`{ node app.mjs; touch go; } | { ${reader}; }`, { job: ROWS, options, queue })).toBe('done');
  });

  it('lets a logger finish, and runs its exit hooks although a timer is left', async () => {
    const job = `setInterval(() => {}, 1000);
      process.on('exit', () => console.log('exit'));
      export const handle = () => 'done';
      export function close() { setTimeout(() => console.log('batch'), 1); }`;
    expect(await outputOf('node app.mjs', { job, options })).toBe('done\nbatch\nexit');
  });

  it("gets the application's arguments, and no settings of orchd", async () => {
    const job = `export const handle = () => process.argv.slice(2).join() + (process.env._ORCHD_SANDBOX ?? '');`;
    expect(await outputOf('node app.mjs send --dry-run', { job, options })).toBe('send,--dry-run');
  });

  it('is reported as the cause if it opens the data directory of its application', async () => {
    const queue = { storage: 'wal', dataDir: 'data' };
    const files = { 'app.mjs': `export const handle = () => 1; ${program('app.mjs', { options, queue })}` };
    expect(await outputOf('node app.mjs', { files })).toMatch(new RegExp(`app.mjs opens it again in a ${runIn}.*runIn: 'thread'`));
  });
});

describe('a handler in the entry file', () => {
  it('gets no arguments, which would start the application again', async () => {
    const app = `export const handle = () => process.argv.length; if (process.argv[2] === 'serve') { ${program('app.mjs')} }`;
    expect(await outputOf('node app.mjs serve', { files: { 'app.mjs': app } })).toBe('2');
  });
});

describe("the process of a handler and Node's flags", () => {
  it('does not read the env file again', async () => {
    const files = { '.env': 'SHOP=open', 'app.mjs': `process.chdir('elsewhere'); ${program('job.mjs')}` };
    expect(await outputOf('node --env-file .env app.mjs', { job: 'export const handle = () => process.env.SHOP;', files })).toBe('open');
  });

  it.each(['node --import ./preload.mjs', `NODE_OPTIONS='--import ./preload.mjs' node`])('runs the preload of %s once', async (node) => {
    const files = { 'preload.mjs': `import { writeSync } from 'node:fs'; writeSync(1, 'preload\\n');` };
    // The handler's own thread starts after the one that watches the parent, and runs no preload.
    const job = `import { once } from 'node:events'; import { Worker } from 'node:worker_threads';
      const thread = () => once(new Worker('', { eval: true, execArgv: [], env: {} }), 'exit');
      export const handle = () => thread().then(thread).then(() => 'done');`;
    expect(await outputOf(`${node} app.mjs`, { job, files })).toBe('done\npreload\npreload');
  });

  it.each(['node --max-old-space-size-percentage=75', `NODE_OPTIONS='--max-old-space-size-percentage 75' node`])(
    'keeps its memory limit under %s',
    async (node) => {
      const job = `import { getHeapStatistics } from 'node:v8'; export const handle = () => getHeapStatistics().heap_size_limit / 2 ** 20;`;
      const options = { resourceLimits: { maxOldGenerationSizeMb: 64, maxYoungGenerationSizeMb: 3 } };
      const limitMb = Number(await outputOf(`${node} app.mjs`, { job, options }));
      expect(limitMb).toBeGreaterThan(60);
      expect(limitMb).toBeLessThan(70);
    },
  );

  const PERMISSIONS = ['--allow-child-process', '--allow-worker', '--allow-net'];
  it.each(PERMISSIONS)('is reported to need %s under --permission', async (missing) => {
    const flags = PERMISSIONS.filter((flag) => flag !== missing).join(' ');
    const output = await outputOf(`node --no-warnings --permission --allow-fs-read='*' ${flags} app.mjs`, {});
    expect(output).toMatch(new RegExp(`^the process of 'job' could not be started: .*${missing}`));
  });
});
