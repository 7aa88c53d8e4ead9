import { afterEach, beforeEach, expect, it, jest } from '@jest/globals';
import { QueueService } from '@orchd/queue';
import { OrchdError, StorageAdapter, type JobRecord } from '@orchd/storage';
import { as, startApi, TOKENS, type TestApi } from '../api.fixture.js';
import type { AuditDto } from '../access/access.dto.js';
import type { BulkStepDto, JobPageDto } from './job.dto.js';
import { readExcerpts } from './excerpts.js';

let api: TestApi;
let queue: QueueService;

beforeEach(async () => {
  api = await startApi({ tokens: TOKENS, redact: ['card'] });
  queue = api.app.get(QueueService);
  const jobs = Array.from({ length: 700 }, (_, i) => ({ type: 'mail', id: `m${1000 + i}`, meta: { tenant: i < 600 ? 'acme' : 'other' } }));
  await queue.enqueueMany(jobs);
});
afterEach(async () => {
  jest.restoreAllMocks();
  await api.app.close();
});

const post = (path: string) => api.call<BulkStepDto>('POST', path, as('operate'));
const get = async <Body>(path: string) => (await api.call<Body>('GET', path, as('read'))).body;

it('counts and acts in steps, and records them as one entry with its filter and count', async () => {
  const path = '/bulk/cancel?meta=tenant:acme';
  const plan = await get<BulkStepDto>(path);
  expect(plan).toEqual({ count: 600, skipped: 0, as_of: expect.any(Number), next_cursor: null });
  const { body: first } = await post(`${path}&as_of=${plan.as_of}&patience_ms=0`);
  const { body: last } = await post(`${path}&as_of=${first.as_of}&cursor=${first.next_cursor}`);
  expect([first.ids!.length, last.count, last.next_cursor]).toEqual([500, 100, null]);
  expect(await get('/queues/default/counts?states=ready,cancelled')).toEqual({ ready: 100, cancelled: 600 });
  const entry = { who: 'operate', call: 'POST /bulk/cancel', input: { meta: 'tenant:acme' } };
  expect((await get<AuditDto>('/audit')).entries).toMatchObject([{ ...entry, count: 600 }]);
});

it('frees the slot of a blocked group in the last step', async () => {
  const ids = Array.from({ length: 600 }, (_, i) => String(1000 + i).padEnd(128, 'x'));
  await queue.enqueueMany(ids.map((id) => ({ id, type: 'sms', queue: 'sms', group: { key: 'acme', limit: 1 } })));
  const storage = api.app.get(StorageAdapter);
  const [holder] = await storage.claim({ queue: 'sms', limit: 1, owner: 'test', leaseMs: 60_000 });
  await storage.nack(holder!, { code: 'failed', message: 'down' }, { retryInMs: 3_600_000 });
  const path = '/bulk/cancel?group=acme&patience_ms=0';
  const steps = [(await post(path)).body];
  for (const step of steps) if (step.next_cursor) steps.push((await post(`${path}&as_of=${step.as_of}&cursor=${step.next_cursor}`)).body);
  expect(steps.map((step) => step.ids)).toEqual([ids.slice(1, 500), ids.slice(500), [ids[0]]]);
});

it('cancels a single job only in the given states', async () => {
  await api.app.get(StorageAdapter).claim({ queue: 'default', limit: 1, owner: 'test', leaseMs: 60_000 });
  expect(await post('/jobs/m1000/cancel?state=delayed,ready')).toMatchObject({ status: 409, body: { code: 'conflict' } });
  expect(await post('/jobs/m1001/cancel?state=dead&dead=true')).toMatchObject({ status: 409 });
  expect(await post('/jobs/m1001/cancel?state=delayed,ready')).toMatchObject({ status: 200, body: { state: 'cancelled' } });
});

it('reports how many jobs it leaves for each reason', async () => {
  await queue.enqueueMany(Array.from({ length: 3 }, () => ({ type: 'sync', group: { key: 'a', limit: 1 } })));
  await queue.enqueue({ type: 'sync', children: [{ type: 'part' }] });
  const reasons = [
    { reason: 'waits_for_group', count: 2, description: 'waiting for a slot in a group' },
    { reason: 'waits_for_children', count: 1, description: 'waiting for children' },
  ];
  expect(await get('/bulk/run?type=sync')).toMatchObject({ count: 0, skipped: 3, skipped_by: reasons });
  expect((await post('/bulk/run?type=sync')).body).toMatchObject({ count: 0, skipped: 3, skipped_by: reasons });
});

it.each(['delete', 'delete?limit=5', 'delete?queue=', 'delete?tenant=acme', 'delete?meta=acme', 'delete?state=active', 'erase?type=mail'])(
  'rejects /bulk/%s',
  async (path) => {
    expect((await post(`/bulk/${path}`)).status).toBe(400);
    expect(await queue.counts('default', ['ready'])).toEqual({ ready: 700 });
  },
);

it('reports the jobs that a step changed before the storage failed', async () => {
  const storage = api.app.get(StorageAdapter);
  const deleteJob = storage.deleteJob.bind(storage);
  const full = new OrchdError('storage_full', 'the disk is full');
  jest.spyOn(storage, 'deleteJob').mockImplementation((id, options) => (id < 'm1002' ? deleteJob(id, options) : Promise.reject(full)));
  const { body } = await post('/bulk/delete?all=true');
  expect(body).toMatchObject({ count: 2, ids: ['m1000', 'm1001'], next_cursor: '', error: expect.stringContaining('the disk is full') });
  expect((await post(`/bulk/delete?all=true&as_of=${body.as_of}&cursor=`)).body).toMatchObject({ code: 'storage_full' });
});

