import { subscribe, unsubscribe } from 'node:diagnostics_channel';
import { execFileSync } from 'node:child_process';
import { closeSync, existsSync, openSync, readFileSync } from 'node:fs';
import { createRequire } from 'node:module';
import { availableParallelism } from 'node:os';
import { pathToFileURL } from 'node:url';
import type { Worker } from 'node:worker_threads';
import { SandboxFixture } from './sandbox.fixture.js';

const THREADS = 2;
const CORES = availableParallelism();

describe('Handler threads', () => {
  let fixture: SandboxFixture;
  const alive = new Set<Worker>();
  let most = 0;

  const onThread = (message: unknown): void => {
    const { worker } = message as { worker: Worker };
    alive.add(worker);
    most = Math.max(most, alive.size);
    worker.once('exit', () => alive.delete(worker));
  };

  beforeEach(async () => {
    most = 0;
    subscribe('worker_threads', onThread);
    fixture = await SandboxFixture.create({ heartbeatTimeoutMs: 200, threads: THREADS });
  });
  afterEach(async () => {
    await fixture.close();
    unsubscribe('worker_threads', onThread);
    expect(alive.size).toBe(0);
  });

  it('are limited by the option, however many workers there are, and are reused', async () => {
    fixture.handler('work', `export const handle = () => { const end = performance.now() + 2; while (performance.now() < end); return 1 }`);
    const ids = await Promise.all(Array.from({ length: 60 }, () => fixture.enqueue('work')));
    for (const id of ids) expect(await fixture.done(id)).toMatchObject({ starts: 1 });
    expect(most).toBe(THREADS);
  });

  it('default to the number of workers, so that jobs that wait do not block other queues', async () => {
    await fixture.close();
    fixture = await SandboxFixture.create({ queues: { reports: CORES + 1, mail: 1 } });
    const go = fixture.file('go');
    const source = `import { existsSync } from 'node:fs';
      export const handle = async () => { while (!existsSync(${JSON.stringify(go)})) await new Promise((r) => setTimeout(r, 5)) }`;
    fixture.handler('report', source, { queue: 'reports' });
    fixture.handler('mail', `export const handle = () => 'sent'`, { queue: 'mail' });
    const reports = await Promise.all(Array.from({ length: 2 * CORES + 2 }, () => fixture.enqueue('report')));
    await fixture.until(
      async () => (await fixture.storage.counts()).active === CORES + 1,
      () => 'all workers of the reports to be busy',
    );
    await fixture.done(await fixture.enqueue('mail'));
    fixture.touch('go');
    for (const id of reports) await fixture.done(id);
  });

  it('that compute are limited to one per core, and leave room for those that wait', async () => {
    await fixture.close();
    fixture = await SandboxFixture.create({ queues: { reports: 4 * CORES, mail: 1 } });
    const [begun, go] = [fixture.file('begun'), fixture.file('go')];
    const source = `import { appendFileSync, existsSync } from 'node:fs';
      export const handle = async () => { appendFileSync(${JSON.stringify(begun)}, 'x'); while (!existsSync(${JSON.stringify(go)})) await new Promise((r) => setTimeout(r, 5)) }`;
    fixture.handler('report', source, { queue: 'reports', cpuBound: true });
    fixture.handler('mail', `export const handle = () => 'sent'`, { queue: 'mail' });
    const reports = await Promise.all(Array.from({ length: 4 * CORES }, () => fixture.enqueue('report')));
    await fixture.until(
      () => existsSync(begun) && readFileSync(begun, 'utf8').length === CORES,
      () => 'a report for each core',
    );
    await fixture.done(await fixture.enqueue('mail'));
    expect(readFileSync(begun, 'utf8')).toHaveLength(CORES);
    fixture.touch('go');
    for (const id of reports) await fixture.done(id);
  });

  it('that compute leave the free workers of their queue to jobs of other types', async () => {
    await fixture.close();
    fixture = await SandboxFixture.create({ queues: { reports: CORES + 2 } });
    const go = fixture.file('go');
    const source = `import { existsSync } from 'node:fs';
      export const handle = async () => { while (!existsSync(${JSON.stringify(go)})) await new Promise((r) => setTimeout(r, 5)) }`;
    fixture.handler('report', source, { queue: 'reports', cpuBound: true });
    fixture.registry.register('mail', () => 'sent');
    const reports = await Promise.all(Array.from({ length: CORES + 3 }, () => fixture.enqueue('report')));
    await fixture.inState(reports[CORES - 1]!, 'active');
    for (let i = 0; i < 3; i++) await fixture.done(await fixture.enqueue('mail', { queue: 'reports' }));
    expect(await fixture.storage.counts()).toMatchObject({ active: CORES, ready: 3 });
    fixture.touch('go');
    for (const id of reports) await fixture.done(id);
  });

  it.each(['thread', 'process'] as const)('that compute take turns on the cores with a %s of another queue', async (runIn) => {
    await fixture.close();
    fixture = await SandboxFixture.create({ queues: { default: 2 * CORES + 2, reports: 1 } });
    fixture.registry.register('inline', () => 1);
    const source = `export const handle = () => new Promise((resolve) => setTimeout(resolve, 20))`;
    fixture.handler('crunch', source, { cpuBound: true });
    const backlog = await Promise.all(Array.from({ length: 500 * CORES }, () => fixture.enqueue('crunch')));
    await fixture.done(backlog[0]!);
    fixture.handler('report', source, { queue: 'reports', cpuBound: true, runIn });
    for (let i = 0; i < 2; i++) await fixture.done(await fixture.enqueue('report'));
    expect((await fixture.storage.counts()).ready).toBeGreaterThan(0);
  });

  it('that cannot be started leave their jobs waiting, and block no other jobs', async () => {
    // This stack size exceeds the available address space.
    fixture.handler('vast', `export const handle = () => 1`, { resourceLimits: { stackSizeMb: 1024 * 1024 } });
    fixture.handler('good', `export const handle = () => 'fine'`);
    const vast = await Promise.all(Array.from({ length: 3 }, () => fixture.enqueue('vast', { maxAttempts: 1 })));
    for (let i = 0; i < 3; i++) expect(await fixture.done(await fixture.enqueue('good'))).toMatchObject({ starts: 1 });
    await fixture.until(
      () => fixture.logged.some((line) => line.startsWith(`the thread of 'vast' could not be started`)),
      () => 'the reason in the log',
    );
    for (const id of vast) expect(await fixture.inState(id, 'ready')).toMatchObject({ attempts: 0 });
  });

  it('give up their slots if they cannot be killed because they are blocked in native code', async () => {
    const fifo = fixture.file('fifo');
    execFileSync('mkfifo', [fifo]);
    const source = `import { readFileSync } from 'node:fs'; export const handle = () => { readFileSync(${JSON.stringify(fifo)}) }`;
    fixture.handler('stuck', source, { heartbeatTimeoutMs: 50 });
    fixture.handler('good', `export const handle = () => 'fine'`);
    const stuck = await Promise.all(Array.from({ length: THREADS }, () => fixture.enqueue('stuck', { maxRequeues: 0 })));
    for (const id of stuck) await fixture.dead(id);
    expect(await fixture.done(await fixture.enqueue('good'))).toMatchObject({ starts: 1 });
    expect(alive.size).toBe(THREADS + 1);
    closeSync(openSync(fifo, 'w')); // This unblocks the threads.
    await fixture.until(
      () => fixture.pool.snapshot().workers.zombies === 0,
      () => 'nobody to count them any more',
    );
  });

  it('do not prevent a pool from stopping when they are blocked in native code', async () => {
    const fifo = fixture.file('fifo');
    execFileSync('mkfifo', [fifo]);
    const source = `import { readFileSync } from 'node:fs'; export const handle = (job, ctx) => { ctx.log('in'); readFileSync(${JSON.stringify(fifo)}) }`;
    fixture.handler('stuck', source, { heartbeatTimeoutMs: 600_000 });
    const id = await fixture.begun('stuck');
    expect(fixture.pool.hasStuckThreads).toBe(false);
    await fixture.pool.finish();
    expect(fixture.pool.hasStuckThreads).toBe(true);
    expect(await fixture.storage.get(id)).toMatchObject({ state: 'ready', attempts: 0 });
    closeSync(openSync(fifo, 'w')); // This unblocks the thread.
    await fixture.until(
      () => !fixture.pool.hasStuckThreads,
      () => 'the thread to end',
    );
  });

  it('do not pile up when all of them hang, one after another', async () => {
    fixture.handler('hang', `export const handle = () => { for (;;); }`, { heartbeatTimeoutMs: 20 });
    const ids = await Promise.all(Array.from({ length: 30 }, () => fixture.enqueue('hang', { maxRequeues: 0 })));
    for (const id of ids) await fixture.dead(id);
    // Killed threads may still be exiting while the next ones start.
    expect(most).toBeLessThanOrEqual(6 * THREADS);
    await fixture.until(
      () => alive.size === 0,
      () => 'the last one to end',
    );
    expect(fixture.pool.snapshot()).toMatchObject({ requeued: 30, workers: { healthy: 16, busy: 0, zombies: 0, replaced: 30 } });
  });

  it('of many handlers are kept idle, up to a limit', async () => {
    for (let i = 0; i < 6; i++) fixture.handler(`type${i}`, `export const handle = () => ${i}`);
    for (let i = 0; i < 6; i++) await fixture.done(await fixture.enqueue(`type${i}`));
    expect(most).toBeLessThanOrEqual(2 * THREADS);
  });

  it('claim no more jobs than they can run when a queue has no other handlers', async () => {
    const file = fixture.file('go');
    const source = `import { existsSync } from 'node:fs';
      export const handle = async (job, ctx) => { while (!existsSync(${JSON.stringify(file)})) { ctx.heartbeat(); await new Promise((r) => setTimeout(r, 5)) } }`;
    fixture.handler('wait', source);
    const ids = await Promise.all(Array.from({ length: 10 }, () => fixture.enqueue('wait')));
    await fixture.until(
      async () => (await fixture.storage.counts()).active === THREADS,
      () => 'the first ones',
    );
    fixture.touch('go');
    for (const id of ids) await fixture.done(id);
  });

  it('let a loop that never awaits detect its cancellation through its heartbeat', async () => {
    const file = fixture.file('heard');
    fixture.handler(
      'loop',
      `import { writeFileSync } from 'node:fs';
       export const handle = (job, ctx) => { ctx.log('begun'); for (;;) { ctx.heartbeat(); if (ctx.signal.aborted) break; }
         writeFileSync(${JSON.stringify(file)}, ctx.signal.reason.reason) }`,
    );
    const id = await fixture.begun('loop');
    await fixture.queue.cancel(id);
    await fixture.inState(id, 'cancelled');
    expect(readFileSync(file, 'utf8')).toBe('cancelled');
    expect(fixture.pool.snapshot().workers).toMatchObject({ replaced: 0 });
  });

  it('let a loop that never awaits detect a shutdown too', async () => {
    await fixture.close();
    fixture = await SandboxFixture.create({ shutdownGraceMs: 600_000 });
    fixture.handler(
      'loop',
      `export const handle = (job, ctx) => { ctx.log('begun'); for (;;) { ctx.heartbeat(); ctx.shutdown.throwIfAborted() } }`,
    );
    const id = await fixture.begun('loop');
    await fixture.pool.finish();
    expect(await fixture.storage.get(id)).toMatchObject({ state: 'ready', attempts: 0, releases: 1 });
  });

  it('cancel a job that is waiting for a thread at once, and start no thread for it', async () => {
    fixture.handler('busy', `export const handle = (job, ctx) => { for (;;) ctx.heartbeat(); }`);
    fixture.registry.register('inline', () => 1);
    const busy = [await fixture.enqueue('busy'), await fixture.enqueue('busy')];
    const waiting = await fixture.enqueue('busy');
    await fixture.inState(waiting, 'active');
    await fixture.queue.cancel(waiting);
    expect(await fixture.inState(waiting, 'cancelled')).toMatchObject({ starts: 1 });
    for (const id of busy) expect(await fixture.storage.get(id)).toMatchObject({ state: 'active' });
  });

  it('measure the time of a job from the start of its handler, not from its claim', async () => {
    fixture.registry.register('inline', () => 1);
    fixture.handler(
      'work',
      `export const handle = (job, ctx) => { const end = performance.now() + 150; while (performance.now() < end); return 1 }`,
      {
        timeoutMs: 400,
        maxAttempts: 1,
      },
    );
    const ids = await Promise.all(Array.from({ length: 10 }, () => fixture.enqueue('work')));
    for (const id of ids) expect(await fixture.done(id)).toMatchObject({ attempts: 0 });
  });

  it('can hold their own Nest application context, which is closed with them', async () => {
    const resolve = (name: string): string => JSON.stringify(pathToFileURL(createRequire(import.meta.url).resolve(name)).href);
    const file = fixture.file('closed');
    fixture.handler(
      'nest',
      `import ${resolve('reflect-metadata')};
       import { Module } from ${resolve('@nestjs/common')};
       import { NestFactory } from ${resolve('@nestjs/core')};
       import { writeFileSync } from 'node:fs';
       class Greeter { greet(name) { return 'hello ' + name } onModuleDestroy() { writeFileSync(${JSON.stringify(file)}, '') } }
       class Handler { constructor(greeter) { this.greeter = greeter } handle(job) { return this.greeter.greet(job.payload) } }
       Reflect.defineMetadata('design:paramtypes', [Greeter], Handler);
       class HandlerModule {}
       Module({ providers: [Greeter, Handler] })(HandlerModule);
       const app = await NestFactory.createApplicationContext(HandlerModule, { logger: false });
       export const handle = (job, ctx) => app.get(Handler).handle(job, ctx);
       export const close = () => app.close();`,
    );
    const job = await fixture.done(await fixture.enqueue('nest', { payload: 'ada' }));
    expect(job.result).toBe('"hello ada"');
    await fixture.pool.finish();
    expect(existsSync(file)).toBe(true);
  });
});
