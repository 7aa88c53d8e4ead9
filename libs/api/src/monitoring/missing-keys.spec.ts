import { afterEach, beforeEach, expect, it, jest } from '@jest/globals';
import { createQueue, type CreateQueueOptions, type Queue } from '@orchd/queue/standalone';
import { MemoryStorageAdapter } from '@orchd/storage/memory';
import { ManualClock } from '@orchd/storage/testing';
import { setImmediate } from 'node:timers/promises';
import { silentProblems } from '../problems/index.js';
import { silentFailures } from './silent-failures.js';
import type { ErrorsDto } from './stats.dto.js';

const mail = (): void => undefined;
const log = { debug: jest.fn(), warn: jest.fn(), error: jest.fn() };
const BOTH_KEYS = [1, 2].map((byte) => Buffer.alloc(32, byte).toString('base64'));
const ONE_KEY = BOTH_KEYS.slice(1);
const queues: Queue[] = [];
let clock: ManualClock;
let adapter: MemoryStorageAdapter;
let api: Queue;

async function open(encryptionKeys: string[], options: CreateQueueOptions = {}): Promise<Queue> {
  queues.push(await createQueue({ adapter, clock, log, encryptionKeys, ...options }));
  return queues.at(-1)!;
}

async function pass(ms: number): Promise<void> {
  for (let left = ms; left > 0; left -= 1000) {
    clock.advance(1000);
    for (let turn = 0; turn < 5; turn++) await setImmediate();
  }
}

async function titles(queue = api): Promise<string[]> {
  return silentProblems({ now: 0, errors: (await silentFailures(queue)) as ErrorsDto }).map(({ title }) => title);
}

beforeEach(async () => {
  clock = new ManualClock();
  adapter = new MemoryStorageAdapter({ clock });
  await adapter.open();
  jest.spyOn(adapter, 'open').mockResolvedValue();
  jest.spyOn(adapter, 'close').mockResolvedValue();
  api = await open(BOTH_KEYS);
  await open(ONE_KEY, { handlers: { mail } });
  await api.enqueue({ type: 'mail', id: 'a', payload: 'secret' });
  await pass(10_000);
});
afterEach(() => Promise.all(queues.splice(0).map((queue) => queue.close())));

it('reports a missing key until a worker for the queue and type has it', async () => {
  const [keyId] = api.internals.storage.capabilities.encryptionKeyIds!;
  await open(BOTH_KEYS, { handlers: { other: mail } });
  await open(BOTH_KEYS, { handlers: { mail }, queues: { other: 1 } });
  for (let i = 0; i < 60; i++) {
    await pass(5000);
    expect(await titles()).toEqual([`Jobs of type mail cannot run without the encryption key ${keyId}`]);
  }
  await open(BOTH_KEYS, { handlers: { mail } });
  await pass(1000);
  expect([await titles(), await titles(await open(ONE_KEY))]).toEqual([[], []]);
});

it('stops reporting a key that no job needs any longer', async () => {
  expect(await titles()).toHaveLength(1);
  await api.cancel('a');
  await pass(80_000);
  expect(await titles()).toEqual([]);
});

it.each([5, null, { type: 1 }])('ignores the malformed report %j', async (entry) => {
  const text = JSON.stringify({ status: { id: 'bad', queues: {}, encryptionKeyIds: 5, missingKeys: [entry] }, missingAfterMs: 1000 });
  await api.internals.storage.changeRecord({ kind: 'process', name: 'bad', text });
  expect([(await api.fleet.processes()).length, (await titles()).length]).toEqual([2, 1]);
});