it('finds jobs by meta and by id, and masks their excerpts', async () => {
  const meta = { order: '4711', 'app:url': 'https://example.org' };
  await queue.enqueue({ type: 'pay', id: 'p', meta, payload: { card: 4242, password: 'hunter2', user: 'ada' } });
  const row = { id: 'p', meta, excerpt: '{"card":"[redacted]","password":"[secret]","user":"ada"}' };
  for (const query of [
    'meta=order:4711&meta=app%5C:url:https://example.org',
    'text=order:4711&patience_ms=60000',
    'text=4711&type=pay&patience_ms=60000',
  ]) {
    expect((await get<JobPageDto>(`/jobs?${query}&excerpt=true`)).jobs).toMatchObject([row]);
  }
  expect((await get<JobPageDto>('/jobs?text=p&excerpt=true')).exact).toMatchObject([row]);
  expect((await get<JobPageDto>('/jobs?created_from=2001-01-01T00:00+01:00&limit=1')).jobs).toMatchObject([{ id: 'p' }]);
  expect((await get<JobPageDto>('/jobs?created_before=2001-01-01T00:00Z')).jobs).toEqual([]);
});

it('parses no payload above 1 MiB for an excerpt, and stops reading after 16 MiB', async () => {
  const sizes = [2 ** 20, 2 ** 20 - 2, ...Array<number>(18).fill(1_000_000), 1];
  await queue.enqueueMany(sizes.map((size, i) => ({ type: 'big', id: `b${10 + i}`, payload: 'x'.repeat(size) })));
  const read = jest.spyOn(api.app.get(StorageAdapter), 'get');
  const excerpts = (await get<JobPageDto>('/jobs?type=big&excerpt=true')).jobs.map(({ excerpt }) => excerpt!.slice(0, 17));
  expect(excerpts.slice(0, 2)).toEqual(['(a large payload)', `"${'x'.repeat(16)}`]);
  expect(excerpts.at(-1)).toBe('(not read after 1');
  expect(read).toHaveBeenCalledTimes(20);
});

it('does not count results against the payloads of a page', async () => {
  const storage = { capabilities: {}, get: async () => ({ payload: '1', result: 'x'.repeat(4_000_000) }) } as unknown as StorageAdapter;
  expect(await readExcerpts(storage, Array<{ id: string }>(10).fill({ id: 'a' }), (payload) => payload)).toEqual(Array(10).fill('1'));
});

it('reports a payload whose key is missing even after 16 MiB, because operators rely on that before they remove a key', async () => {
  const storage = api.app.get(StorageAdapter);
  const payloads = [...Array<string>(10).fill(JSON.stringify('x'.repeat(2_000_000))), `enc1:12345678:${'x'.repeat(2_000_000)}`];
  await storage.enqueue(payloads.map((payload, i) => ({ queue: 'default', type: 'big', id: `b${10 + i}`, payload })));
  const withKeys = { capabilities: { encryptionKeyIds: ['87654321'] }, get: storage.get.bind(storage) } as unknown as StorageAdapter;
  const excerpts = await readExcerpts(withKeys, (await queue.list({ type: 'big', brief: true })).jobs, (payload) => payload);
  expect(excerpts.slice(-2)).toEqual(['(a large payload)', '"[cannot be decrypted]"']);
});

it('selects jobs by the whole first line of their error, with wildcards and exceptions', async () => {
  const storage = api.app.get(StorageAdapter);
  const messages = ['code 1', 'code 10', 'code 1\n at x', 'no code 1', 'card 1 was refused', 'card 2 was reported stolen'];
  const jobs = messages.map((message, i) => ({ id: `e${i}`, state: 'dead', error: { message } }) as JobRecord);
  jest.spyOn(storage, 'list').mockResolvedValue({ jobs, nextCursor: null });
  jest.spyOn(storage, 'redrive').mockResolvedValue(jobs[0]!);
  const retried = async (query: string) => (await post(`/bulk/retry?${encodeURI(query)}`)).body.ids;
  expect(await retried('error=code 1')).toEqual(['e0', 'e2']);
  expect(await retried('error=')).toEqual([]);
  expect(await retried('error=card … was …')).toEqual(['e4', 'e5']);
  expect(await retried('error=card … was …&except_error=card … was reported stolen')).toEqual(['e4']);
  // An error group has one exception for each more specific group.
  const others = Array.from({ length: 100 }, (_, i) => `&except_error=card ${i + 2} was reported stolen`);
  expect(await retried(`error=card … was …${others.join('')}`)).toEqual(['e4']);
});

it('accepts the whole message of a Nest exception as a filter', async () => {
  const storage = api.app.get(StorageAdapter);
  const first = 'HttpException: Http Exception';
  const whole = `${first}\nResponse: {"code":"down","detail":"${'x'.repeat(900)}"}`;
  for (const message of [whole, `${first}\nResponse: {"code":"declined"}`, first, `no seat\n${whole}`]) {
    const [job] = await storage.claim({ queue: 'default', limit: 1, owner: 'test', leaseMs: 60_000 });
    await storage.nack(job!, { code: 'failed', message }, { dead: true });
  }
  const idsFor = async (filter: Record<string, string>) =>
    (await get<JobPageDto>(`/jobs?${new URLSearchParams({ state: 'dead', ...filter }).toString()}`)).jobs.map(({ id }) => id);
  expect(await idsFor({ error: whole })).toEqual(['m1000']);
  expect(await idsFor({ error: 'Http…\nResponse: …declined…' })).toEqual(['m1001']);
  expect(await idsFor({ error: first })).toEqual(['m1000', 'm1001', 'm1002']);
  expect(await idsFor({ except_error: whole })).toEqual(['m1003']);
  expect(await idsFor({ text: whole })).toEqual(['m1000', 'm1003']);
});
