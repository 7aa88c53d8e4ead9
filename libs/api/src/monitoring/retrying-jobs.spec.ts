import { afterEach, beforeEach, expect, it } from '@jest/globals';
import { QueueService } from '@orchd/queue';
import { StorageAdapter } from '@orchd/storage/core';
import { startApi, type TestApi } from '../api.fixture.js';
import { RetryingJobs } from './retrying-jobs.js';

const HOUR_MS = 3_600_000;
let api: TestApi;
let queue: QueueService;
let storage: StorageAdapter;

beforeEach(async () => {
  api = await startApi({ identify: () => ({ name: 'ada', scopes: ['read'] }) });
  [queue, storage] = [api.app.get(QueueService), api.app.get(StorageAdapter)];
});
afterEach(() => api.app.close());

const summary = () => new RetryingJobs(queue, storage).summary();
const add = (length: number, delayMs = 0) => queue.enqueueMany(Array.from({ length }, () => ({ type: 'order', delayMs })));

/** Leaves jobs in a backoff, and records this many failed runs for each. */
async function fail(jobs: number, runs: number): Promise<void> {
  await add(jobs);
  for (const job of await storage.claim({ queue: 'default', limit: jobs, owner: 'a', leaseMs: HOUR_MS })) {
    await storage.nack(job, { code: 'failed', message: `503 for ${job.id}` }, { retryInMs: HOUR_MS });
    for (let i = 0; i < runs; i++) queue.fleet.figures.ran(job, 'failed', 1);
  }
}

it('counts more jobs than its first sample has, and stops reporting them once they are cancelled', async () => {
  await fail(150, 2);
  expect(await summary()).toMatchObject({ retrying_partial: false, failing: [{ error: '503 for …', jobs: 150, runs: 300, failed: 300 }] });
  await queue.bulk('cancel', { type: 'order' });
  expect(await summary()).toEqual({});
});

it('finds an outage behind a backlog of scheduled jobs of the same type', async () => {
  await fail(10, 1);
  await add(1100, HOUR_MS);
  expect(await summary()).toMatchObject({ retrying_partial: true, failing: [{ type: 'order', failed: 10 }] });
});

it('reports an outage whose runs are no longer on record', async () => {
  await fail(5, 0);
  expect(await summary()).toMatchObject({ failing: [{ jobs: 5, runs: 0 }] });
});

it('reports a single job only while no other job of its type succeeds', async () => {
  await fail(1, 8);
  expect((await summary()).failing).toHaveLength(1);
  queue.fleet.figures.ran({ queue: 'default', type: 'order' }, 'done', 1);
  expect(await summary()).toMatchObject({ retrying: [{ jobs: 1 }], failing: [] });
});

it('reports a type whose jobs are cancelled by cancelOnFailure, although none is retrying or dead', async () => {
  await add(5);
  for (const job of await storage.claim({ queue: 'default', limit: 5, owner: 'a', leaseMs: HOUR_MS })) {
    await storage.save(job, 'orchd:cleanup', '');
    await storage.save(job, 'orchd:failure', JSON.stringify({ error: { code: 'discarded', message: 'no stock', at: 1 } }));
    await storage.cancel(job.id);
    queue.fleet.figures.ran(job, 'discarded', 1);
  }
  expect(await summary()).toMatchObject({ failing: [{ type: 'order', error: 'no stock', jobs: 0, failed: 5 }] });
  expect((await api.call('GET', '/metrics')).text).toMatch(/^orchd_failing_runs_ratio\{.*"order".*\} 1$/m);
});

it('counts undone failures in a metric, except for the deliberate ones', async () => {
  for (const isDeliberate of [false, false, true]) queue.fleet.figures.undone({ queue: 'default', type: 'order' }, '503', isDeliberate);
  expect((await api.call('GET', '/metrics')).text).toMatch(/^orchd_undone_jobs\{queue="default",type="order"\} 2$/m);
});
