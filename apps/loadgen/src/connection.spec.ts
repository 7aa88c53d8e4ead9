import { afterEach, expect, it, jest } from '@jest/globals';
import dns from 'node:dns';
import { setImmediate } from 'node:timers/promises';
import { Connection } from './connection.js';

afterEach(() => {
  jest.restoreAllMocks();
});

it('looks up a host once for concurrent connections, and again for a later one', async () => {
  const hosts: string[] = [];
  const lookup = (host: string, _options: unknown, callback: (error: Error) => void) => {
    hosts.push(host);
    void setImmediate(new Error(`no ${host}`)).then(callback);
  };
  jest.spyOn(dns, 'lookup').mockImplementation(lookup as never);
  const connect = async (host: string) => {
    const connection = new Connection({ origin: `http://${host}`, prefix: '' });
    const sent = connection.send({ method: 'GET', path: '/stats', headers: null, body: null, timeoutMs: 60_000 });
    await expect(sent.finally(() => connection.destroy())).rejects.toThrow(`no ${host}`);
  };

  await Promise.all(['a.invalid', 'a.invalid', 'b.invalid', 'a.invalid'].map(connect));
  await connect('a.invalid');

  expect(hosts).toEqual(['a.invalid', 'b.invalid', 'a.invalid']);
});
