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

it.each(['<h1>Too large</h1>', '{"error":"too large"}', ''])('treats a 413 with the body "%s" as a rejected request', async (body) => {
  expect(await failureOf(413, body)).toMatchObject({ status: 413, code: 'payload_too_large' });
});

it.each([401, 502])('does not blame the URL if a proxy responds with %i', async (status) => {
  expect(String(await failureOf(status, '<h1>No</h1>'))).toMatch(new RegExp(`a proxy or an application at \\S+ responded with ${status}$`));
});
