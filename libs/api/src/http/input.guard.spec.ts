import { startApi } from '../api.fixture.js';

it('reports a number that may have been rounded in each response, and once for each route in the log', async () => {
  const logged: string[] = [];
  const logger = { log: () => undefined, error: () => undefined, warn: (message: string) => logged.push(message) };
  const { app, url } = await startApi({ token: 'the-secret-for-everything' }, { logger });
  const send = async (method: string, path: string, body: string): Promise<string | null> => {
    const headers = { authorization: 'Bearer the-secret-for-everything', 'content-type': 'application/json' };
    const response = await fetch(url + path, { method, headers, body });
    expect([await response.text(), response.ok]).toEqual([expect.any(String), true]);
    return response.headers.get('orchd-warning');
  };
  const payload = '"payload":{"user_ids":[1,-1234567890123456789]}';
  const warning = 'may have rounded a number above 2^53, which should be sent as a string: user_ids';
  try {
    expect(await send('POST', '/jobs', '{"id":"a","type":"t","payload":[9007199254740991,0.1,null,"1234567890123456789"]}')).toBeNull();
    expect(await send('POST', '/jobs', `{"type":"t",${payload}}`)).toBe(warning);
    expect(await send('POST', '/jobs', `{"type":"t",${payload}}`)).toBe(warning);
    expect(await send('POST', '/jobs/batch', `{"jobs":[{"type":"t",${payload}}]}`)).toBe(warning);
    expect(await send('PATCH', '/jobs/a', `{${payload}}`)).toBe(warning);
    expect(await send('PUT', '/schedules/s', `{"type":"t","every_ms":60000,${payload}}`)).toBe(warning);
    expect(await send('POST', '/jobs/a/signals/paid', '9007199254740993')).toContain('a string: body');
    expect(logged.filter((message) => message.includes('rounded'))).toHaveLength(5);
  } finally {
    await app.close();
  }
});
