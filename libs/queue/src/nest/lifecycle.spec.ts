import { jest } from '@jest/globals';
import { Inject, Injectable, type Provider } from '@nestjs/common';
import { Test } from '@nestjs/testing';
import { StorageModule } from '@orchd/storage';
import { EventEmitter, once } from 'node:events';
import * as timers from '../real-timers.js';

// The lifecycle is immune to fake timers, so the test calls its callbacks.
let lastTimer: NodeJS.Timeout;
const pending = new Map<number, () => void>();
jest.unstable_mockModule('../real-timers.js', () => ({
  ...timers,
  setTimeout: (run: () => void, ms: number) => {
    pending.set(ms, run);
    lastTimer = timers.setTimeout(() => undefined, ms);
    return lastTimer;
  },
}));
const { JobHandler, QueueModule, WorkerPool, WorkerPoolModule } = await import('../index.js');

function fire(ms: number): void {
  const run = pending.get(ms);
  pending.delete(ms);
  run?.();
}

it('warns every minute about a hook that blocks the workers, until the hook follows the advice', async () => {
  const events = new EventEmitter();
  const warnings: string[] = [];
  let workersBefore: number | undefined;
  @Injectable()
  class Rates {
    constructor(@Inject(WorkerPool) private readonly workerPool: InstanceType<typeof WorkerPool>) {}

    async onApplicationBootstrap() {
      for (const ms of [5000, 60_000, 60_000]) fire(ms);
      await timers.nextTurn();
      workersBefore = this.workerPool.snapshot().workers.healthy;
      this.workerPool.start();
      await once(events, 'loaded');
      fire(60_000);
    }

    @JobHandler('rates', { schedules: { rates: { everyMs: 1000 } } })
    load() {
      events.emit('loaded');
    }
  }
  const imports = [StorageModule.forRoot({ storage: 'memory' }), QueueModule.forRoot(), WorkerPoolModule.forRoot()];
  const app = await Test.createTestingModule({ imports, providers: [Rates] }).compile();
  app.useLogger({ log: () => undefined, error: () => undefined, warn: (line: string) => warnings.push(line) });
  await app.init();
  await app.close();
  expect(workersBefore).toBe(0);
  expect(warnings.filter((line) => line.includes('hooks'))).toEqual(Array(3).fill(expect.stringContaining('this.workerPool.start()')));
});

afterEach(() => jest.restoreAllMocks());

async function compile(options = {}, providers: Provider[] = [], env = {}) {
  jest.replaceProperty(process, 'env', env);
  pending.clear();
  const warnings: string[] = [];
  const imports = [StorageModule.forRoot({ storage: 'memory' }), QueueModule.forRoot(), WorkerPoolModule.forRoot(options)];
  const app = await Test.createTestingModule({ imports, providers }).compile();
  app.useLogger({ log: () => undefined, error: () => undefined, warn: (line: string) => warnings.push(line) });
  return { app, warnings };
}

it('warns about an application that is not initialized, on a timer that lets the process exit', async () => {
  const { app, warnings } = await compile();
  expect(lastTimer.hasRef()).toBe(false);
  fire(20_000);
  expect(warnings).toEqual([expect.stringContaining('Call app.init()')]);
  expect(app.get(WorkerPool).hasStarted).toBe(false);
  await app.init();
  expect(app.get(WorkerPool).hasStarted).toBe(true);
  await app.close();
});

it.each([{ NODE_ENV: 'test' }, { JEST_WORKER_ID: '1' }])('leaves no timer behind if a test only compiles its module (%j)', async (env) => {
  const { app } = await compile({}, [], env);
  expect(pending.size).toBe(0);
  await app.close();
});

it.each([
  [{}, true],
  [{ workers: 0 }, false],
  [{ autoStart: false }, false],
])('does not ask for init() with %j (initialized: %s)', async (options, isInitialized) => {
  const { app, warnings } = await compile(options);
  if (isInitialized) await app.init();
  fire(20_000);
  await app.close();
  expect(warnings.join()).not.toContain('init()');
});

it('rejects a second decorator for one type, but not for another type or in a subclass', () => {
  @JobHandler('export')
  class Base {
    handle() {
      return null;
    }
  }
  @JobHandler('export')
  @JobHandler('report', { maxAttempts: 1 })
  class Report extends Base {}
  expect(() => JobHandler('report', { maxAttempts: 2 })(Report)).toThrow(
    expect.objectContaining({ code: 'invalid_argument', message: expect.stringContaining("of 'report' is repeated") }),
  );
});
