import { jest } from '@jest/globals';
import { Inject, Injectable } from '@nestjs/common';
import { Test } from '@nestjs/testing';
import { StorageModule } from '@orchd/storage';
import { EventEmitter, once } from 'node:events';
import * as timers from '../real-timers.js';

// The lifecycle is immune to fake timers, so the test calls its callbacks.
const pending = new Map<number, () => void>();
jest.unstable_mockModule('../real-timers.js', () => ({
  ...timers,
  setTimeout: (run: () => void, ms: number) => {
    pending.set(ms, run);
    return timers.setTimeout(() => undefined, ms);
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
