import { randomUUID } from 'node:crypto';
import type { Socket } from 'node:net';
import { HEALTH_EVERY_MS, STREAM_PROTOCOL, type Hello, type Notice } from './protocol.js';
import { RepeatableClaims } from './repeatable-claims.js';
import type { ServableStorage } from './repeated-enqueue.js';
import { Session, type CallInterceptor, type SessionHost } from './session.js';
import { clearInterval, setInterval } from '../runtime/real-time.js';

/** Serves an open storage to other processes. The caller accepts and authenticates the connections. */
export class StorageServer {
  readonly #host: SessionHost;
  readonly #sessions = new Map<unknown, Session>();
  #stopNotices: (() => void) | null = null;
  #isClosed = false;

  constructor(private readonly storage: ServableStorage) {
    // A call that arrives late on a lost connection would run after the client's newer calls, and after its own repeat.
    const onResume = (lostSession: unknown): void => this.#sessions.get(lostSession)?.destroy();
    this.#host = { storage, claims: new RepeatableClaims(storage), onResume };
  }

  /** Responds to an HTTP request with `Upgrade: orchd/1`, and then serves its connection. The arguments are those of the `upgrade` event. */
  acceptUpgrade(socket: Socket, head: Buffer, intercept: CallInterceptor): void {
    socket.write(`HTTP/1.1 101 Switching Protocols\r\nConnection: Upgrade\r\nUpgrade: ${STREAM_PROTOCOL}\r\n\r\n`);
    if (head.length > 0) socket.unshift(head);
    this.accept(socket.setTimeout(0), intercept);
  }

  /** Serves a connection until it closes. By default, all calls are allowed. */
  accept(socket: Socket, intercept: CallInterceptor = (_name, _args, run) => run()): void {
    const session = new Session(socket, this.#host, intercept);
    if (this.#isClosed) {
      socket.destroy();
      return;
    }
    this.#stopNotices ??= this.#startNotices();
    const id = randomUUID();
    this.#sessions.set(id, session);
    void session.closed.then(() => this.#sessions.delete(id));
    const { capabilities } = this.storage;
    session.notify({ type: 'hello', protocol: STREAM_PROTOCOL, pid: process.pid, session: id, capabilities, ...this.#status() });
  }

  /**
   * Answers the running calls, and notifies the clients that the others were not executed, so that they can repeat all of them on the next server.
   *
   * @param whenAnswered Called when the storage is no longer needed, which can be a second before the last client has disconnected.
   */
  async close(whenAnswered?: () => Promise<void>): Promise<void> {
    this.#isClosed = true;
    this.#stopNotices?.();
    const sessions = [...this.#sessions.values()];
    await Promise.all(sessions.map((session) => session.close()));
    await Promise.all([whenAnswered?.(), ...sessions.map(({ closed }) => closed)]);
  }

  #startNotices(): () => void {
    const timer = setInterval(() => this.#notifyAll({ type: 'health', ...this.#status() }), HEALTH_EVERY_MS).unref();
    const unsubscribe = this.storage.subscribe((event) => {
      if (event.type === 'cancel_requested') this.#notifyAll(event);
    });
    return () => {
      clearInterval(timer);
      unsubscribe();
    };
  }

  #status(): Pick<Hello, 'health' | 'at'> {
    return { health: this.storage.health(), at: this.storage.deletions?.nowMs() };
  }

  #notifyAll(notice: Notice): void {
    for (const session of this.#sessions.values()) session.notify(notice);
  }
}
