import { once } from 'node:events';
import { connect, createServer, type AddressInfo, type Socket } from 'node:net';
import { setTimeout } from 'node:timers/promises';

/** One proxied connection. */
export interface Link {
  readonly client: Socket;
  readonly server: Socket;
  /** Everything that the client has sent. */
  sent: string;
  /** How often the client has started to send, either at first or after a reply. */
  roundTrips: number;
}

/** A loopback address in front of a PostgreSQL server. Tests use it to play a DNS name, a NAT or a pooler. */
export class ServerProxy {
  readonly links: Link[] = [];
  /** Called for each new connection. If it returns false, the connection is not forwarded. */
  accept: (client: Socket) => boolean = () => true;
  /** Called for each chunk from the server. If it returns false, the chunk is dropped. */
  forward: (chunk: Buffer, link: Link) => boolean = () => true;
  readonly #sockets: Socket[] = [];
  readonly #listener = createServer((client) => {
    this.#sockets.push(client.on('error', () => undefined));
    if (!this.accept(client)) return;
    const server = connect(this.port, '127.0.0.1').on('error', () => undefined);
    const link: Link = { client, server, sent: '', roundTrips: 0 };
    this.#sockets.push(server);
    this.links.push(link);
    let wasAnswered = true;
    server.on('data', () => (wasAnswered = true));
    client.on('data', () => {
      if (wasAnswered) link.roundTrips++;
      wasAnswered = false;
    });
    client.on('data', (chunk: Buffer) => (link.sent += chunk.toString('latin1'))).pipe(server);
    server.on('data', (chunk: Buffer) => this.forward(chunk, link) && client.write(chunk));
    client.on('close', () => server.destroy());
    server.on('close', () => client.end());
  });

  /** @param port The server that new connections go to. */
  constructor(public port: number) {}

  /** Resolves with the URL of the proxy. */
  async open(): Promise<string> {
    await once(this.#listener.listen(0, '127.0.0.1'), 'listening');
    return `postgres://postgres@127.0.0.1:${(this.#listener.address() as AddressInfo).port}/postgres`;
  }

  async close(): Promise<void> {
    for (const socket of this.#sockets) socket.destroy();
    await new Promise((resolve) => this.#listener.close(resolve));
  }
}

/** Encodes an ErrorResponse the way a pooler makes one up: without the source location that PostgreSQL adds. */
export function poolerError(severity: string, code: string, message: string): Buffer {
  const fields = Buffer.from(`S${severity}\0C${code}\0M${message}\0\0`);
  const header = Buffer.alloc(5, 'E');
  header.writeInt32BE(fields.length + 4, 1);
  return Buffer.concat([header, fields]);
}

export async function eventually(condition: () => boolean | Promise<boolean>): Promise<void> {
  while (!(await condition())) await setTimeout(10);
}
