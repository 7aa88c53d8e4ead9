import { once } from 'node:events';
import { connect, createServer } from 'node:net';

/** Forwards a loopback port to the server of `url`, and delays each direction by half of the round trip. Resolves with the URL of the relay. */
export async function startRelay(url, roundTripMs) {
  const address = new URL(url);
  const target = { host: address.hostname, port: Number(address.port), noDelay: true };
  const later = (action) => setTimeout(action, roundTripMs / 2);
  const forward = (source, sink) => {
    source.on('data', (chunk) => later(() => sink.write(chunk)));
    source.on('close', () => later(() => sink.end()));
    source.on('error', () => sink.destroy());
  };
  const listener = createServer({ noDelay: true }, (client) => {
    const server = connect(target);
    forward(client, server);
    forward(server, client);
  });
  await once(listener.listen(0, '127.0.0.1'), 'listening');
  address.port = listener.address().port;
  return { url: address.href, stop: () => listener.close() };
}
