import { afterAll, beforeAll, describe, expect, it } from '@jest/globals';
import { ExpressAdapter } from '@nestjs/platform-express';
import { FastifyAdapter } from '@nestjs/platform-fastify';
import { StorageAdapter } from '@orchd/storage';
import { as, startApi, TOKENS, type TestApi } from '../api.fixture.js';

describe.each([
  ['Fastify', () => new FastifyAdapter()],
  ['Express', () => new ExpressAdapter()],
])('signals on %s', (_name, adapter) => {
  let api: TestApi;
  let storage: StorageAdapter;
  beforeAll(async () => {
    api = await startApi({ tokens: TOKENS, redact: ['pin'] }, { adapter: adapter() });
    storage = api.app.get(StorageAdapter);
  });
  afterAll(() => api.app.close());

  const enqueue = (id: string) => storage.enqueue([{ id, queue: id, type: 't', payload: 'null' }]);
  const send = (path: string, value?: unknown, headers = {}) => api.call('POST', `/jobs/${path}`, { ...as('enqueue'), ...headers }, value);

  it('stores the body as the value, and a repeated key once', async () => {
    await enqueue('a');
    const key = { 'idempotency-key': 'k' };
    const responses = [await send('a/signals/go', { by: 'ada' }, key), await send('a/signals/go', {}, key), await send('a/signals/go')];
    expect(responses.map(({ status, body }) => [status, body.created])).toEqual([
      [201, true],
      [200, false],
      [201, true],
    ]);
    expect((await storage.signals('a')).map(({ text }) => text)).toEqual(['{"by":"ada"}', '']);
  });

  it('rejects a signal that it cannot store', async () => {
    await enqueue('b');
    expect(await send('b/signals/a%20b')).toMatchObject({ status: 400, body: { fields: { name: expect.any(String) } } });
    expect(await send('b/signals/go', ['x'.repeat(65_536)])).toMatchObject({
      status: 400,
      body: { fields: { value: expect.any(String) } },
    });
    for (const type of ['text/plain', 'application/x-www-form-urlencoded']) {
      expect((await send('b/signals/go', { a: 1 }, { 'content-type': type })).status).toBe(415);
    }
    expect((await send('missing/signals/go')).status).toBe(404);
    await storage.cancel('b');
    expect(await send('b/signals/go')).toMatchObject({ status: 409, body: { code: 'already_finished' } });
    expect(await storage.signals('b')).toEqual([]);
  });

  it('lists a waiting job, masks the values that it took, and can leave it waiting', async () => {
    await enqueue('c');
    const [lease] = await storage.claim({ queue: 'c', limit: 1, owner: 'test', leaseMs: 600_000 });
    await send('c/signals/other', { pin: 'x9876' });
    const skipped = [{ seq: (await storage.signals('c'))[0]!.seq, reason: 'x9876 is not a number' }];
    await storage.save(lease!, 'signal:first', JSON.stringify({ signal: 'go', seq: 7, value: { by: 'ada', pin: 1234 }, skipped }));
    await storage.release(lease!, { forSignal: { name: 'go', seen: 0 } });
    expect((await api.call('GET', '/jobs?waits_for=signal', as('read'))).body.jobs).toMatchObject([{ id: 'c' }]);
    expect((await api.call('GET', '/jobs/c/saved?of=steps', as('read'))).body.values).toMatchObject([
      { name: 'first', kind: 'signal', value: { seq: 7, value: { by: 'ada', pin: '[redacted]' } } },
    ]);
    expect((await api.call('GET', '/jobs/c/timeline', as('read'))).body.entries).toContainEqual(
      expect.objectContaining({ name: 'first', value: { by: 'ada', pin: '[redacted]' } }),
    );
    for (const path of ['/jobs/c/timeline', '/jobs/c/saved?of=steps']) {
      const { text } = await api.call('GET', path, as('read'));
      expect(text).toMatch(/"(error|reason)":"\[redacted\]"/);
      expect(text).not.toContain('x9876');
    }
    expect((await api.call('GET', '/jobs/missing/timeline', as('read'))).status).toBe(404);
    expect((await api.call('POST', '/jobs/c/run?keep_waiting=true', as('operate'))).body.waits_for).toBe('signal');
    expect((await api.call('POST', '/bulk/run?queue=c', as('operate'))).text).toContain('waiting for a signal');
  });
});
