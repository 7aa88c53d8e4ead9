import { StorageAdapter } from '@orchd/storage';
import { as, ROUTES, startApi, TOKENS, type TestApi } from '../api.fixture.js';
import type { HttpRequest } from '../http/http-message.js';
import { StreamMask } from '../stream/stream-mask.js';
import { setCaller } from './caller.js';
import { Redaction } from './redaction.js';

const payload = {
  url: 'https://ada:planted-1@example.org/hook?api_key=planted-2',
  headers: { Authorization: 'Bearer planted-3', 'X-Shop': 'planted-4' },
  body: { order: 4711, password: 'planted-5' },
};
const echo = 'got planted-1 planted-2 planted-3 planted-4 planted-5';
const result = { status: 200, body: echo };
const producer = { name: 'producer', scopes: ['read', 'enqueue'], token: 'the-secret-of-a-producer' } as const;
const ADMIN = 'a-token-with-every-scope';
let api: TestApi;
let storage: StorageAdapter;

beforeAll(async () => {
  api = await startApi({ tokens: [...TOKENS, producer, ADMIN] });
  storage = api.app.get(StorageAdapter);
  const children = [{ id: 'x', type: 'http', queue: 'q', payload }];
  await api.call('POST', '/jobs', as('enqueue'), { id: 'parent', type: 't', children });
  await api.call('POST', '/jobs', as('enqueue'), { id: 'other', type: 't', payload: { headers: { key: 'a-value' } } });
  await api.call('PUT', '/schedules/x', as('operate'), { type: 'http', cron: '0 0 1 1 *', payload });
  const [lease] = await storage.claim({ queue: 'q', limit: 1, owner: 'me', leaseMs: 600_000 });
  await storage.ack(lease!, JSON.stringify(result));
});
afterAll(() => api.app.close());

it.each([
  ...ROUTES.filter(({ method }) => method === 'GET').map(({ path }) => path.replaceAll(/:\w+/g, 'x')),
  '/jobs?excerpt=true',
  '/jobs/parent/saved?of=outcomes',
  '/jobs/parent/timeline',
])('shows a reader no credentials of an http job in %s', async (path) => {
  expect((await api.call('GET', path, as('read'))).text).not.toContain('planted');
});

it('masks an event that reports the result of a running job', async () => {
  await api.call('POST', '/jobs', as('enqueue'), { id: 'live', type: 'http', queue: 'live', payload });
  const events = await fetch(`${api.url}/jobs/live/events`, { headers: as('read') });
  const [lease] = await storage.claim({ queue: 'live', limit: 1, owner: 'me', leaseMs: 600_000 });
  await storage.ack(lease!, JSON.stringify(result));
  expect(await events.text()).toMatch(/^(?!.*planted).*got \[secret]/s);
});

it('lets a reader search the rest of the payload, but not the credentials', async () => {
  const find = async (text: string) => (await api.call('GET', `/jobs?queue=q&payload=${text}`, as('read'))).body.jobs;
  expect(await find('planted')).toEqual([]);
  expect(await find('order:4711')).toMatchObject([{ id: 'x' }]);
});

it('leaves other types, an operator and the result of a producer alone', async () => {
  expect((await api.call('GET', '/jobs/other', as('read'))).body.payload).toEqual({ headers: { key: 'a-value' } });
  expect((await api.call('GET', '/jobs/x', { authorization: `Bearer ${ADMIN}` })).body).toMatchObject({ payload, result });
  const seen = await api.call('GET', '/jobs/x', { authorization: `Bearer ${producer.token}` });
  expect(seen.body).toMatchObject({ payload: { headers: { 'X-Shop': '[secret]' } }, result });
});

it('masks jobs and schedules on the storage stream', async () => {
  const request = {} as HttpRequest;
  setCaller(request, { name: 'ada', scopes: ['read'] });
  const mask = new StreamMask(new Redaction({}), request);
  const job = { ...(await storage.get('x')), earlierErrors: [{ message: echo }] };
  for (const reply of [mask.reply('get', [], job), mask.reply('schedules', [], await storage.schedules())])
    expect(JSON.stringify(reply)).toMatch(/^(?!.*planted).*4711/);
  const other = await storage.get('other');
  expect(mask.reply('get', [], other)).toEqual(other);
});
