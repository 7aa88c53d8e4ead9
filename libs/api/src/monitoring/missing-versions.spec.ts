import { afterEach, beforeEach, expect, it, jest } from '@jest/globals';
import { createQueue, type CreateQueueOptions, type Job, type Queue, type WorkflowContext } from '@orchd/queue/standalone';
import { MemoryStorageAdapter } from '@orchd/storage/memory';
import { ManualClock } from '@orchd/storage/testing';
import { setImmediate } from 'node:timers/promises';
import { silentProblems } from '../problems/index.js';
import { silentFailures } from './silent-failures.js';
import type { ErrorsDto } from './stats.dto.js';

const TITLE = 'Jobs of type order need version 3 of their handler';
const log = { debug: jest.fn(), warn: jest.fn(), error: jest.fn() };
const order = (version?: number) => ({ order: { version, handle: (_: Job, ctx: WorkflowContext) => ctx.waitForSignal('paid') } });
const queues: Queue[] = [];
let clock: ManualClock;
let adapter: MemoryStorageAdapter;
let api: Queue;

async function open(options: CreateQueueOptions = {}): Promise<Queue> {
  queues.push(await createQueue({ adapter, clock, log, ...options }));
  return queues.at(-1)!;
}

async function pass(ms: number): Promise<void> {
  for (let left = ms; left > 0; left -= 2500) {
    clock.advance(2500);
    for (let turn = 0; turn < 5; turn++) await setImmediate();
  }
}

async function titles(): Promise<string[]> {
  return silentProblems({ now: 0, errors: (await silentFailures(api)) as ErrorsDto }).map(({ title }) => title);
}

beforeEach(async () => {
  clock = new ManualClock();
  adapter = new MemoryStorageAdapter({ clock });
  await adapter.open();
  jest.spyOn(adapter, 'open').mockResolvedValue();
  jest.spyOn(adapter, 'close').mockResolvedValue();
  api = await open();
  const newer = await open({ handlers: order(3) });
  await api.enqueue({ type: 'order', id: 'a' });
  await pass(5000);
  await newer.close();
  await open({ handlers: order() });
  await api.signal('a', 'paid');
  await pass(10_000);
});
afterEach(() => Promise.all(queues.splice(0).map((queue) => queue.close())));

it('reports a missing version, also during the longest delay, until a worker of the queue has it', async () => {
  await open({ handlers: order(2) });
  await open({ handlers: order(3), queues: { other: 1 } });
  for (let i = 0; i < 30; i++) {
    await pass(30_000);
    expect(await titles()).toEqual([TITLE]);
  }
  await open({ handlers: order(4) });
  await pass(1);
  expect(await titles()).toEqual([]);
});

it('stops reporting a version that no job needs any longer', async () => {
  expect(await titles()).toEqual([TITLE]);
  await api.cancel('a');
  await pass(480_000);
  expect(await titles()).toEqual([]);
});

it.each([5, null, { queue: 'default', type: 'mail', version: '2' }])('ignores the malformed report %j', async (entry) => {
  const status = { id: 'bad', queues: {}, handlerVersions: entry, missingVersions: [entry] };
  await api.internals.storage.changeRecord({ kind: 'process', name: 'bad', text: JSON.stringify({ status, missingAfterMs: 1000 }) });
  expect(await titles()).toEqual([TITLE]);
});
