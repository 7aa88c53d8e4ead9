import { afterAll, beforeAll, expect, it, jest } from '@jest/globals';
import { QueueService } from '@orchd/queue';
import { OrchdError, StorageAdapter } from '@orchd/storage';
import { as, startApi, TOKENS, type TestApi } from '../api.fixture.js';

let api: TestApi;
let storage: StorageAdapter;
beforeAll(async () => {
  api = await startApi({ tokens: TOKENS });
  storage = api.app.get(StorageAdapter);
});
afterAll(() => api.app.close());

const enqueue = (id: string) => storage.enqueue([{ id, queue: 'idle', type: 't', payload: 'null' }]);

it.each(['', '?state=ready'])("deletes through an application's override of QueueService.delete: %s", async (query) => {
  const id = `kept-${query.length}`;
  await enqueue(id);
  jest.spyOn(api.app.get(QueueService), 'delete').mockRejectedValueOnce(new OrchdError('conflict', 'this job must be kept'));
  expect(await api.call('POST', `/jobs/${id}/delete${query}`, as('operate'))).toMatchObject({ status: 409 });
  expect(await storage.get(id)).not.toBeNull();
});

it('does not delete a job that leaves the state after the check', async () => {
  await enqueue('a');
  await storage.cancel('a');
  const deleteJob = storage.deleteJob.bind(storage);
  jest.spyOn(storage, 'deleteJob').mockImplementationOnce(async (id, options) => {
    await storage.redrive(id);
    return deleteJob(id, options);
  });
  expect(await api.call('POST', '/jobs/a/delete?state=cancelled', as('operate'))).toMatchObject({
    status: 409,
    body: { code: 'conflict' },
  });
  expect(await storage.get('a')).toMatchObject({ state: 'ready' });
});

it('accepts the repeat of a stored signal although the job has changed', async () => {
  await enqueue('b');
  const send = async (key: string) =>
    (await api.call('POST', '/jobs/b/signals/go?state=ready', { ...as('enqueue'), 'idempotency-key': key })).status;
  expect(await send('first')).toBe(201);
  await storage.cancel('b');
  expect([await send('first'), await send('second')]).toEqual([200, 409]);
});

it('responds with 404 for a missing job, and with 400 for an unknown state', async () => {
  expect((await api.call('POST', '/jobs/missing/delete?state=dead&epoch=1', as('operate'))).status).toBe(404);
  expect((await api.call('POST', '/jobs/missing/delete?state=daed', as('operate'))).status).toBe(400);
});
