import { once } from 'node:events';
import { connect, createServer, type AddressInfo, type Server, type Socket } from 'node:net';

/** A proxy between an adapter and its server, with which a test can cut or stall the connections. */
export class TcpProxy {
  readonly #server: Server;
  readonly #sockets = new Set<Socket>();
  /** How often a client has sent data after a reply, or as its first message. */
  roundTrips = 0;
  #cut = false;
  #deaf = false;
  #mute = false;

  private constructor(readonly targetPort: number) {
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

  /** Forwards commands to Redis, but discards its replies. */
  mute(): void {
    this.#mute = true;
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
    let silent = false;
    let lastSender = server;
    const forward = (from: Socket, to: Socket): void => {
      from.on('data', (chunk) => {
        if (from === client && lastSender === server) this.roundTrips++;
        lastSender = from;
        silent ||= this.#deaf || (this.#mute && from === server);
        if (!to.destroyed && !(silent && (this.#deaf || from === server))) to.write(chunk);
      });
      from.on('close', () => to.destroy());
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
