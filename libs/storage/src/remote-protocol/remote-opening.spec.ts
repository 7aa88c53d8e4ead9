import { once } from 'node:events';
import { createServer } from 'node:http';
import type { AddressInfo, Socket } from 'node:net';
import { StorageServer } from './storage-server.js';
import { MemoryStorageAdapter } from '../adapters/memory/index.js';
import { RemoteStorageAdapter } from '../adapters/remote/index.js';

type Response = readonly [status: number, body: string] | 'silence';

const NO_ROUTE: Response = [404, '404 page not found'];
const cleanUps: (() => unknown)[] = [];
afterEach(async () => {
  for (const cleanUp of cleanUps.splice(0).reverse()) await cleanUp();
});

/** Creates a client of a proxy that sends these responses, and then passes connections to a service. */
async function behindProxy(responses: Response[], outageWaitMs = 600_000) {
  const storage = new MemoryStorageAdapter();
  await storage.open();
  const service = new StorageServer(storage);
  const proxy = createServer().on('upgrade', (_request, socket: Socket, head) => {
    const response = responses.shift();
    if (response === undefined) return service.acceptUpgrade(socket, head, (_name, _args, run) => run());
    socket.on('error', () => undefined).on('end', () => socket.destroy());
    socket.resume();
    if (response !== 'silence') socket.end(`HTTP/1.1 ${response[0]} Error\r\nContent-Length: ${response[1].length}\r\n\r\n${response[1]}`);
  });
  await once(proxy.listen(0, '127.0.0.1'), 'listening');
  const client = new RemoteStorageAdapter({ url: `http://127.0.0.1:${(proxy.address() as AddressInfo).port}`, outageWaitMs });
  cleanUps.push(
    () => service.close(() => storage.close()),
    () => proxy.close(),
    () => client.close(),
  );
  return { client, proxy };
}

it("waits through a proxy's own errors", async () => {
  const { client } = await behindProxy([NO_ROUTE, [404, '{"message":"no route"}'], [502, ''], [503, '']]);
  await client.open();
  expect(await client.counts()).toMatchObject({ ready: 0 });
});

it.each<[string, Response, RegExp]>([
  ['a path', [404, '{"code":"not_found","message":"there is nothing at this address"}'], /HTTP 404.*--role worker/],
  ['a token', [401, ''], /HTTP 401.*ORCHD_REMOTE_TOKEN/],
])('fails immediately if the service rejects %s', async (_what, response, message) => {
  const { client } = await behindProxy([response]);
  await expect(client.open()).rejects.toThrow(message);
});

it('reports a wrong URL once the 404 has lasted for outageWaitMs', async () => {
  const { client } = await behindProxy([NO_ROUTE, NO_ROUTE], 1);
  await expect(client.open()).rejects.toThrow(/HTTP 404. Check ORCHD_REMOTE_URL/);
});

it('stops connecting when it is closed', async () => {
  const { client, proxy } = await behindProxy(['silence']);
  const opening = client.open().catch((error: unknown) => error);
  await once(proxy, 'upgrade');
  const startMs = performance.now();
  await client.close();
  expect(await opening).toMatchObject({ code: 'storage_unavailable' });
  // An attempt that is not aborted lasts 10 seconds.
  expect(performance.now() - startMs).toBeLessThan(8000);
});

it('names the setting if a token of many megabytes has whitespace', () => {
  const token = `${'x'.repeat(10_000_000)} x`;
  expect(() => new RemoteStorageAdapter({ url: 'http://127.0.0.1:1', token })).toThrow(/ORCHD_REMOTE_TOKEN.*without whitespace/);
});
