import { afterEach, describe, expect, it, jest } from '@jest/globals';
import { ExpressAdapter } from '@nestjs/platform-express';
import { FastifyAdapter } from '@nestjs/platform-fastify';
import { HandlerRegistry, QueueService, type JobRequest } from '@orchd/queue';
import { RemoteWorkers } from '@orchd/queue/internal';
import { OrchdError, StorageAdapter } from '@orchd/storage';
import { setTimeout } from 'node:timers/promises';
import type { OrchdApiOptions } from '../api-options.js';
import { as, startApi, TOKENS, type TestApi } from '../api.fixture.js';
import type { ClaimedDto, ClaimedJobDto } from './work.dto.js';

let api: TestApi;
let queue: QueueService;
afterEach(() => api.app.close());

async function start(options: Partial<OrchdApiOptions> = {}, adapter: ExpressAdapter | FastifyAdapter = new FastifyAdapter()) {
  api = await startApi({ tokens: TOKENS, ...options }, { adapter });
  queue = api.app.get(QueueService);
}

const work = <T = Record<string, unknown>>(verb: string, body: unknown) => api.call<T>('POST', `/work/${verb}`, as('work'), body);
const claim = async (body = {}) => (await work<ClaimedDto>('claim', body)).body.jobs;
const leaseOf = ({ id, epoch }: ClaimedJobDto) => ({ id, epoch });
const add = (...ids: string[]) => queue.enqueueMany(ids.map((id) => ({ id, type: 't', payload: null })));

async function claimed(request: Partial<JobRequest> = {}) {
  await queue.enqueue({ id: 'a', type: 't', payload: null, ...request });
  return leaseOf((await claim())[0]!);
}

/** Resolves when the storage has received this many claims. */
function claimsArrive(count: number): Promise<void> {
  const storage = api.app.get(StorageAdapter);
  const original = storage.claim.bind(storage);
  return new Promise((resolve) => {
    jest.spyOn(storage, 'claim').mockImplementation((request) => {
      if (--count === 0) resolve();
      return original(request);
    });
  });
}

describe.each([
  ['Fastify', () => new FastifyAdapter()],
  ['Express', () => new ExpressAdapter()],
])('a remote worker of an application on %s', (_name, adapter) => {
  it('receives the whole payload, reports progress and stores a result', async () => {
    await start({ redact: ['*'] }, adapter());
    await queue.enqueue({ id: 'other', type: 'other', payload: null });
    await queue.enqueue({ id: 'a', type: 't', payload: { password: 'p' }, meta: { order: '1' } });
    const jobs = await claim({ types: ['t'], limit: 5 });
    expect(jobs).toMatchObject([{ id: 'a', type: 't', payload: { password: 'p' }, meta: { order: '1' }, attempt: 1, timeout_ms: 0 }]);
    const lease = leaseOf(jobs[0]!);
    expect((await work('extend', { ...lease, progress: 12.5, note: 'n', log: ['\ud800'] })).body).toEqual({ status: 'held' });
    expect(await queue.get('a')).toMatchObject({ progress: { percent: 12.5, note: 'n' }, log: ['\ufffd'] });
    expect(await work('ack', { ...lease, result: { n: 1 } })).toMatchObject({ status: 200, body: { status: 'ok' } });
    expect(await queue.get('a')).toMatchObject({ state: 'done', result: { n: 1 } });
  });

  it('gets an empty response to its waiting claim when the application shuts down', async () => {
    await start({}, adapter());
    const arrived = claimsArrive(1);
    const waiting = work('claim', { wait_ms: 30_000 });
    await arrived;
    await api.app.get(RemoteWorkers).stop();
    expect((await waiting).body).toEqual({ jobs: [] });
    expect(await work('claim', {})).toMatchObject({ status: 503, body: { code: 'draining' } });
  });
});

