import { once } from 'node:events';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { ServiceClient } from './service-client.js';

async function failureOf(status: number, body: string): Promise<unknown> {
  const server = createServer((_, response) => response.writeHead(status, { connection: 'close' }).end(body));
  await once(server.listen(0, '127.0.0.1'), 'listening');
  const client = new ServiceClient(`http://127.0.0.1:${(server.address() as AddressInfo).port}`);
  const failure = await client.get('/queues').catch((error: unknown) => error);
  server.close();
  return failure;
}

it.each([
  [200, '<h1>Welcome</h1>', 'its response is not JSON'],
  [404, 'Cannot GET /queues', 'it responded with 404'],
  [404, '{"message":"Route not found"}', 'it responded with 404'],
])('suggests the path of an embedded API if another server responds with %i %s', async (status, body, reason) => {
  expect(String(await failureOf(status, body))).toMatch(new RegExp(`${reason}. .* add that path to --url`));
});

it('suggests another process if orchd lacks the route, but not if it lacks a job', async () => {
  const missing = (message: string) => failureOf(404, JSON.stringify({ code: 'not_found', message }));
  expect(String(await missing('there is nothing at this address'))).toMatch(/takesJobs: false.* --url/);
  expect(await missing('there is no job a')).toMatchObject({ message: 'there is no job a' });
});

it.each(['<h1>Too large</h1>', '{"error":"too large"}', ''])('treats a 413 with the body "%s" as a rejected request', async (body) => {
  expect(await failureOf(413, body)).toMatchObject({ status: 413, code: 'payload_too_large' });
});

it.each([401, 502])('does not blame the URL if a proxy responds with %i', async (status) => {
  expect(String(await failureOf(status, '<h1>No</h1>'))).toMatch(new RegExp(`a proxy or an application at \\S+ responded with ${status}$`));
});

const UNKNOWN = 'may or may not have been applied';
const errorOf = (code: string) => JSON.stringify({ code, message: code });

/** Sends a change to a server that responds with these 503s, and then with a conflict. */
async function change(path: string, body: unknown, ...replies: string[]): Promise<{ tries: number; isUnknown: boolean }> {
  let tries = 0;
  const server = createServer((_, response) => {
    const reply = replies[tries++];
    response.writeHead(reply === undefined ? 409 : 503, { connection: 'close', 'retry-after': '0.001' }).end(reply ?? errorOf('conflict'));
  });
  await once(server.listen(0, '127.0.0.1'), 'listening');
  const client = new ServiceClient(`http://127.0.0.1:${(server.address() as AddressInfo).port}`);
  const failure = await client.post(path, {}, body).catch(String);
  server.close();
  return { tries, isUnknown: String(failure).includes(UNKNOWN) };
}

it.each([
  ['/jobs/a/retry', undefined, '<h1>Unavailable</h1>'],
  ['/jobs/a/retry', undefined, errorOf('NO_UPSTREAM')],
  ['/bulk/retry', undefined, errorOf('outcome_unknown')],
  ['/jobs', { unique: { key: 'a' } }, errorOf('outcome_unknown')],
  ['/jobs/batch', { jobs: [{ id: 'a' }, { debounce: { key: 'b' } }] }, ''],
])('does not repeat POST %s with %j after the 503 "%s"', async (path, body, reply) => {
  expect(await change(path, body, reply)).toEqual({ tries: 1, isUnknown: true });
});

it('repeats a change that orchd has rejected', async () => {
  expect(await change('/jobs/a/retry', undefined, errorOf('storage_busy'))).toEqual({ tries: 2, isUnknown: false });
});

it.each([
  ['/jobs', {}],
  ['/jobs/batch', { jobs: [{ id: 'a' }, { dedupe_key: 'b' }] }],
])('repeats POST %s with %j, and still reports that the first try may have been applied', async (path, body) => {
  expect(await change(path, body, errorOf('outcome_unknown'))).toEqual({ tries: 2, isUnknown: true });
});

it('does not doubt the outcome of a change that could not connect', async () => {
  const server = createServer();
  await once(server.listen(0, '127.0.0.1'), 'listening');
  const client = new ServiceClient(`http://127.0.0.1:${(server.address() as AddressInfo).port}`);
  await once(server.close(), 'close');
  expect(await client.post('/jobs/a/retry').catch(String)).toMatch(/ECONNREFUSED.*another address$/);
});
