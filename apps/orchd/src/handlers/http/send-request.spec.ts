import { afterEach, describe, expect, it } from '@jest/globals';
import { once } from 'node:events';
import { createServer, type AddressInfo, type Server, type Socket } from 'node:net';
import { sendRequest, type OutboundResponse } from './send-request.js';

describe('a request', () => {
  let server: Server;
  // Waits for every connection.
  afterEach(() => new Promise<void>((resolve) => server.close(() => resolve())));

  /** Sends a request to a server that passes each connection to the callback once the request has arrived. */
  async function send(answer: (socket: Socket) => void, signal = new AbortController().signal): Promise<OutboundResponse> {
    server = createServer((socket) => socket.on('error', () => undefined).once('data', () => answer(socket)));
    await once(server.listen(0, '127.0.0.1'), 'listening');
    const { port } = server.address() as AddressInfo;
    const request = { method: 'GET', url: new URL(`http://127.0.0.1:${port}/`), headers: {}, body: null };
    return sendRequest(request, [{ host: '127.0.0.1', port }], signal);
  }

  it('fails and closes the connection when the server switches protocols', async () => {
    const answer = send((socket) => socket.write('HTTP/1.1 101 Switching Protocols\r\nConnection: Upgrade\r\nUpgrade: other\r\n\r\n'));
    await expect(answer).rejects.toThrow('the response was 101');
  });

  it('accepts a response without a length that ends when the connection closes', async () => {
    expect(await send((socket) => socket.end('HTTP/1.1 200 OK\r\n\r\nwhole'))).toMatchObject({ status: 200, body: 'whole' });
  });

  it('fails if it times out in the middle of a response without a length', async () => {
    const timeout = AbortSignal.timeout(200);
    await expect(send((socket) => socket.write('HTTP/1.1 200 OK\r\n\r\n{"partial":'), timeout)).rejects.toThrow('aborted');
  });
});