it.each([
  ['ack', { result: 1 }, {}, { state: 'done', attempts: 0 }],
  ['ack', {}, { removeOnDone: true }, null],
  ['ack', { result: 1 }, { removeOnDone: true, dedupeKey: 'k' }, { state: 'done', result: null }],
  [
    'nack',
    { message: 'no' },
    { backoff: { baseMs: 600_000 } },
    { state: 'delayed', attempts: 1, error: { code: 'failed', message: 'no' } },
  ],
  ['nack', { retry_in_ms: 0 }, {}, { state: 'ready', attempts: 1 }],
  ['nack', {}, { maxAttempts: 1 }, { state: 'dead', attempts: 1 }],
  ['nack', { dead: true }, {}, { state: 'dead', error: { code: 'discarded' } }],
  ['nack', { dead: true }, { removeOnDead: true }, null],
  ['release', { in_ms: 600_000 }, {}, { state: 'delayed', attempts: 0, releases: 1 }],
])('%s with %j can be repeated for a job with %j, and is counted once', async (verb, body, request, expected) => {
  await start();
  const delivered = jest.fn();
  api.app.get(RemoteWorkers).onDelivered(delivered);
  const lease = await claimed(request);
  for (let i = 0; i < 2; i++) expect((await work(verb, { ...lease, ...body })).body).toEqual({ status: 'ok' });
  expect({ job: await queue.get('a') }).toMatchObject({ job: expected });
  expect(delivered).toHaveBeenCalledTimes(1);
  expect((await api.call('GET', '/metrics', as('read'))).text).toMatch(/orchd_job_duration_seconds_count\{type="t",outcome="\w+"\} 1/);
});

it.each(['ack', 'nack'])('a repeated %s succeeds if the job is removed after it was read', async (verb) => {
  await start();
  const lease = await claimed({ maxAttempts: 1 });
  await work(verb, lease);
  const storage = api.app.get(StorageAdapter);
  const get = storage.get.bind(storage);
  jest.spyOn(storage, 'get').mockImplementationOnce((id) => get(id).finally(() => queue.delete(id)));
  expect((await work(verb, lease)).body).toEqual({ status: 'ok' });
  expect(await queue.get('a')).toBeNull();
});

it('a job whose lease has expired runs elsewhere, and its first worker is fenced', async () => {
  await start();
  await add('a');
  const stale = leaseOf((await claim({ lease_ms: 100 }))[0]!);
  const [next] = await claim({ wait_ms: 30_000 });
  expect(next!.epoch).toBeGreaterThan(stale.epoch);
  expect((await work('extend', stale)).body).toEqual({ status: 'lost' });
  for (const verb of ['ack', 'nack', 'release'])
    expect(await work(verb, stale)).toMatchObject({ status: 409, body: { code: 'lease_lost' } });
  expect(await queue.get('a')).toMatchObject({ state: 'active', attempts: 0, requeues: 1 });
  expect((await api.call('GET', '/stats', as('read'))).body.stale_rejected).toBe(3);
});

it('a claim that is repeated with its key returns the same jobs, but only to the same worker', async () => {
  await start();
  await add('a', 'b', 'c');
  const first = await claim({ key: '1', worker: 'one' });
  expect(await claim({ key: '1', worker: 'one' })).toEqual(first);
  expect(await claim({ key: '1', worker: 'two' })).toMatchObject([{ id: 'b' }]);
  expect(await claim({ key: '2', worker: 'one' })).toMatchObject([{ id: 'c' }]);
});

it.each(['nack', 'release'])('a worker learns of a cancellation, and confirms it with %s', async (verb) => {
  await start();
  const lease = await claimed();
  await queue.cancel('a');
  expect((await work('extend', lease)).body).toEqual({ status: 'cancel_requested' });
  for (let i = 0; i < 2; i++) expect((await work(verb, lease)).status).toBe(200);
  expect((await queue.get('a'))!.state).toBe('cancelled');
});

