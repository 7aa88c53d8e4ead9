import { afterEach, beforeEach, expect, it, jest } from '@jest/globals';
import { HandlerRegistry, QueueService } from '@orchd/queue';
import { MemoryStorageAdapter } from '@orchd/storage/memory';
import { RecentDeaths } from './recent-deaths.js';

let storage: MemoryStorageAdapter;
let deaths: RecentDeaths;
let nowMs: number;

async function kill(count: number): Promise<void> {
  await storage.enqueue(Array.from({ length: count }, () => ({ queue: 'q', type: 't', payload: '{}', maxAttempts: 1 })));
  const jobs = await storage.claim({ queue: 'q', owner: 'spec', leaseMs: 600_000, limit: 1000 });
  await Promise.all(jobs.map((job) => storage.nack(job, { code: 'failed', message: 'down' }, { dead: true })));
}

/** Resolves with the number of jobs that the refresh has read. */
async function refresh(): Promise<number> {
  const list = jest.spyOn(storage, 'list');
  await deaths.refresh((await storage.counts()).dead);
  const pages = await Promise.all(list.mock.results.map(({ value }) => value as ReturnType<typeof storage.list>));
  list.mockRestore();
  return pages.flatMap(({ jobs }) => jobs).length;
}

async function expectCurrent(): Promise<void> {
  const { jobs } = await storage.list({ state: 'dead', order: 'ended', limit: 1000 });
  expect(deaths.jobs.map(({ id }) => id)).toEqual(jobs.map(({ id }) => id));
}

beforeEach(async () => {
  storage = new MemoryStorageAdapter();
  await storage.open();
  nowMs = 0;
  deaths = new RecentDeaths(new QueueService(storage, new HandlerRegistry()), () => nowMs);
  await kill(300);
  expect(await refresh()).toBe(300);
});

afterEach(() => storage.close());

it('reads only the new deaths, including a second death of a retried job', async () => {
  await storage.redrive(deaths.jobs[50]!.id);
  await kill(3);
  expect(await refresh()).toBe(10);
  await expectCurrent();
});

it.each([0, 150])('notices at once that the job at position %d was deleted', async (position) => {
  await storage.deleteJob(deaths.jobs[position]!.id);
  await refresh();
  await expectCurrent();
});

it('notices a bulk deletion at once, even while jobs die', async () => {
  await Promise.all(deaths.jobs.slice(200).map(({ id }) => storage.deleteJob(id)));
  await kill(1);
  await refresh();
  await expectCurrent();
});

it.each(['the deaths have stopped', 'half a minute'])('drops a job that retention has removed after %s', async (event) => {
  await storage.deleteJob(deaths.jobs.at(-1)!.id);
  await kill(1);
  expect(await refresh()).toBe(10);
  if (event === 'half a minute') await kill(1).then(() => (nowMs = 30_000));
  await refresh();
  await expectCurrent();
});
