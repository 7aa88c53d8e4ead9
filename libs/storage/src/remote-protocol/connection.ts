import { constants } from 'node:buffer';
import type { Socket } from 'node:net';
import { OrchdError, type StorageHealth } from '../contract/index.js';
import { realClock } from '../runtime/real-time.js';
import { Channel, type Message } from './channel.js';
import { STREAM_PROTOCOL, type Hello, type Notice } from './protocol.js';

/** A client's connection to a server that has sent its `hello`. */
export class Connection {
  /** Receives the responses and the notices, except those that this class handles. */
  onMessage: (message: Message) => void = () => undefined;
  health: StorageHealth;
  /** Set if the server has confirmed that it did not execute the calls that have no response. */
  hasSaidBye = false;
  /** Set if the reason for the `bye` is an orderly shutdown. */
  hasShutDown = false;
  /** How long the server has sent nothing, or has not received what was sent to it, as counted by `tick`. */
  silentMs = 0;
  #bytesRead = 0;
  /** Whether the server's last health notice showed that it is missing messages. */
  #missesMessages = false;
  #clockOffsetMs: number | undefined;

  private constructor(
    readonly channel: Channel,
    readonly hello: Hello,
  ) {
    this.health = hello.health;
    this.#setClock(hello.at);
  }

  /** Waits for the server's `hello`. Rejects with `storage_unavailable` if the socket closes first or the server is incompatible. */
  static greet(socket: Socket, signal: AbortSignal): Promise<Connection> {
    const channel = new Channel(socket, constants.MAX_STRING_LENGTH);
    const abort = (): void => {
      socket.destroy();
    };
    signal.addEventListener('abort', abort);
    if (signal.aborted) abort();
    return new Promise<Connection>((resolve, reject) => {
      void channel.closed.then(() => reject(closedError(channel)));
      channel.onMessages = ([first, ...rest]) => {
        const hello = first?.[1] as Hello | undefined;
        if (hello?.protocol !== STREAM_PROTOCOL) return channel.onProblem(`the server does not support the protocol ${STREAM_PROTOCOL}`);
        const connection = new Connection(channel, hello);
        channel.onMessages = (messages) => connection.#receive(messages);
        connection.#receive(rest);
        resolve(connection);
      };
    }).finally(() => signal.removeEventListener('abort', abort));
  }

  /** The storage's time, if the server reports it. It is never ahead, because the last report was already old when it arrived. */
  get serverTimeMs(): number | undefined {
    return this.#clockOffsetMs === undefined ? undefined : Math.floor(realClock.monoMs() + this.#clockOffsetMs) - 1;
  }

  get closeReason(): OrchdError {
    return closedError(this.channel);
  }

  /** Call this at regular intervals. Counting ticks ignores the time during which this process was blocked. */
  tick(elapsedMs: number): void {
    const { bytesRead } = this.channel.socket;
    this.silentMs = bytesRead === this.#bytesRead || this.#missesMessages ? this.silentMs + elapsedMs : 0;
    this.#bytesRead = bytesRead;
  }

  destroy(reason?: string): void {
    this.channel.socket.destroy(reason === undefined ? undefined : new Error(reason));
  }

  #setClock(at: number | undefined): void {
    if (at !== undefined) this.#clockOffsetMs = at - realClock.monoMs();
  }

  #receive(messages: readonly Message[]): void {
    for (const message of messages) {
      const notice = message[0] === 0 ? (message[1] as Notice | null) : null;
      if (notice?.type === 'health') {
        this.health = notice.health;
        this.#setClock(notice.at);
        this.#missesMessages = (notice.idleAfter ?? Infinity) < this.channel.messagesSent;
      } else if (notice?.type !== 'bye') this.onMessage(message);
      else {
        this.hasSaidBye = true;
        this.hasShutDown = notice.problem === undefined;
        this.destroy(notice.problem ?? 'the server is shutting down');
      }
    }
    if (!this.#missesMessages) this.silentMs = 0;
  }
}

function closedError({ error }: Channel): OrchdError {
  return new OrchdError('storage_unavailable', error?.message ?? 'the server closed the connection', { cause: error ?? undefined });
}
