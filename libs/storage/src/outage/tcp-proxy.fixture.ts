import { once } from 'node:events';
import { connect, createServer, type AddressInfo, type Server, type Socket } from 'node:net';
import { setTimeout } from 'node:timers/promises';

/** A server may skip the requests of a closed connection, so it gets this long to execute a late one. */
const LINGER_MS = 200;

export interface Chunk {
  readonly kind: 'request' | 'reply';
  readonly text: string;
  /** The connections are numbered from 1, in the order in which they were opened. */
  readonly connection: number;
}

/** A proxy between an adapter and its server, with which a test can cut or stall the connections. */
export class TcpProxy {
  readonly #server: Server;
  readonly #sockets = new Set<Socket>();
  /** How often a client has sent data after a reply, or as its first message. */
  roundTrips = 0;
  /** How many connections have been forwarded. */
  connections = 0;
  /** Changes what the server replies. A string must keep its length, because the protocol sends that first. */
  rewriteReply: ((text: string) => string) | null = null;
  /** The data that is being held, by the socket that it is addressed to. */
  readonly #held = new Map<Socket, { readonly from: Socket; readonly chunks: Buffer[] }>();
  #shouldHold: ((chunk: Chunk) => boolean) | null = null;
  #cut = false;
  #deaf = false;
  #mute = false;

  /** @param targetPort A test can change it for a failover. */
  private constructor(public targetPort: number) {
    this.#server = createServer((client) => this.#accept(client));
  }

  static async before(targetPort: number): Promise<TcpProxy> {
    const proxy = new TcpProxy(targetPort);
    proxy.#server.listen(0, '127.0.0.1');
    await once(proxy.#server, 'listening');
    return proxy;
  }

  get port(): number {
    return (this.#server.address() as AddressInfo).port;
  }

  get url(): string {
    return `redis://127.0.0.1:${this.port}`;
  }

  /** Closes all connections, and closes new ones immediately. */
  cut(): void {
    this.#cut = true;
    for (const socket of this.#sockets) socket.destroy();
  }

  /** Keeps existing and new connections open, but discards their traffic in both directions. */
  blackhole(): void {
    this.#deaf = true;
  }

  /** Discards the traffic of the existing connections, as a router does that has forgotten them. */
  forget(): void {
    for (const socket of this.#sockets) socket.removeAllListeners('data');
  }

  /** Like `blackhole`, but the clients do not notice that the server closes their connections either, as if its machine was lost. */
  strand(): void {
    this.blackhole();
    for (const socket of this.#sockets) {
      if (socket.remotePort === this.targetPort) socket.removeAllListeners('close');
    }
  }

  /** Forwards commands to Redis, but discards its replies. */
  mute(): void {
    this.#mute = true;
  }

  /** Holds each chunk that matches, and all later data of its connection in the same direction. */
  hold(matches: (chunk: Chunk) => boolean): void {
    this.#shouldHold = matches;
  }

  get isHolding(): boolean {
    return this.#held.size > 0;
  }

  /** Whether a connection was closed while its data was being held. */
  get isAbandoned(): boolean {
    return [...this.#held.values()].some(({ from }) => from.destroyed);
  }

  /** Stops holding and delivers the data, even if its sender has closed the connection. */
  async deliver(): Promise<void> {
    const held = [...this.#held];
    this.#shouldHold = null;
    this.#held.clear();
    for (const [to, { chunks }] of held) if (!to.destroyed) to.write(Buffer.concat(chunks));
    await setTimeout(LINGER_MS);
    for (const [to, { from }] of held) if (from.destroyed) to.destroy();
  }

  /** Stops holding and closes the affected connections, as TCP keepalive eventually does. */
  discard(): void {
    this.#shouldHold = null;
    for (const [to, { from }] of this.#held) for (const socket of [to, from]) socket.destroy();
    this.#held.clear();
  }

  /** Makes new connections work again. Stalled connections stay stalled. */
  heal(): void {
    this.#cut = this.#deaf = this.#mute = false;
  }

  async close(): Promise<void> {
    this.cut();
    await new Promise((resolve) => this.#server.close(resolve));
  }

  #accept(client: Socket): void {
    this.#keep(client);
    if (this.#cut) client.destroy();
    else if (this.#deaf) client.resume();
    else this.#connect(client);
  }

  #connect(client: Socket): void {
    const server = connect(this.targetPort, '127.0.0.1');
    this.#keep(server);
    const connection = ++this.connections;
    let silent = false;
    let lastSender = server;
    const forward = (from: Socket, to: Socket): void => {
      const kind = from === client ? 'request' : 'reply';
      from.on('data', (data: Buffer) => {
        const chunk = from === server && this.rewriteReply ? Buffer.from(this.rewriteReply(data.toString('latin1')), 'latin1') : data;
        if (from === client && lastSender === server) this.roundTrips++;
        lastSender = from;
        silent ||= this.#deaf || (this.#mute && from === server);
        const held = this.#held.get(to);
        if (held) held.chunks.push(chunk);
        else if (this.#shouldHold?.({ kind, text: chunk.toString('latin1'), connection })) this.#held.set(to, { from, chunks: [chunk] });
        else if (!to.destroyed && !(silent && (this.#deaf || from === server))) to.write(chunk);
      });
      from.on('close', () => {
        if (!this.#held.has(to)) to.destroy();
      });
    };
    forward(client, server);
    forward(server, client);
  }

  #keep(socket: Socket): void {
    this.#sockets.add(socket);
    socket.setNoDelay(true);
    socket.on('error', () => socket.destroy());
    socket.on('close', () => this.#sockets.delete(socket));
  }
}
