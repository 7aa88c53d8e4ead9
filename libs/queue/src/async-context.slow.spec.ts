import { AsyncLocalStorage, createHook } from 'node:async_hooks';
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { silentLog } from './logging/log.js';
import { createQueue, type CreateQueueOptions, type Queue } from './standalone/create-queue.js';
import { until } from './worker-pool/pool.fixture.js';

describe("a request's async context", () => {
  const tenant = new AsyncLocalStorage<string>();
  /** The tenant that each kind of callback has seen. */
  let seen: Record<string, string | undefined>;
  let dataDir: string;
  let queue: Queue;

  const note = (what: string): void => {
    seen[what] ??= tenant.getStore();
  };
  const open = async (options: CreateQueueOptions): Promise<void> => {
    queue = await tenant.run('first', () => createQueue({ dataDir, log: silentLog, ...options }));
  };
  const expectClean = async (...callbacks: string[]): Promise<void> => {
    await until(() => callbacks.every((what) => what in seen), callbacks.join());
    expect(Object.values(seen).filter(Boolean)).toEqual([]);
  };

  beforeEach(() => {
    seen = {};
    dataDir = mkdtempSync(join(tmpdir(), 'orchd-context-'));
  });
  afterEach(async () => {
    await queue?.close();
    tenant.disable();
    rmSync(dataDir, { recursive: true });
  });

  it('does not reach the runs of stored or declared schedules', async () => {
    await open({
      handlers: { stored: () => undefined },
      enqueueMiddleware: [([request], _ctx, next) => next().then(() => note(request!.type))],
    });
    await tenant.run('north', async () => {
      queue.registry.register('declared', () => undefined, { schedules: { tick: { everyMs: 3_600_000 } } });
      await queue.schedules.put('digest', { type: 'stored', everyMs: 1000 });
    });
    await expectClean('stored', 'declared');
  });

  it('does not reach handlers, listeners, watches or abort listeners', async () => {
    await open({
      workers: 1,
      onDelivered: ({ type }) => note(`delivered ${type}`),
      handlers: {
        hold: (_job, { signal }) => {
          note('handler');
          return new Promise((resolve) => signal.addEventListener('abort', () => resolve(note('abort'))));
        },
      },
    });
    for (const event of ['started', 'cancelled'] as const) queue.on(event, () => note(event));
    await tenant.run('north', () => queue.watch({ queue: 'default' }, () => note('watch')));
    const [running, waiting] = await tenant.run('south', () => queue.enqueueMany([{ type: 'hold' }, { type: 'hold' }]));
    await expectClean('handler', 'started', 'watch');
    await tenant.run('west', () => queue.cancel(waiting!.id).then(() => queue.cancel(running!.id)));
    await expectClean('abort', 'cancelled', 'delivered hold');
  });

  it('is inherited by no timer or connection that outlives the request', async () => {
    const timers = new Map<object, string>();
    const hook = createHook({
      init: (_id, type, _trigger, resource) => {
        if (['Timeout', 'PIPEWRAP', 'PIPESERVERWRAP'].includes(type) && tenant.getStore()) timers.set(resource, new Error(type).stack!);
      },
    }).enable();
    try {
      await open({ shareDataDir: true, handlers: { job: (_job, ctx) => ctx.progress(50) } });
      await tenant.run('north', async () => {
        await queue.watch({ queue: 'default' }, () => undefined);
        await queue.schedules.put('digest', { type: 'job', everyMs: 60_000 });
        await queue.enqueueMany([{ type: 'job' }, { type: 'job', delayMs: 60_000 }]);
        await queue.pause('other', { forMs: 60_000 });
        queue.setWorkers('other', 2);
        await queue.fleet.processes();
      });
    } finally {
      hook.disable();
    }
    expect([...timers.values()]).toEqual([]);
  });
});
