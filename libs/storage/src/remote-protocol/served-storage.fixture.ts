import { once } from 'node:events';
import { createServer } from 'node:http';
import type { AddressInfo, Socket } from 'node:net';
import { RemoteStorageAdapter } from '../adapters/remote/index.js';
import type { StorageAdapter } from '../contract/index.js';
import type { CallInterceptor } from './session.js';
import { StorageServer } from './storage-server.js';

/** Serves storages on a loopback port, one after the other, as a service does across restarts. */
export class ServedStorage {
  intercept: CallInterceptor = (_name, _args, run) => run();
  readonly sockets = new Set<Socket>();
  #server: StorageServer | null = null;
  readonly #http = createServer().on('upgrade', (_request, socket: Socket, head) => {
    if (this.#server === null) {
      socket.destroy();
      return;
    }
    this.sockets.add(socket.on('close', () => this.sockets.delete(socket)));
    this.#server.acceptUpgrade(socket, head, (...call) => this.intercept(...call));
  });

  get port(): number {
    return (this.#http.address() as AddressInfo).port;
  }

  get url(): string {
    return `http://127.0.0.1:${this.port}`;
  }

  async serve(storage: StorageAdapter): Promise<void> {
    this.#server = new StorageServer(storage);
    if (!this.#http.listening) await once(this.#http.listen(0, '127.0.0.1'), 'listening');
  }

  /** Stops with `bye`. */
  async stop(): Promise<void> {
    const server = this.#server;
    this.#server = null;
    await server?.close();
  }

  /** Breaks the connections, and continues to accept new ones. */
  cut(): void {
    for (const socket of this.sockets) socket.destroy();
  }

  /** Stops without answering the running calls. */
  kill(): void {
    this.cut();
    void this.stop();
  }

  /** Returns an unopened client of this server. */
  client(): RemoteStorageAdapter {
    return new RemoteStorageAdapter({ url: this.url });
  }

  async dispose(): Promise<void> {
    await this.stop();
    await new Promise((resolve) => this.#http.close(resolve));
  }
}
