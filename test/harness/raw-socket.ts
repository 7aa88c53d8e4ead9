import { once } from 'node:events';
import { connect, type Socket } from 'node:net';

/** A raw TCP connection, for requests that no HTTP client would send. */
export class RawSocket {
  #received = '';
  readonly closed: Promise<void>;

  private constructor(private readonly socket: Socket) {
    socket.setEncoding('latin1').on('data', (chunk: string) => (this.#received += chunk));
    // A server may close a connection with a reset. `received` still holds what arrived before.
    socket.on('error', () => undefined);
    this.closed = new Promise((resolve) => socket.once('close', () => resolve()));
  }

  static async open(port: number): Promise<RawSocket> {
    const socket = connect(port, '127.0.0.1');
    await once(socket, 'connect');
    return new RawSocket(socket);
  }

  get received(): string {
    return this.#received;
  }

  send(bytes: string | Buffer): void {
    this.socket.write(bytes, 'latin1');
  }

  /** Resolves when the operating system has accepted the bytes. */
  sent(bytes: string): Promise<void> {
    return new Promise((resolve) => this.socket.write(bytes, 'latin1', () => resolve()));
  }

  /** Sends the bytes, and closes the writing side. */
  finish(bytes: string): void {
    this.socket.end(bytes, 'latin1');
  }

  /** Stops reading. */
  pause(): void {
    this.socket.pause();
  }

  resume(): void {
    this.socket.resume();
  }

  /** Resolves when at least `count` status lines have arrived, or the server has closed the connection. */
  async responses(count: number): Promise<string> {
    while (this.#received.split(/HTTP\/1\.1 \d{3} /).length - 1 < count && !this.socket.destroyed) {
      await Promise.race([once(this.socket, 'data'), this.closed]);
    }
    return this.#received;
  }

  destroy(): void {
    this.socket.destroy();
  }
}
