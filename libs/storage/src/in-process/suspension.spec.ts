import os from 'node:os';
import { jest } from '@jest/globals';
import { MemoryStorageAdapter } from '../adapters/memory/index.js';

const HOUR_MS = 3_600_000;
const JOB = { queue: 'q', type: 't', payload: '1', delayMs: HOUR_MS };
const CLAIM = { queue: 'q', limit: 9, owner: 'me', leaseMs: 1000 };
let storage: MemoryStorageAdapter;

beforeEach(async () => {
  storage = new MemoryStorageAdapter();
  await storage.open();
  await storage.enqueue([{ ...JOB, id: 'before' }]);
});
afterEach(async () => {
  jest.restoreAllMocks();
  await storage.close();
});

function jump(wallMs: number, uptimeMs: number): void {
  const [wall, uptime] = [Date.now() + wallMs, os.uptime() + uptimeMs / 1000];
  jest.spyOn(Date, 'now').mockReturnValue(wall);
  jest.spyOn(os, 'uptime').mockReturnValue(uptime);
}

it('serves a waiting claim if a delay has passed while the machine was suspended', async () => {
  const claim = storage.claim({ ...CLAIM, waitMs: HOUR_MS });
  await new Promise((resolve) => setImmediate(resolve));
  jump(2 * HOUR_MS, 2 * HOUR_MS);
  expect(await claim).toMatchObject([{ id: 'before' }]);
});

it('does not shorten a delay that starts after the suspension', async () => {
  jump(2 * HOUR_MS, 2 * HOUR_MS);
  await storage.enqueue([{ ...JOB, id: 'after' }]);
  expect(await storage.claim(CLAIM)).toMatchObject([{ id: 'before' }]);
});

it('ignores a wall clock that was only set', async () => {
  jump(2 * HOUR_MS, 0);
  expect(await storage.claim(CLAIM)).toEqual([]);
});