it.each([
  [{}, { timeoutMs: 1 }],
  [{ timeoutMs: 1 }, {}],
])('a heartbeat after the time limit fails the attempt (options %j, job %j)', async (remoteWorkers, request) => {
  await start({ remoteWorkers });
  const lease = await claimed({ ...request, backoff: { baseMs: 600_000 } });
  await setTimeout(10);
  for (let i = 0; i < 2; i++) expect((await work('extend', lease)).body).toEqual({ status: 'lost' });
  expect(await queue.get('a')).toMatchObject({ state: 'delayed', attempts: 1, error: { code: 'timeout' } });
  expect((await work('ack', lease)).status).toBe(409);
});

it.each<[object, object]>([
  [{ progress: 40, note: 'n'.repeat(600) }, { progress: { percent: 40, note: 'n'.repeat(500) } }],
  [{ progress: 100.01 }, { progress: { percent: 100, note: null } }],
  [{ note: { page: 2 } }, { progress: { percent: 10, note: '{ page: 2 }' } }],
  [{ log: 'one line' }, { log: ['one line'] }],
  [{ log: [...Array<string>(2000).fill('x'), 1, null] }, { log: [...Array<string>(18).fill('x'), '1', 'null'] }],
  [
    { lease_ms: null, progress: null, note: null, log: null },
    { progress: { percent: 10 }, log: [] },
  ],
])('an odd report does not fail a heartbeat (%#)', async (report, expected) => {
  await start();
  const lease = await claimed();
  await work('extend', { ...lease, progress: 10 });
  expect((await work('extend', { ...lease, ...report })).body).toEqual({ status: 'held' });
  expect(await queue.get('a')).toMatchObject(expected);
});

it.each([
  [null, /^the worker reported a failure$/],
  [{ code: 7 }, /^{"code":7}$/],
  [`Traceback\n${'  File "a.py"\n'.repeat(500)}KeyError`, /^Traceback\n.*\nKeyError$/s],
])('a nack with null options stores its message (%#)', async (message, expected) => {
  await start();
  await add('a');
  const [job] = await claim({ queue: null, types: null, limit: null, key: null, worker: null });
  await work('nack', { ...leaseOf(job!), message, dead: true, retry_in_ms: null });
  expect((await queue.get('a'))!.error!.message).toMatch(expected);
  expect(await queue.fleet.endings()).toMatchObject({ died: 1, discarded: 1 });
});

it('a heartbeat succeeds while the storage is too slow to read the job', async () => {
  await start();
  const lease = await claimed();
  jest.spyOn(api.app.get(StorageAdapter), 'get').mockRejectedValue(new OrchdError('storage_slow', 'the disk is slow'));
  expect((await work('extend', lease)).body).toEqual({ status: 'held' });
});

it.each([{ maxActive: 2 }, { rate: { jobs: 2, perMs: 3_600_000 } }])('claims obey the limits %j of their queue', async (limits) => {
  await start({ remoteWorkers: { queues: { default: limits } } });
  await add('a', 'b', 'c');
  expect(await claim({ limit: 3 })).toHaveLength(2);
  expect(await claim()).toEqual([]);
});

it.each([
  [{ maxActive: 2 }, 2],
  [{ maxActive: null }, 3],
  [{ maxActive: null, workers: 2 }, 2],
  [{ workers: 0 }, 0],
])('the run-time settings %j replace the limits of the queue', async (override, expected) => {
  await start({ remoteWorkers: { queues: { default: { maxActive: 1 } } } });
  await add('a', 'b', 'c');
  await queue.fleet.overrideQueue('default', override);
  expect(await claim({ limit: 3 })).toHaveLength(expected);
});

