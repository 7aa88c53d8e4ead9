import { afterEach, describe, expect, it } from '@jest/globals';
import { once } from 'node:events';
import { createServer, type AddressInfo, type Server, type Socket } from 'node:net';
import { sendRequest, type OutboundResponse } from './send-request.js';

describe('a request', () => {
  let server: Server;
  // Waits for every connection.
  afterEach(() => new Promise<void>((resolve) => server.close(() => resolve())));

  /** To a server that does this with each connection once it was asked. */
  async function send(answer: (socket: Socket) => void, signal = new AbortController().signal): Promise<OutboundResponse> {
    server = createServer((socket) => socket.on('error', () => undefined).once('data', () => answer(socket)));
    await once(server.listen(0, '127.0.0.1'), 'listening');
    const { port } = server.address() as AddressInfo;
    const request = { method: 'GET', url: new URL(`http://127.0.0.1:${port}/`), headers: {}, body: null };
    return sendRequest(request, [{ host: '127.0.0.1', port }], signal);
  }

  it('fails when the server wants to speak another protocol, and closes the connection', async () => {
    const answer = send((socket) => socket.write('HTTP/1.1 101 Switching Protocols\r\nConnection: Upgrade\r\nUpgrade: other\r\n\r\n'));
    await expect(answer).rejects.toThrow('the response was 101');
  });

  it('takes an answer without a length that ends with its connection', async () => {
    expect(await send((socket) => socket.end('HTTP/1.1 200 OK\r\n\r\nwhole'))).toMatchObject({ status: 200, body: 'whole' });
  });

  it('fails when the time is over in the middle of such an answer', async () => {
    const timeout = AbortSignal.timeout(200);
    await expect(send((socket) => socket.write('HTTP/1.1 200 OK\r\n\r\n{"partial":'), timeout)).rejects.toThrow('aborted');
  });
});
