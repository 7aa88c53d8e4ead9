import { describe, expect, it } from '@jest/globals';
import { execFileSync } from 'node:child_process';
import { readFileSync, writeFileSync } from 'node:fs';
import { availableParallelism } from 'node:os';
import { join } from 'node:path';
import { eventually, JobClient, ServiceFixture } from '../harness/index.js';

const EXAMPLES = join(import.meta.dirname, '../../examples/handlers');
const orchd = new ServiceFixture();

function folderWith(modules: Record<string, string>): string {
  const folder = orchd.folder();
  for (const [name, text] of Object.entries(modules)) writeFileSync(join(folder, name), text);
  return folder;
}

async function enqueue(
  client: JobClient,
  port: { post: (path: string, body: unknown) => Promise<unknown> },
  type: string,
  payload: unknown,
) {
  const { status, body } = (await port.post('/jobs', { type, payload })) as { status: number; body: { id: string } };
  expect(status).toBe(201);
  return client.reached(body.id, 'done');
}

describe('--handlers', () => {
  it('runs the example in a child process of the service', async () => {
    const service = await orchd.start({ flags: ['--handlers', EXAMPLES] });
    const job = await enqueue(new JobClient(service), service, 'text.count', { text: 'One two, two' });
    expect(job).toMatchObject({ result: { words: 3, counts: { one: 1, two: 2 } } });
    expect(await service.stop()).toEqual({ code: 0, signal: null });
  });

  it('runs a TypeScript file, unless it has been compiled', async () => {
    const folder = folderWith({
      'typed.ts': `export const type: string = 'typed'; export const handle = (): string => 'stripped';`,
      'built.ts': `enum Kind { built } export const type = 'built';`,
      'built.mjs': `export const type = 'built'; export const handle = () => 'compiled';`,
    });
    const service = await orchd.start({ flags: ['--handlers', folder] });
    const jobs = await Promise.all(['typed', 'built'].map((type) => enqueue(new JobClient(service), service, type, null)));
    expect(jobs).toMatchObject([{ result: 'stripped' }, { result: 'compiled' }]);
    expect(service.stdout + service.stderr).not.toContain('built.ts');
  });

  it('runs handlers in at most --threads processes, and for at most --timeout-ms', async () => {
    const folder = folderWith({ 'hang.mjs': `export const type = 'hang'; export const handle = () => new Promise(() => {});` });
    const service = await orchd.start({ flags: ['--handlers', folder, '--threads', '1', '--timeout-ms', '1s', '--max-attempts', '1'] });
    const client = new JobClient(service);
    const ids = [await client.accepted({ type: 'hang' }), await client.accepted({ type: 'hang' })];
    const [first, second] = await Promise.all(ids.map((id) => client.reached(id, 'dead')));
    expect([first, second]).toMatchObject([{ error: { code: 'timeout' } }, { error: { code: 'timeout' } }]);
    expect(Number(second!.finished_at) - Number(first!.finished_at)).toBeGreaterThan(500);
  });

  it('uses the valid modules of a directory, and logs one line for each invalid one', async () => {
    const good = `export const type = 'good'; export const handle = () => process.ppid;`;
    const service = await orchd.start({
      flags: ['--handlers'].concat(
        folderWith({
          'a-throws.mjs': `throw new Error('no key is set');`,
          'b-exits.mjs': `process.exit(0);`,
          'c-nameless.mjs': `export const handle = () => 1;`,
          'd-syntax.mjs': `export const type = ;`,
          'e-good.mjs': good,
          'f-again.mjs': good,
          'g-options.mjs': `export const type = 'odd'; export const options = { timeoutMs: -1 }; export const handle = () => 1;`,
          'h-common.cjs': `module.exports = { type: 'common', handle: ({ payload }) => payload };`,
          'i-own.mjs': `export const type = 'cpu'; export const handle = () => 1;`,
          'j-idle.mjs': `export const type = 'idle';`,
          'k-typo.mjs': `export const type = 'typo'; export const options = { timeOutMs: 1 }; export const handle = () => 1;`,
          'l-function.mjs': `export const type = 'f'; export const options = { backoff() {} }; export const handle = () => 1;`,
          'm-bare.mjs': `throw Object.create(null);`,
          'n-word.mjs': `(await import('node:worker_threads')).parentPort.postMessage(null); export const type = 'n'; export const handle = () => 1;`,
          'o-class.mjs': `export const type = 'class'; export default class { handle() {} }`,
          '_helper.mjs': `throw new Error('never loaded');`,
          'notes.txt': 'no module',
          'mail.tsx': good,
        }),
      ),
    });
    const client = new JobClient(service);
    expect(await enqueue(client, service, 'good', null)).toMatchObject({ result: service.pid });
    expect(await enqueue(client, service, 'common', { a: 1 })).toMatchObject({ result: { a: 1 } });
    expect(await service.post('/jobs', { type: 'odd' })).toMatchObject({ status: 400, body: { fields: { type: expect.anything() } } });

    const lines = service.stdout.split('\n').filter((line) => line.includes('is not used'));
    for (const [name, reason] of [
      ['a-throws.mjs', 'no key is set'],
      ['b-exits.mjs', 'exited while loading'],
      ['c-nameless.mjs', 'does not export a string `type`'],
      ['d-syntax.mjs', 'Unexpected token'],
      ['f-again.mjs', 'already has a handler'],
      ['i-own.mjs', `a built-in type`],
      ['j-idle.mjs', 'does not export a function `handle`'],
      ['k-typo.mjs', 'timeOutMs'],
      ['g-options.mjs', 'timeoutMs'],
      ['l-function.mjs', '`options` contain a value that is not plain data'],
      ['m-bare.mjs', 'it threw'],
      ['n-word.mjs', 'does not export a string `type`'],
      ['o-class.mjs', 'does not export a function `handle`'],
    ] as const) {
      expect(lines.filter((line) => line.includes(name) && line.includes(reason))).toHaveLength(1);
    }
    expect(lines).toHaveLength(13);
    expect(service.log).toContainEqual(
      expect.objectContaining({ level: 'warn', msg: expect.stringMatching(/^skipped in .*: mail\.tsx \(.+\)$/) }),
    );
  });

  it('loads at most one module per core at a time, so that none times out because of the others', async () => {
    const cores = availableParallelism();
    const loads = join(orchd.folder(), 'loads');
    const module = (type: string): string =>
      `import { appendFileSync } from 'node:fs'; import { setTimeout } from 'node:timers/promises';
       const note = (sign) => appendFileSync(${JSON.stringify(loads)}, sign);
       note('+'); await setTimeout(20); note('-');
       export const type = '${type}'; export const handle = () => 1;`;
    const modules = Array.from({ length: 4 * cores }, (_, i) => [`m${i}.mjs`, module(`type${i}`)]);
    await orchd.start({ flags: ['--handlers', folderWith(Object.fromEntries(modules))] });
    const signs = readFileSync(loads, 'utf8');
    expect(signs).toHaveLength(8 * cores);
    let [now, most] = [0, 0];
    for (const sign of signs) most = Math.max(most, (now += sign === '+' ? 1 : -1));
    expect(most).toBeLessThanOrEqual(cores);
  });

  it('slows down a thread that prints a lot, so that no output piles up in memory and no line is torn', async () => {
    const lines = 20_000;
    const source = `export const type = 'printer', options = { runIn: 'thread' };
      export const handle = (job, ctx) => { for (let i = 0; i < ${lines}; i++) { console.log('x'.repeat(500)); ctx.heartbeat(); } return process.stdout.writableLength; }`;
    const service = await orchd.start({ flags: ['--handlers', folderWith({ 'printer.mjs': source })] });
    expect(await enqueue(new JobClient(service), service, 'printer', null)).toMatchObject({ result: 0 });
    await service.stop();
    const printed = service.stdout.split('\n').filter((line) => line.includes('x'.repeat(100)));
    expect(printed).toHaveLength(lines);
    expect(printed.every((line) => line.length === 500)).toBe(true);
  });

  it('stops in time although a thread is blocked in native code, and releases its job', async () => {
    const [folder, dataDir] = [orchd.folder(), orchd.folder()];
    const fifo = join(orchd.folder(), 'fifo');
    execFileSync('mkfifo', [fifo]);
    const body = `ctx.log('in'); readFileSync(${JSON.stringify(fifo)});`;
    const source = `import { readFileSync } from 'node:fs'; export const type = 'stuck', options = { runIn: 'thread' }; export const handle = (job, ctx) => { ${body} };`;
    writeFileSync(join(folder, 'stuck.mjs'), source);
    const service = await orchd.start({ dataDir, flags: ['--handlers', folder, '--shutdown-grace-ms', '0'] });
    const client = new JobClient(service);
    const id = await client.accepted({ type: 'stuck' });
    await eventually('the job to have begun', async () => (await client.get(id)).log!.length > 0);
    expect(await service.stop()).toEqual({ code: null, signal: 'SIGKILL' });
    expect(service.log).toContainEqual(expect.objectContaining({ msg: 'stopped' }));
    const next = new JobClient(await orchd.start({ dataDir, flags: ['--role', 'api'] }));
    expect(await next.get(id)).toMatchObject({ state: 'ready', attempts: 0, requeues: 0 });
  });

  it('applies the queue and limits of a handler in a process without workers, and also accepts types that have no module', async () => {
    const source = `export const type = 'mail.send'; export const options = { queue: 'mail', maxAttempts: 2 }; export const handle = () => 1;`;
    const client = new JobClient(await orchd.start({ flags: ['--role', 'api', '--handlers', folderWith({ 'mail.mjs': source })] }));
    expect(await client.get(await client.accepted({ type: 'mail.send' }))).toMatchObject({ queue: 'mail', max_attempts: 2 });
    expect(await client.get(await client.accepted({ type: 'unknown' }))).toMatchObject({ queue: 'default', max_attempts: 12 });
    expect((await client.stats()).workers.configured).toBe(0);
  });

  it('fails to start if the directory does not exist, before it listens', async () => {
    const service = orchd.launch({ flags: ['--handlers', join(orchd.folder(), 'none')] });
    expect(await service.exited).toEqual({ code: 78, signal: null });
  });
});
