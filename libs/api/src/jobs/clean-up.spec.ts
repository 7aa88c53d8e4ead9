import { afterEach, beforeEach, describe, expect, it, jest } from '@jest/globals';
import { QueueService } from '@orchd/queue';
import { StorageAdapter, type JobRecord } from '@orchd/storage';
import { CLEAN_UP_VALUE } from '@orchd/storage/internal';
import type { AuditDto } from '../access/access.dto.js';
import { as, startApi, TOKENS, type TestApi } from '../api.fixture.js';
import type { JobPageDto } from './job.dto.js';

let api: TestApi;
let queue: QueueService;
let storage: StorageAdapter;

const post = (path: string) => api.call('POST', path, as('operate'));
const die = async () => storage.nack(await claim(), { code: 'failed', message: 'down' }, { dead: true });
const lastEntry = async () => (await queue.timeline('order'))!.entries.at(-1);

async function claim(): Promise<JobRecord> {
  return (await storage.claim({ queue: 'default', limit: 1, owner: 'test', leaseMs: 60_000, waitMs: 0 }))[0]!;
}

beforeEach(async () => {
  api = await startApi({ tokens: TOKENS });
  queue = api.app.get(QueueService);
  storage = api.app.get(StorageAdapter);
  await queue.enqueue({ id: 'order', type: 'order', children: [{ id: 'ship', type: 'ship' }] });
  await die();
  const order = await claim();
  await storage.save(order, CLEAN_UP_VALUE, '');
  await storage.release(order, { inMs: 3_600_000 });
});
afterEach(() => api.app.close());

it.each(['/jobs/order/cancel?', '/jobs/order/cancel?children=true&', '/bulk/cancel?type=order&'])(
  '%sforce=true skips a clean-up that has started, and is audited',
  async (path) => {
    expect(await post('/jobs/order/cancel')).toMatchObject({ status: 202, body: { clean_up: 'started' } });
    expect(await lastEntry()).toMatchObject({ kind: 'clean_up', status: 'running' });
    expect((await post('/bulk/cancel?type=order')).body).toMatchObject({ count: 0, skipped_by: [{ reason: 'cleaning_up' }] });
    expect((await post(`${path}force=true`)).status).toBe(200);
    expect(await queue.get('order')).toMatchObject({ state: 'cancelled', cleanUp: 'skipped' });
    const { entries } = (await api.call<AuditDto>('GET', '/audit', as('read'))).body;
    expect(entries.filter(({ input }) => input.force === 'true')).toHaveLength(1);
  },
);

it('returns the failure of a cancelled job, and reads no saved values to list other jobs', async () => {
  const failure = { code: 'failed', message: 'no stock', at: 1 };
  await queue.cancel('order');
  const order = await claim();
  await storage.save(order, 'orchd:failure', JSON.stringify({ error: failure }));
  await storage.ack(order);
  await queue.enqueue({ id: 'plain', type: 'order' });
  await queue.cancel('plain');
  const saved = jest.spyOn(storage, 'saved');
  const { jobs } = (await api.call<JobPageDto>('GET', '/jobs', as('read'))).body;
  expect(jobs.map((job) => job.failure)).toEqual([failure, undefined, undefined]);
  expect(saved.mock.calls.map(([id]) => id)).toEqual(['order']);
  expect((await api.call('GET', '/jobs/order', as('read'))).body).toMatchObject({ failure });
});

it('rejects force if it is not a boolean, or has no meaning for the action', async () => {
  for (const path of ['/jobs/order/cancel?force=1', '/bulk/delete?all=true&force=true']) {
    expect(await post(path)).toMatchObject({ status: 400, text: expect.stringContaining('force') });
  }
});

it('continues a failed clean-up with a bulk retry, and then retries neither the job nor its child', async () => {
  await queue.cancel('order');
  await die();
  expect(await lastEntry()).toMatchObject({ kind: 'clean_up', status: 'failed' });
  await expect(queue.startOver('order')).rejects.toThrow('died during its clean-up');
  expect(await queue.bulk('retry', { type: 'order' })).toMatchObject({ count: 1 });
  await storage.ack(await claim());
  expect(await queue.bulk('retry', { states: ['dead', 'cancelled'] })).toMatchObject({
    count: 0,
    skippedBy: { cleaned_up: 1, parent_acted: 1 },
  });
  expect((await post('/bulk/retry?all=true')).body).toMatchObject({ ids: [], skipped_by: [{ reason: 'parent_acted', count: 1 }] });
  expect(await queue.bulk('retry', { states: ['cancelled'] }, { force: true })).toMatchObject({ count: 0, skippedBy: { cleaned_up: 1 } });
});

it('gives an HTTP worker the next job instead of one that is cleaning up', async () => {
  await queue.cancel('order');
  await queue.enqueue({ id: 'next', type: 'order', priority: 0 });
  expect((await api.call('POST', '/work/claim', as('work'), {})).body).toMatchObject({ jobs: [{ id: 'next' }] });
  expect(await queue.get('order')).toMatchObject({ state: 'delayed', cleanUp: 'started', attempts: 0 });
});

describe('with dead=true', () => {
  const states = () => Promise.all(['order', 'ship'].map(async (id) => (await queue.get(id))!.state));

  beforeEach(async () => {
    await queue.runNow('order');
    await die();
  });

  it('starts the clean-up of a dead job, and is audited', async () => {
    expect((await post('/jobs/order/cancel')).status).toBe(409);
    expect(await post('/jobs/order/cancel?dead=1')).toMatchObject({ status: 400, text: expect.stringContaining('dead') });
    expect(await post('/jobs/order/cancel?dead=true')).toMatchObject({ status: 202, body: { clean_up: 'started' } });
    expect(await states()).toEqual(['ready', 'dead']);
    const { entries } = (await api.call<AuditDto>('GET', '/audit', as('read'))).body;
    expect(entries.filter(({ input }) => input.dead === 'true')).toHaveLength(1);
  });

  it('includes a dead child, even if its parent cleans up immediately', async () => {
    const cancel = storage.cancel.bind(storage);
    storage.cancel = async (id, options) => {
      const job = await cancel(id, options);
      if (job.state === 'ready') await storage.ack(await claim());
      return job;
    };
    await post('/jobs/order/cancel?dead=true&children=true');
    expect(await states()).toEqual(['cancelled', 'cancelled']);
  });

  it('leaves a child dead if its parent has acted on its failure', async () => {
    await queue.cancel('order', { dead: true });
    await storage.ack(await claim());
    expect(await post('/jobs/ship/cancel?dead=true')).toMatchObject({ status: 409, text: expect.stringContaining('a parent has acted') });
    expect((await post('/jobs/order/cancel?dead=true&children=true')).status).toBe(200);
    expect(await states()).toEqual(['cancelled', 'dead']);
  });

  it('leaves a job dead if it was started over', async () => {
    await queue.enqueue({ id: 'first', type: 'order' });
    await die();
    const copy = await queue.startOver('first');
    expect(await post('/jobs/first/cancel?dead=true')).toMatchObject({ status: 409, text: expect.stringContaining(copy.id) });
    expect((await post('/jobs/first/cancel?dead=true&children=true')).body).toMatchObject({ state: 'dead' });
  });

  it.each([false, true])('is rejected by a storage without the capability (children: %s)', async (children) => {
    Object.assign(storage, { capabilities: { ...storage.capabilities, cancelsDead: false } });
    await expect(queue.cancel('order', { dead: true, children })).rejects.toThrow(/^dead: .* cannot cancel a dead job/);
    expect(await states()).toEqual(['dead', 'dead']);
  });
});
