import { afterAll, beforeAll, describe, expect, it } from '@jest/globals';
import { StorageAdapter } from '@orchd/storage';
import { as, ROUTES, startApi, TOKENS, type TestApi } from '../api.fixture.js';
import type { HttpRequest } from '../http/http-message.js';
import { Redaction } from './redaction.js';

const X = '[redacted]';

it.each([
  ['card.number', { card: { number: 1, brand: 'b' }, number: 2 }, { card: { number: X, brand: 'b' }, number: 2 }],
  ['card', { card: { number: 1 } }, { card: X }],
  ['card.number', { card: 'none' }, { card: 'none' }],
  ['headers.Authorization', { HEADERS: { authorization: 'a' } }, { HEADERS: { authorization: X } }],
  ['users.*.email', { users: [{ email: 'a', id: 1 }, null] }, { users: [{ email: X, id: 1 }, null] }],
  ['users.*.email', { users: { ada: { email: 'a' } } }, { users: { ada: { email: X } } }],
  ['users.email', { users: [[{ email: 'a' }], { id: 1 }] }, { users: [[{ email: X }], { id: 1 }] }],
  ['args.1', { args: ['a', 'b'] }, { args: ['a', X] }],
  ['*', { a: 1, b: [2] }, { a: X, b: X }],
  ['*', 'text', X],
])('the path %s masks %j', (path, payload, expected) => {
  const before = structuredClone(payload);
  expect(new Redaction({ redact: [path] }).mask({} as HttpRequest, { type: 't', payload }).payload).toEqual(expected);
  expect(payload).toEqual(before);
});

describe('the API with `redact`', () => {
  const SECRET = 'hunter2';
  const payload = { password: SECRET, user: 'ada' };
  const producer = { name: 'producer', scopes: ['read', 'enqueue'], token: 'the-secret-of-a-producer' } as const;
  let api: TestApi;

  beforeAll(async () => {
    api = await startApi({ tokens: [...TOKENS, producer, 'a-token-with-every-scope'], redact: ['password'] });
    await api.call('POST', '/jobs', as('enqueue'), { id: 'x', type: 't', payload });
    await api.call('POST', '/jobs/x/cancel', as('operate'));
    await api.call('PUT', '/schedules/x', as('operate'), { type: 't', cron: '0 0 1 1 *', payload });
    const storage = api.app.get(StorageAdapter);
    await api.call('POST', '/jobs', as('enqueue'), { id: 'parent', type: 't', children: [{ id: 'y', type: 't', queue: 'q' }] });
    const [lease] = await storage.claim({ queue: 'q', limit: 1, owner: 'me', leaseMs: 600_000 });
    for (const key of ['step:a', 'cursor:cursor']) await storage.save(lease!, key, JSON.stringify(payload));
    await storage.ack(lease!, JSON.stringify(payload));
  });
  afterAll(() => api.app.close());

  it.each(['/jobs/x', '/schedules/x'])('masks the payload of %s only for callers without `operate`', async (path) => {
    expect((await api.call('GET', path, as('read'))).body.payload).toEqual({ password: X, user: 'ada' });
    expect((await api.call('GET', path, { authorization: 'Bearer a-token-with-every-scope' })).body.payload).toEqual(payload);
  });

  it.each(ROUTES.filter(({ method }) => method === 'GET'))('shows a reader no masked value in $path', async ({ path }) => {
    expect((await api.call('GET', path.replaceAll(/:\w+/g, 'x'), as('read'))).text).not.toContain(SECRET);
  });

  it.each([
    ['y', true],
    ['y/result', true],
    ['y/events', true],
    ['parent/saved?of=outcomes', true],
    ['y/timeline', false],
    ['y/saved?of=steps', false],
    ['y/saved?of=steps&name=cursor', false],
  ])('masks what the handler has produced in /jobs/%s (a producer sees it: %s)', async (path, isResult) => {
    expect((await api.call('GET', `/jobs/${path}`, as('read'))).text).toMatch(/^(?!.*hunter2).*\[redacted]/s);
    expect((await api.call('GET', `/jobs/${path}`, { authorization: `Bearer ${producer.token}` })).text.includes(SECRET)).toBe(isResult);
  });

  it('does not let a search confirm a masked value', async () => {
    expect((await api.call('GET', `/jobs?text=${SECRET}`, as('read'))).body.jobs).toEqual([]);
    expect((await api.call('GET', `/schedules?text=${SECRET}`, as('read'))).body.schedules).toEqual([]);
  });

  it('tells callers whether their payloads are masked', async () => {
    expect((await api.call('GET', '/access', as('read'))).body.redacted).toBe(true);
    expect((await api.call('GET', '/access', as('operate'))).body.redacted).toBe(false);
  });
});
