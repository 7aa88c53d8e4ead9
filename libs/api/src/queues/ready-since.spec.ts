import { expect, it } from '@jest/globals';
import type { StorageAdapter } from '@orchd/storage/core';
import { withReadyTimes } from './ready-since.js';

it('lets a job age that was made ready before its time, and starts again for the next one', () => {
  const storage = {} as StorageAdapter;
  const since = (oldestAt: number, now: number) =>
    withReadyTimes(storage, [{ queue: 'mail', type: 'send', ready: 1, hasMore: false, oldestAt }], now)[0]!.oldestAt;
  expect([since(5, 10), since(900, 20), since(900, 30), since(900, 1000), since(2000, 1010)]).toEqual([5, 20, 20, 20, 1010]);
});
