import { afterAll, beforeAll, expect, it, jest } from '@jest/globals';
import { QueueService } from '@orchd/queue';
import { StorageAdapter } from '@orchd/storage';
import { as, startApi, TOKENS, type TestApi } from '../api.fixture.js';

const PATHS = ['/stats', '/queues?states=all', '/errors'];
let api: TestApi;

function read(cacheControl?: string): Promise<unknown[]> {
  const headers = { ...as('read'), ...(cacheControl && { 'cache-control': cacheControl }) };
  return Promise.all(PATHS.map(async (path) => (await api.call('GET', path, headers)).body));
}

beforeAll(async () => {
  api = await startApi({ tokens: TOKENS });
  const storage = api.app.get(StorageAdapter);
  const empty = { ageMs: 1500, counts: await storage.counts(), states: await storage.queueStates(), queues: [], backlog: [] };
  jest.spyOn(storage, 'recentCounts').mockResolvedValue(empty);
  await api.app.get(QueueService).enqueueMany([{ type: 'mail' }, { type: 'mail' }]);
  const [job] = await storage.claim({ queue: 'default', limit: 1, owner: 'test', leaseMs: 60_000, waitMs: 0 });
  await storage.nack(job!, { code: 'failed', message: 'down' }, { dead: true });
});
afterAll(() => api.app.close());

it.each([undefined, 'no-cache', 'max-stale=0', 'max-stale=1'])('counts every acknowledged job if Cache-Control is %s', async (header) => {
  expect(await read(header)).toMatchObject([{ ready: 1, dead: 1 }, { queues: [{ ready: 1, dead: 1 }] }, { looked_at: 1 }]);
});

it.each(['max-stale', 'no-transform, Max-Stale=2'])('returns the cached counts if Cache-Control is %s', async (header) => {
  expect(await read(header)).toMatchObject([{ ready: 0, counts_age_ms: 1500 }, { queues: [], counts_age_ms: 1500 }, { looked_at: 0 }]);
});

it('samples the unserved jobs only with max-stale', async () => {
  const unserved = jest.spyOn(api.app.get(QueueService), 'unserved');
  await read();
  await read('max-stale');
  expect(unserved.mock.calls).toEqual([[{ sample: false }], [{ sample: true }]]);
});

it.each(PATHS)('keeps a proxy from storing %s', async (path) => {
  const response = await fetch(api.url + path, { headers: as('read') });
  await response.text();
  expect(response.headers.get('cache-control')).toBe('no-store');
});
