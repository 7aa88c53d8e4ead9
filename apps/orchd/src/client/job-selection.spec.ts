import { expect, it } from '@jest/globals';
import { selectJobs } from './job-selection.js';
import type { Query, ServiceClient } from './service-client.js';

const HOUR_MS = 3_600_000;

interface FakeJob {
  readonly id: string;
  readonly created_at: number;
  state: string;
}

/** Serves `jobs` one per page, and calls `afterRequest` so that a test can change them between requests. */
function serviceWith(jobs: FakeJob[], serviceTime: number, afterRequest: (query: Query) => void = () => undefined): ServiceClient {
  const request = (_method: string, _path: string, query: Query) => {
    const matching = jobs.filter(({ id, state }) => state === (query.state ?? state) && id > String(query.cursor ?? ''));
    const sorted = matching.toSorted((first, second) => first.id.localeCompare(second.id));
    const page = query.order === 'newest' ? sorted.slice(-1) : sorted.slice(0, 1);
    afterRequest(query);
    const body = { jobs: page, next_cursor: sorted.length > 1 ? page[0]!.id : null };
    return Promise.resolve({ headers: new Headers({ date: new Date(serviceTime).toUTCString() }), body });
  };
  const get = async (path: string, query: Query) => (await request('GET', path, query)).body;
  return { request, get } as unknown as ServiceClient;
}

it.each([-HOUR_MS, 0, HOUR_MS])('selects the jobs that existed, whatever their IDs, if the service is %d ms ahead', async (skewMs) => {
  const now = Date.now() + skewMs;
  const jobs = [
    { id: 'b', created_at: now, state: 'ready' },
    { id: 'y', created_at: now - HOUR_MS, state: 'ready' },
  ];
  const arrivals = ['a', 'z'].map((id) => ({ id, created_at: now + 600_000, state: 'ready' }));
  const service = serviceWith(jobs, now, () => jobs.push(...arrivals.splice(0)));
  expect(await selectJobs(service, ['ready'], {})).toEqual({ ids: ['y', 'b'], newer: 2, skipped: 0 });
});

it('selects the jobs of a database whose clock is ahead of the service', async () => {
  const service = serviceWith([{ id: 'a', created_at: Date.now() + HOUR_MS, state: 'ready' }], Date.now());
  expect((await selectJobs(service, ['ready'], {})).ids).toEqual(['a']);
});

it('selects a job that moves to a state that has already been listed', async () => {
  const job = { id: 'a', created_at: 0, state: 'active' };
  const service = serviceWith([job], Date.now(), ({ state }) => {
    if (state === 'ready') job.state = 'delayed';
  });
  expect((await selectJobs(service, ['delayed', 'ready', 'active'], {})).ids).toEqual(['a']);
});

it('applies the limit to the oldest jobs, not to the lowest IDs', async () => {
  const jobs = ['a', 'b', 'c'].map((id, i) => ({ id, created_at: 10 - i, state: 'dead' }));
  expect((await selectJobs(serviceWith(jobs, Date.now()), ['dead'], { limit: 2 })).ids).toEqual(['c', 'b']);
});
