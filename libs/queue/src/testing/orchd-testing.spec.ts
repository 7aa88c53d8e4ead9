import { jest } from '@jest/globals';
import { Test } from '@nestjs/testing';
import { StorageAdapter } from '@orchd/storage';
import { HandlerRegistry } from '../handler/handler.registry.js';
import type { WorkflowContext } from '../handler/durable-context.js';
import { QueueService } from '../queue.service.js';
import { OrchdTestingModule, type OrchdTestingOptions } from './orchd-testing.module.js';
import { OrchdTesting } from './orchd-testing.js';

async function start(options: OrchdTestingOptions = {}, { init = true } = {}) {
  const app = await Test.createTestingModule({ imports: [OrchdTestingModule.forRoot(options)] }).compile();
  if (init) await app.init();
  return { app, orchd: app.get(OrchdTesting), queue: app.get(QueueService), registry: app.get(HandlerRegistry) };
}

describe('OrchdTesting', () => {
  it('also drains the jobs that handlers enqueue', async () => {
    const { app, orchd, queue, registry } = await start();
    registry.register<{ left: number }, void>('chain', async ({ payload: { left } }) => {
      if (left > 0) await queue.enqueue({ type: 'chain', payload: { left: left - 1 } });
    });
    await queue.enqueue({ type: 'chain', payload: { left: 9 } });
    expect(await orchd.drain()).toMatchObject({ ready: 0, active: 0, done: 10 });
    await app.close();
  });

  it('accepts a transaction in enqueue and ctx.complete without querying it', async () => {
    const { app, orchd, queue, registry } = await start();
    const transaction = { query: () => Promise.reject(new Error('queried')) };
    registry.register('ship', (_, ctx: WorkflowContext) => ctx.complete({ transaction, result: 'shipped' }));
    const { id } = await queue.enqueue({ type: 'ship', maxAttempts: 1 }, { transaction });
    expect(await orchd.waitFor(id)).toMatchObject({ state: 'done', result: 'shipped', attempts: 0 });
    await app.close();
  });

  it('leaves delayed jobs alone unless told otherwise', async () => {
    const { app, orchd, queue, registry } = await start({ startAt: 1000 });
    registry.register('noop', async () => undefined);
    await queue.enqueue({ type: 'noop', delayMs: 60_000 });
    await queue.enqueue({ type: 'noop', runAt: 500_000 });
    expect(await orchd.drain()).toMatchObject({ delayed: 2 });
    expect(orchd.clock.wallMs()).toBe(1000);
    expect(await orchd.drain({ delayed: true })).toMatchObject({ delayed: 0, done: 2 });
    expect(orchd.clock.wallMs()).toBe(500_000);
    await app.close();
  });

  it('has the first job of a schedule waiting once the application is initialized, and moves the clock there', async () => {
    const { app, orchd, registry } = await start({ startAt: Date.UTC(2030, 0, 1), workers: { schedules: true } }, { init: false });
    registry.register('report', async () => 'sent', { schedules: { nightly: { cron: '0 3 * * *' } } });
    await app.init();
    const job = await orchd.waitFor('report:nightly:2030-01-01T03:00:00.000Z');
    expect([job.state, job.result, orchd.clock.wallMs()]).toEqual(['done', 'sent', Date.UTC(2030, 0, 1, 3)]);
    await app.close();
  });

  it('keeps every finished job, however far the clock is moved', async () => {
    const { app, orchd, queue, registry } = await start();
    registry.register('noop', async () => undefined);
    for (const days of [0, 1, 3]) await queue.enqueue({ type: 'noop', delayMs: days * 86_400_000 });
    expect(await orchd.drain({ delayed: true })).toMatchObject({ done: 3 });
    await app.close();
  });

  it.each([{}, { workers: { shutdownGraceMs: 0 } }])(
    'lets the application close although a handler never finishes: %j',
    async (options) => {
      const { app, queue, registry } = await start(options);
      const entered = new Promise<void>((resolve) => {
        registry.register('never', () => new Promise(() => resolve()));
      });
      await queue.enqueue({ type: 'never' });
      await entered;
      await app.close();
    },
  );

  it('works when a test has replaced the global timers', async () => {
    jest.useFakeTimers();
    try {
      const { app, orchd, queue, registry } = await start();
      registry.register('noop', async () => undefined);
      await queue.enqueue({ type: 'noop', delayMs: 1000 });
      expect(await orchd.drain({ delayed: true })).toMatchObject({ done: 1 });
      const entered = new Promise<void>((resolve) => {
        registry.register('never', () => new Promise(() => resolve()));
      });
      await queue.enqueue({ type: 'never' });
      await entered;
      await app.close();
      expect(jest.getTimerCount()).toBe(0);
    } finally {
      jest.useRealTimers();
    }
  });

  it('does not move the clock while a handler runs', async () => {
    const { app, orchd, queue, registry } = await start();
    let release = () => undefined as void;
    registry.register('slow', () => new Promise<void>((resolve) => (release = resolve)));
    registry.register('later', async () => undefined);
    const before = orchd.clock.wallMs();
    await queue.enqueue({ type: 'slow' });
    const { id } = await queue.enqueue({ type: 'later', delayMs: 3_600_000 });
    const waiting = orchd.waitFor(id);
    for (let turn = 0; turn < 50; turn++) await new Promise(setImmediate);
    expect(orchd.clock.wallMs()).toBe(before);
    release();
    expect(await waiting).toMatchObject({ state: 'done' });
    await app.close();
  });

  it('handles a hung handler when the test advances the clock', async () => {
    const { app, orchd, queue, registry } = await start({ workers: { heartbeatTimeoutMs: 1000 } });
    registry.register('hangs', (_, ctx) => (ctx.epoch > 0 && hung++ === 0 ? new Promise(() => undefined) : Promise.resolve('done')));
    let hung = 0;
    const { id } = await queue.enqueue({ type: 'hangs' });
    const waiting = orchd.waitFor(id);
    for (let step = 0; step < 20; step++) {
      orchd.clock.advance(100);
      await new Promise(setImmediate);
    }
    expect(await waiting).toMatchObject({ state: 'done', requeues: 1, attempts: 0 });
    await app.close();
  });

  it('runs sleeps, children and groups without reaching the timeout of a parent that has none', async () => {
    const { app, orchd, queue, registry } = await start({ startAt: 0, workers: { queues: { default: { workers: 4, maxActive: 2 } } } });
    registry.register('nap', (_, ctx) => ctx.sleep('nap', 1000).then(() => orchd.clock.wallMs()), { groupLimit: 1 });
    registry.register('parent', (_, ctx) => ctx.children('naps', Array(3).fill({ type: 'nap', group: 'one' })).results());
    const { id } = await queue.enqueue({ type: 'parent' });
    expect(await orchd.drain()).toMatchObject({ delayed: 4 });
    expect(await orchd.waitFor(id)).toMatchObject({ state: 'done', result: [1000, 2000, 3000] });
    await queue.enqueue({ type: 'parent' });
    expect(await orchd.drain({ delayed: true })).toMatchObject({ delayed: 0, done: 8 });
    expect(orchd.clock.wallMs()).toBe(6000);
    await app.close();
  });

  it('reaches the timeout of a parent, and reports a parent that would wait forever', async () => {
    const { app, orchd, queue, registry } = await start({ startAt: 0 });
    registry.register('noop', () => undefined);
    const timed = await queue.enqueue({ type: 'noop', children: [{ type: 'noop', delayMs: 9000 }], childrenTimeoutMs: 500 });
    expect(await orchd.waitFor(timed.id)).toMatchObject({ state: 'done', finishedAt: 500 });
    await queue.pause('default');
    const stuck = await queue.enqueue({ type: 'noop', children: [{ type: 'noop' }] });
    await expect(orchd.waitFor(stuck.id)).rejects.toThrow('no worker takes');
    expect(orchd.clock.wallMs()).toBe(500);
    await app.close();
  });

  it('reports a job that no worker can take, and a job that does not exist', async () => {
    const { app, orchd, queue, registry } = await start({}, { init: false });
    registry.register('noop', async () => undefined);
    await app.get(StorageAdapter).open();
    const { id } = await queue.enqueue({ type: 'noop' });
    await expect(orchd.waitFor(id)).rejects.toThrow('no worker takes');
    await expect(orchd.drain()).rejects.toThrow('no worker takes');
    await expect(orchd.waitFor('other')).rejects.toThrow('job other does not exist');
    await app.close();
  });
});
