import { afterAll, beforeAll, describe, expect, it } from '@jest/globals';
import { StorageAdapter } from '@orchd/storage';
import { as, startApi, TOKENS, type TestApi } from '../api.fixture.js';

describe('GET /jobs?payload=', () => {
  const ADMIN = 'a-token-with-every-scope';
  const admin = { authorization: `Bearer ${ADMIN}` };
  let api: TestApi;
  const list = async (query: string, headers = as('read')) => (await api.call('GET', `/jobs?${query}`, headers)).body;

  beforeAll(async () => {
    api = await startApi({ tokens: [...TOKENS, ADMIN], redact: ['pin'] });
    for (const id of ['x', 'y']) await api.call('POST', '/jobs', admin, { id, type: 't', payload: { pin: 'hunter2', user: `user-${id}` } });
  });
  afterAll(() => api.app.close());

  it('finds the values that the caller may see', async () => {
    expect(await list('payload=user-y')).toMatchObject({ jobs: [{ id: 'y' }] });
    expect(await list('payload=hunter2', admin)).toMatchObject({ jobs: [{ id: 'x' }, { id: 'y' }] });
  });

  it.each(['payload=', 'payload=pin:', 'limit=1&payload=', 'offset=1&payload=', 'text=x&payload='])(
    'confirms no masked value with %s',
    async (query) => {
      expect(await list(`${query}hunter2`)).toEqual({ jobs: [], next_cursor: null });
    },
  );

  it('rejects a blank, overlong or repeated text without quoting it', async () => {
    for (const value of ['', '%20', 'hunter2'.repeat(72), 'hunter2&payload=b']) {
      const { status, text } = await api.call('GET', `/jobs?payload=${value}`, admin);
      expect(status).toBe(400);
      expect(text).toContain('payload');
      expect(text).not.toContain('hunter2');
    }
  });

  it.each(['/bulk/delete', '/bulk/retry'])('is rejected by %s, and stays out of the audit trail', async (path) => {
    expect((await api.call('POST', `${path}?type=t&payload=hunter2`, admin)).status).toBe(400);
    expect(await api.call('GET', '/audit', admin)).toMatchObject({ status: 200, text: expect.not.stringContaining('hunter2') });
  });

  it('searches, masks and excerpts a payload that is deeper than the call stack', async () => {
    await api.call('POST', '/jobs', admin, { id: 'deep', type: 't' });
    const payload = `["top",${'['.repeat(30_000)}{"pin":"bottom"}${']'.repeat(30_000)}]`;
    await api.app.get(StorageAdapter).updateJob('deep', { payload });
    expect(await list('payload=bottom&excerpt=true', admin)).toMatchObject({ jobs: [{ id: 'deep' }] });
    expect(await list('payload=top&excerpt=true')).toMatchObject({ jobs: [{ id: 'deep' }] });
    expect(await list('payload=bottom')).toMatchObject({ jobs: [] });
  });
});
