import { afterAll, afterEach, beforeAll, describe, expect, it } from '@jest/globals';
import { ExpressAdapter } from '@nestjs/platform-express';
import { FastifyAdapter } from '@nestjs/platform-fastify';
import type { OrchdApiOptions } from '../api-options.js';
import { as, ROUTES, startApi, TOKENS, type TestApi } from '../api.fixture.js';
import { OrchdApiModule } from '../api.module.js';
import { SCOPES, type Scope } from './caller.js';

const FULL = 'a-token-without-a-name';
let api: TestApi;

describe.each([
  ['Fastify', () => new FastifyAdapter()],
  ['Express', () => new ExpressAdapter()],
])('named tokens on %s', (_name, adapter) => {
  beforeAll(async () => {
    api = await startApi({ token: FULL, tokens: TOKENS }, { adapter: adapter() });
  });
  afterAll(() => api.app.close());

  it.each(ROUTES)('$method $path admits only the scope $scope', async ({ method, path, scope }) => {
    const outcome = async (headers: Record<string, string>): Promise<number | string> => {
      // The parameter is rejected after the access check, which keeps an admitted request from waiting or streaming.
      const { status } = await api.call(method, `${path.replaceAll(/:\w+/g, 'x')}?unknown=1`, headers);
      return status === 401 || status === 403 ? status : 'admitted';
    };
    expect(await outcome({})).toBe(401);
    expect(await outcome({ authorization: 'Bearer a-token-that-is-not-known' })).toBe(401);
    expect(await outcome({ authorization: `Bearer ${FULL}` })).toBe('admitted');
    for (const held of SCOPES)
      expect([held, await outcome(as(held))]).toEqual([held, scope === held || scope === 'any' ? 'admitted' : 403]);
  });

  it('reports who the caller is, and which scope a call lacks', async () => {
    expect((await api.call('GET', '/access', as('work'))).body).toEqual({ name: 'work', scopes: ['work'], redacted: false });
    expect((await api.call('GET', '/access', { authorization: `Bearer ${FULL}` })).body).toMatchObject({
      name: 'api-token',
      scopes: SCOPES,
    });
    expect((await api.call('POST', '/jobs', as('read'), { id: 'a', type: 't' })).body).toMatchObject({
      code: 'forbidden',
      message: expect.stringContaining('scope enqueue'),
    });
    expect((await api.call('GET', '/jobs/a', as('read'))).status).toBe(404);
    expect((await api.call('GET', '/dashboard')).status).toBe(200);
  });
});

it('only the expected routes can change anything without `operate`, and every GET is for readers', () => {
  const changes = ROUTES.filter(({ method, scope }) => method !== 'GET' && scope !== 'operate');
  const others = changes.filter(({ path, scope }) => !(path.startsWith('/work/') && scope === 'work'));
  expect(others.map(({ path, scope }) => `${path} ${scope}`).sort()).toEqual([
    '/jobs enqueue',
    '/jobs/:id/signals/:signal enqueue',
    '/jobs/batch enqueue',
    '/schedules/preview read',
  ]);
  const notForReaders = ROUTES.filter(({ method, scope }) => method === 'GET' && scope !== 'read');
  expect(notForReaders.map(({ path, scope }) => `${path} ${scope}`).sort()).toEqual(['/access any', '/openapi.json any']);
});

describe('the `identify` callback', () => {
  afterEach(() => api.app.close());
  const identify = ({ headers: { user } }: { headers: Record<string, string> }) =>
    Promise.resolve(user === undefined ? null : { name: user, scopes: [user === 'ada' ? 'operate' : 'read'] as Scope[] });

  it('decides the scopes of each request, and does not admit pages from other origins', async () => {
    api = await startApi({ identify });
    const pause = async (headers: Record<string, string>) => (await api.call('POST', '/queues/mail/pause', headers)).body.code;
    expect([await pause({}), await pause({ user: 'bob' }), await pause({ user: 'ada' })]).toEqual(['forbidden', 'forbidden', undefined]);
    expect(await pause({ user: 'ada', origin: 'http://other.test' })).toBe('foreign_origin');
    expect((await api.call('GET', '/access', { user: 'bob' })).body).toMatchObject({ name: 'bob', scopes: ['read'] });
  });

  it('applies to requests without a valid token', async () => {
    api = await startApi({ identify, tokens: TOKENS });
    expect((await api.call('GET', '/access', { ...as('work'), user: 'bob' })).body.name).toBe('work');
    expect((await api.call('GET', '/access', { user: 'bob' })).body.name).toBe('bob');
    expect((await api.call('GET', '/access')).status).toBe(401);
  });

  it('admits nobody if it returns something else than a caller', async () => {
    api = await startApi({ identify: () => ({ name: 'ada', scopes: 'unread' }) as never });
    expect((await api.call('GET', '/stats')).status).toBe(500);
  });
});

it.each([
  [{ tokens: [] }, 'token: must be set'],
  [{ identify: undefined }, 'token: must be set'],
  [{ tokens: [], guards: [] }, 'tokens: must not be empty'],
  [{ identify: true }, 'identify: must be a function'],
  [{ tokens: [{ name: 'a b', scopes: ['read'], token: FULL }] }, 'tokens[0]: must have a name'],
  [{ tokens: [{ name: 'a', scopes: ['write'], token: FULL }] }, 'tokens[0]: must have one or more of the scopes'],
  [{ tokens: [{ name: 'a', scopes: ['read'], token: undefined }] }, 'tokens[0]: must have 16'],
  [{ token: FULL, tokens: [{ name: 'a', scopes: ['read'], token: FULL }] }, 'tokens[0]: must not have the same secret'],
  [{ token: FULL, redact: ['cards[*].number'] }, 'redact: must list paths'],
])('the options %j are rejected', (options, message) => {
  expect(() => OrchdApiModule.forRoot(options as OrchdApiOptions)).toThrow(message);
});
