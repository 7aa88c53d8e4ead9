import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { jest } from '@jest/globals';
import { WalStorageAdapter } from './index.js';
import { WriteAheadLog } from './log/write-ahead-log.js';

it('recommends a larger thread pool once, and only after a sync has stalled', async () => {
  jest.replaceProperty(process, 'env', { ...process.env, UV_THREADPOOL_SIZE: '4' });
  const lastSyncMs = jest.spyOn(WriteAheadLog.prototype, 'lastSyncMs', 'get').mockReturnValue(1);
  const dir = await mkdtemp(join(tmpdir(), 'orchd-thread-pool-'));
  const messages: string[] = [];
  const storage = new WalStorageAdapter({ dir, warn: (message) => messages.push(message) });
  const warningsAfterWrites = async (): Promise<number> => {
    for (let i = 0; i < 3; i++) await storage.enqueue([{ queue: 'default', type: 'job', payload: 'null' }]);
    return messages.filter((message) => message.includes('UV_THREADPOOL_SIZE=16')).length;
  };
  try {
    await storage.open();
    expect(await warningsAfterWrites()).toBe(0);
    lastSyncMs.mockReturnValue(2000);
    expect(await warningsAfterWrites()).toBe(1);
  } finally {
    await storage.close();
    await rm(dir, { recursive: true });
    jest.restoreAllMocks();
  }
});
