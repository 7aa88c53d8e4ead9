import { afterEach, beforeEach, expect, it, jest } from '@jest/globals';
import { HandlerRegistry, QueueService, StorageAdapter, type ProcessStatus } from '@orchd/queue';
import { as, startApi, TOKENS, type TestApi } from '../api.fixture.js';
import { NOTICE, SCHEDULE_PAUSED } from '../display/index.js';
import type { JobDto, JobPageDto } from './job.dto.js';

const HOUR_MS = 3_600_000;
const group = { key: 'acme', limit: 1 };
let api: TestApi;
let queue: QueueService;
let storage: StorageAdapter;

beforeEach(async () => {
  api = await startApi({ tokens: TOKENS });
  queue = api.app.get(QueueService);
  storage = api.app.get(StorageAdapter);
  await heartbeat();
});
afterEach(() => api.app.close());

function heartbeat(change: Partial<ProcessStatus> = {}, missingAfterMs = HOUR_MS): Promise<void> {
  const status = { id: 'worker', queues: { default: { workers: 2 } }, types: ['order'], ...change } as ProcessStatus;
  return queue.fleet.report(status, { missingAfterMs, ttlMs: HOUR_MS });
}
const add = (request: object = {}) => queue.enqueue({ id: 'job', type: 'order', ...request });
const list = async () => (await api.call<JobPageDto>('GET', '/jobs', as('read'))).body.jobs;
const wait = async () => (await api.call<JobDto>('GET', '/jobs/job', as('read'))).body.waiting;
async function start(request?: object) {
  await add(request);
  return (await storage.claim({ queue: 'default', limit: 1, owner: 'worker', leaseMs: HOUR_MS }))[0]!;
}
async function fill(change: object) {
  for (const id of ['first', 'job']) await add({ id, group: { ...group, ...change } });
}
async function postponeSuspect() {
  const request = { backoff: { baseMs: 0, capMs: 0 } };
  for (let crashes = 0; crashes < 3; crashes++) await storage.requeue(await start(request), 'lease_expired');
  await storage.release(await start(request), { inMs: 30_000 });
}
async function holdRun() {
  const lease = await start();
  await storage.extend([{ lease, log: [SCHEDULE_PAUSED] }], HOUR_MS);
  await storage.release(lease, { inMs: 30_000 });
}
const override = (settings: object) => queue.fleet.overrideQueue('default', settings);

it.each<[string, string, () => Promise<unknown>]>([
  ['workers_busy', 'free worker', () => add()],
  ['workers_busy', 'free worker', () => add({ type: 'new' }).then(() => heartbeat({ types: undefined }))],
  ['no_workers', 'No worker process', () => add().then(() => heartbeat({}, -1))],
  ['queue_not_served', 'did you mean default?', () => add({ queue: 'defualt' })],
  ['no_handler', 'did you mean order?', () => add({ type: 'ordr' })],
  ['workers_stopped', 'stopped', () => add().then(() => heartbeat({ isStopped: true }))],
  ['workers_stopped', 'set to 0', () => add().then(() => override({ workers: 0 }))],
  ['queue_paused', 'default is paused', () => add().then(() => queue.pause('default'))],
  ['queue_limit', 'at most 1', () => start({ id: 'first' }).then(() => Promise.all([add(), override({ maxActive: 1 })]))],
  ['rate_limited', '1 per 1000 ms', () => add().then(() => override({ rate: { jobs: 1, perMs: 1000 } }))],
  ['group_paused', 'acme is paused', () => queue.pauseGroup('default', 'acme').then(() => add({ group }))],
  ['group_limit', 'at most 1', () => start({ id: 'first', group }).then(() => add({ group }))],
  [
    'group_limit',
    'runs at most 1 at a time (override)',
    () => queue.overrideGroup('default', 'acme', { limit: 1 }).then(() => fill({ limit: 5 })),
  ],
  ['group_limit', 'at most 1 in progress. Started workflows keep their slots', () => fill({ keepSlot: true })],
  ['scheduled', 'scheduled time', () => add({ delayMs: HOUR_MS })],
  ['children', 'its children', () => add({ children: [{ type: 'order' }] })],
  ['crash_suspect', 'repeated crashes', postponeSuspect],
  ['sleep', 'Sleeping', async () => storage.release(await start(), { inMs: HOUR_MS })],
  ['sleep', 'schedule to be resumed', holdRun],
  ['workers_busy', '--notify-url', () => add({ type: NOTICE, queue: 'orchd-notices' })],
  ['retry', 'after: 503', async () => storage.nack(await start(), { code: 'failed', message: '503' }, { retryInMs: HOUR_MS })],
])('reports %s (%s) for the job and in the list', async (reason, text, arrange) => {
  await arrange();
  expect(await wait()).toMatchObject({ reason, message: expect.stringContaining(text) });
  expect((await list()).find(({ id }) => id === 'job')!.waiting).toEqual(await wait());
  await queue.cancel('job');
  expect(await wait()).toBeUndefined();
});

it('adds a pause to a scheduled job only if it lasts beyond the scheduled time', async () => {
  await add({ delayMs: HOUR_MS });
  await queue.pause('default', { forMs: HOUR_MS / 2 });
  expect(await wait()).not.toHaveProperty('blocked_by');
  await queue.pause('default');
  expect(await wait()).toMatchObject({ reason: 'scheduled', blocked_by: { reason: 'queue_paused' } });
});

it('reports a pause without waiting for slow counts', async () => {
  await add().then(() => queue.pause('default'));
  jest.spyOn(storage, 'recentCounts').mockReturnValue(new Promise(() => undefined));
  expect(await wait()).toMatchObject({ reason: 'queue_paused' });
});

it('does not read every queue and group of a page', async () => {
  for (let i = 0; i < 30; i++) await add({ id: `job-${i}`, queue: `queue-${i}`, group, delayMs: HOUR_MS });
  await queue.pause('queue-29');
  const reads = [jest.spyOn(storage, 'isPaused'), jest.spyOn(storage, 'groups')];
  expect((await list()).filter(({ waiting }) => waiting!.blocked_by!.reason === 'queue_paused')).toMatchObject([{ id: 'job-29' }]);
  expect(reads.map(({ mock }) => mock.calls.length)).toEqual([0, 5]);
});

it('searches for a missing worker once for each type of a page, because a suggestion compares all known names', async () => {
  for (let i = 0; i < 30; i++) await add({ id: `job-${i}`, type: i % 2 ? 'ordr' : 'mail' });
  const lookups = jest.spyOn(api.app.get(HandlerRegistry).remoteTypes, 'has');
  expect((await list()).filter(({ waiting }) => waiting!.message.includes('did you mean order?'))).toHaveLength(15);
  expect(lookups).toHaveBeenCalledTimes(2);
});