it('a named worker is in the process list and the figures, and an operator can stop and resume it', async () => {
  await start();
  await claim();
  const arrived = claimsArrive(1);
  const waiting = claim({ worker: 'py.1', wait_ms: 30_000 });
  await arrived;
  expect(await queue.fleet.processes()).toMatchObject([{ id: 'py.1', state: 'alive', queues: { default: { workers: 1 } } }]);
  await queue.fleet.stopClaiming('py.1');
  expect(await waiting).toEqual([]);
  await add('a');
  expect(await claim({ worker: 'py.1' })).toEqual([]);

  await queue.fleet.resumeClaiming('py.1');
  let jobs: readonly ClaimedJobDto[] = [];
  while (jobs.length === 0) jobs = await claim({ worker: 'py.1', wait_ms: 100 });
  expect((await api.call('GET', '/jobs/a', as('read'))).text).toContain('"py.1"');
  await work('nack', { ...leaseOf(jobs[0]!), dead: true });
  const { died, types } = await queue.fleet.activity();
  expect([died.includes(1), types]).toMatchObject([true, [{ type: 't', runs: 1, failed: 1 }]]);
}, 25_000);

it('a schedule of a remote type does not warn that it has no handler', async () => {
  await start();
  api.app.get(HandlerRegistry).remoteTypes.add(['ml.*']);
  const warnings = async (type: string) => (await queue.schedules.put('s', { type, cron: '0 0 1 1 *' })).warnings;
  expect([await warnings('ml.train'), await warnings('other')]).toEqual([[], [expect.stringContaining('no handler')]]);
});

it('the requests of a batch succeed or fail on their own', async () => {
  await start();
  await add('a', 'b', 'c');
  const [a, b, c] = (await claim({ limit: 3 })).map(leaseOf);
  expect(await work('ack', [a, { ...b, epoch: b!.epoch + 1 }, { id: 'c' }, null, c])).toMatchObject({
    status: 200,
    body: [{ status: 'ok' }, { code: 'lease_lost' }, { fields: { epoch: 'is required' } }, { statusCode: 400 }, { status: 'ok' }],
  });
  expect((await queue.stats()).counts).toMatchObject({ done: 2, active: 1 });
  expect((await work('ack', [])).body).toEqual([]);
});

it('a batch of claims returns as soon as one of its queues has a job', async () => {
  await start();
  const arrived = claimsArrive(2);
  const waiting = work(
    'claim',
    ['mail', 'default'].map((name) => ({ queue: name, wait_ms: 30_000 })),
  );
  await arrived;
  await add('a');
  expect((await waiting).body).toMatchObject([{ jobs: [] }, { jobs: [{ id: 'a' }] }]);
}, 25_000);

it('a claim stops waiting when its client disconnects', async () => {
  await start();
  const arrived = claimsArrive(1);
  const client = new AbortController();
  const request = { method: 'POST', headers: { ...as('work'), 'content-type': 'application/json' }, body: '{"wait_ms":30000}' };
  const gone = fetch(`${api.url}/work/claim`, { ...request, signal: client.signal }).catch(() => undefined);
  await arrived;
  client.abort();
  await gone;
  expect(await jest.spyOn(api.app.get(StorageAdapter), 'claim').mock.results[0]!.value).toEqual([]);
}, 25_000);

it.each([
  ['claim', { wait_ms: 30_001 }, 'wait_ms'],
  ['claim', { types: [] }, 'types'],
  ['claim', { types: ['not a type'] }, 'types'],
  ['claim', { lease: 5 }, 'lease'],
  ['claim', Array(33).fill({}), 'body'],
  ['extend', { id: 'a', epoch: null }, 'epoch'],
  ['extend', { id: 'a', epoch: 1, nope: null }, 'nope'],
  ['ack', { id: 'a', epoch: '1' }, 'epoch'],
  ['nack', { id: 'a', epoch: 1, dead: true, retry_in_ms: 1 }, 'retry_in_ms'],
])('%s rejects invalid input (%#)', async (verb, body, field) => {
  await start();
  expect(await work(verb, body)).toMatchObject({ status: 400, body: { fields: { [field]: expect.any(String) } } });
});

it('rejects a claim on a storage that would never requeue the jobs of a dead worker', async () => {
  await start();
  const storage = api.app.get(StorageAdapter);
  Object.defineProperty(storage, 'capabilities', { value: { ...storage.capabilities, storedLeases: false } });
  expect(await work('claim', {})).toMatchObject({ status: 400, body: { message: expect.stringContaining('cannot serve remote workers') } });
});
