import { once } from 'node:events';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { ServiceClient } from './service-client.js';

it.each([
  ['Cannot GET /queues', 'its response is not JSON'],
  ['{"message":"Route not found"}', 'it responded with 404'],
])('suggests the path of an embedded API if another server responds with %s', async (body, reason) => {
  const server = createServer((_, response) => response.writeHead(404, { connection: 'close' }).end(body));
  await once(server.listen(0, '127.0.0.1'), 'listening');
  try {
    const client = new ServiceClient(`http://127.0.0.1:${(server.address() as AddressInfo).port}`);
    await expect(client.get('/queues')).rejects.toThrow(new RegExp(`${reason}. .* add that path to --url`));
  } finally {
    server.close();
  }
});
