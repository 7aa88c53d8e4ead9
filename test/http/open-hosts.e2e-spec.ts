import { expect, it } from '@jest/globals';
import { STREAM_PROTOCOL } from '@orchd/storage/internal';
import { once } from 'node:events';
import { get, type IncomingMessage } from 'node:http';
import { ServiceFixture, type ServiceProcess } from '../harness/index.js';

const orchd = new ServiceFixture();

async function statusOf({ port }: ServiceProcess, path: string, headers: Record<string, string>): Promise<number | undefined> {
  const [response] = (await once(get({ host: '127.0.0.1', port, path, headers, agent: false }), 'response')) as [IncomingMessage];
  await response.toArray();
  return response.statusCode;
}

it('does not listen on every address without a token', async () => {
  const service = orchd.launch({ storage: 'memory', flags: ['--host', '0.0.0.0'] });
  expect(await service.exited).toMatchObject({ code: 78 });
  expect(service.stderr).toMatch(/ORCHD_API_TOKEN.*ORCHD_OPEN_HOSTS/);
});

it('answers only the probes under a name that --open-hosts does not list', async () => {
  const service = await orchd.start({ storage: 'memory', flags: ['--open-hosts', 'Orchd'] });
  const foreign = { host: 'news.example', 'x-forwarded-host': 'localhost' };
  for (const path of ['/jobs', '/metrics', '/dashboard']) expect(await statusOf(service, path, foreign)).toBe(403);
  expect(await statusOf(service, '/storage', { ...foreign, connection: 'upgrade', upgrade: STREAM_PROTOCOL })).toBe(403);
  expect(await statusOf(service, '/readyz', foreign)).toBe(200);
  expect(await statusOf(service, '/jobs', { host: 'orchd:8080' })).toBe(200);
});
