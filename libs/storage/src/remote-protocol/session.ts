import type { Socket } from 'node:net';
import { InvalidArgumentError, OrchdError, type ClaimRequest } from '../contract/index.js';
import { setDeadline } from '../runtime/deadline.js';
import { SAVED_PAGE_BYTES } from '../shared-rules/saved-values.js';
import { Channel, type Message } from './channel.js';
import { CALLS, MAX_LINE_BYTES, restoreOmitted, toWireError, type CallName, type Notice } from './protocol.js';
import type { RepeatableClaims } from './repeatable-claims.js';
import { execute, type ServableStorage } from './repeated-enqueue.js';

/**
 * Wraps every call of a session, for example to check permissions. It may change `args` before it calls `run`. For `onBroadcast`, it may
 * add a function that rewrites each message.
 */
export type CallInterceptor = (name: CallName, args: unknown[], run: () => Promise<unknown>) => Promise<unknown>;

export interface SessionHost {
  readonly storage: ServableStorage;
  readonly claims: RepeatableClaims;
  /** Called with the id of a session that a client has lost, before that client repeats its calls. */
  onResume(lostSession: unknown): void;
}

/** While this many calls are running, the session reads no more. Claims do not count, because they can wait for long. */
const MAX_RUNNING = 2000;
/** A call counts once more for each time that its saved values can have this size. */
const BYTES_PER_CALL = 32 * 1024;
const MAX_CLAIMS = 10_000;
const MAX_CHANNELS = 100;
/** A client that does not read is disconnected when this much is waiting for it, or after this many health notices. */
const MAX_UNSENT = 256 * 1024 * 1024;
const MAX_STALLED_NOTICES = 30;
/** How long closing waits for running calls, and then for the client to disconnect. */
const FINISH_MS = 5000;
const LINGER_MS = 1000;

/** Serves the calls of one connection. They start in the order in which they were sent, and finish in any order. */
export class Session {
  readonly closed: Promise<void>;
  readonly #channel: Channel;
  readonly #claims = new Map<number, AbortController>();
  readonly #subscriptions = new Map<unknown, Promise<() => void>>();
  #waiting: Message[] = [];
  #running = 0;
  #stalledNotices = 0;
  #bytesRead = 0;
  #hasClaimed = false;
  #closing: Promise<void> | null = null;
  #onIdle = (): void => undefined;

  constructor(
    private readonly socket: Socket,
    private readonly host: SessionHost,
    private readonly intercept: CallInterceptor,
  ) {
    this.#channel = new Channel(socket, MAX_LINE_BYTES);
    this.closed = this.#channel.closed;
    this.#channel.onProblem = (problem) => void this.close(problem);
    this.#channel.onMessages = (messages) => {
      this.#waiting.push(...messages);
      this.#startWaiting();
    };
    socket.on('drain', () => {
      this.#stalledNotices = 0;
      this.#startWaiting();
    });
    void this.closed.then(() => this.#stopServing());
  }

  /** Notices may be lost, so they are not queued for a client that is not reading. */
  notify(notice: Notice): void {
    if (notice.type === 'cancel_requested' && !this.#hasClaimed) return;
    if (!this.socket.writableNeedDrain) this.#channel.send(JSON.stringify([0, this.#withIdleness(notice)]));
    else if (notice.type === 'health' && ++this.#stalledNotices > MAX_STALLED_NOTICES) this.socket.destroy();
  }

  /** Starts no more calls, and resolves once the running ones have been answered and `bye` has been sent. */
  close(problem?: string): Promise<void> {
    return (this.#closing ??= this.#close(problem));
  }

  /** Disconnects immediately. No further call starts, even if it has already been received. */
  destroy(): void {
    this.#stopServing();
    this.socket.destroy();
  }

  /** Lets the client notice that its messages do not arrive. A session that is busy, or is reading a long line, is not idle. */
  #withIdleness(notice: Notice): Notice {
    if (notice.type !== 'health') return notice;
    const isIdle = this.socket.bytesRead === this.#bytesRead && !this.socket.isPaused();
    this.#bytesRead = this.socket.bytesRead;
    return isIdle ? { ...notice, idleAfter: this.#channel.messagesRead } : notice;
  }

  async #close(problem: string | undefined): Promise<void> {
    this.#stopServing();
    const isIdle = await new Promise<boolean>((resolve) => {
      const cancelDeadline = setDeadline(FINISH_MS, () => resolve(false), { ref: true });
      this.#onIdle = () => {
        cancelDeadline();
        resolve(true);
      };
      if (this.#running + this.#claims.size === 0) this.#onIdle();
    });
    if (isIdle) this.#channel.send(JSON.stringify([0, { type: 'bye', problem } satisfies Notice]));
    this.#channel.flush();
    this.socket.end();
    const stopLingering = setDeadline(LINGER_MS, () => this.socket.destroy(), { ref: true });
    void this.closed.then(stopLingering);
  }

  #stopServing(): void {
    this.#channel.discardInput();
    this.#waiting = [];
    for (const claim of this.#claims.values()) claim.abort();
    for (const channel of this.#subscriptions.keys()) this.#unsubscribe(channel);
  }

  #startWaiting(): void {
    let started = 0;
    while (started < this.#waiting.length && this.#running < MAX_RUNNING && !this.socket.writableNeedDrain) {
      const [number, name, args] = this.#waiting[started++]!;
      if (number === 0) this.#control(name, args);
      else void this.#answer(number, name, args);
    }
    this.#waiting.splice(0, started);
    if (this.#waiting.length > 0) this.socket.pause();
    else if (this.socket.isPaused()) this.socket.resume();
  }

  /** These messages have no response. Unknown ones are ignored, because a newer client may send them. */
  #control(name: unknown, argument: unknown): void {
    if (name === 'abort') this.#claims.get(argument as number)?.abort();
    else if (name === 'unsubscribe') this.#unsubscribe(argument);
    else if (name === 'resume') this.host.onResume(argument);
  }

  async #answer(number: number, name: unknown, args: unknown): Promise<void> {
    const stop = name === 'claim' && !this.#claims.has(number) ? new AbortController() : null;
    const weight = weightOf(name, args);
    if (stop === null) this.#running += weight;
    else this.#claims.set(number, stop);
    let response: string;
    try {
      response = JSON.stringify([number, await this.#call(name, args, stop)]);
    } catch (error) {
      response = JSON.stringify([number, null, toWireError(error)]);
    }
    if (stop === null) this.#running -= weight;
    else this.#claims.delete(number);
    this.#channel.send(response);
    if (this.socket.writableLength > MAX_UNSENT + response.length) this.socket.destroy();
    if (this.#running + this.#claims.size === 0) this.#onIdle();
    if (this.#waiting.length > 0) this.#startWaiting();
  }

  /** It is async, so that a call that is rejected immediately is not answered while `#startWaiting` is still running. */
  async #call(name: unknown, sent: unknown, stop: AbortController | null): Promise<unknown> {
    if (typeof name !== 'string' || !Object.hasOwn(CALLS, name)) {
      const problem = `${JSON.stringify(name)?.slice(0, 64)} is unknown to the server`;
      throw new InvalidArgumentError('call', problem);
    }
    if (!Array.isArray(sent) || sent.length > 8) throw new InvalidArgumentError('arguments', 'must be an array of at most 8 values');
    const args = restoreOmitted(name as CallName, sent);
    return this.intercept(name as CallName, args, () => this.#run(name as CallName, args, stop));
  }

  #run(name: CallName, args: readonly unknown[], stop: AbortController | null): Promise<unknown> {
    if (name === 'claim') return this.#claim(args[0] as ClaimRequest, stop);
    if (name === 'onBroadcast')
      return this.#subscribe(args[0] as string, typeof args[1] === 'function' ? (args[1] as (text: string) => string) : undefined);
    return execute(this.host.storage, name, args);
  }

  #claim(request: ClaimRequest, stop: AbortController | null): Promise<unknown> {
    const { holder } = request;
    if (stop === null) throw new InvalidArgumentError('number', 'is in use by another claim');
    if (holder == null) throw new InvalidArgumentError('holder', 'is required');
    if (this.#claims.size > MAX_CLAIMS) throw new OrchdError('storage_busy', `a connection can have at most ${MAX_CLAIMS} waiting claims`);
    this.#hasClaimed = true;
    return this.host.claims.claim({ ...request, holder, signal: stop.signal });
  }

  async #subscribe(channel: string, rewrite = (text: string) => text): Promise<void> {
    if (!this.#subscriptions.has(channel)) {
      if (this.#subscriptions.size === MAX_CHANNELS)
        throw new InvalidArgumentError('channel', `exceeds the limit of ${MAX_CHANNELS} channels`);
      const listener = (text: string): void => this.notify({ type: 'broadcast', channel, text: rewrite(text) });
      this.#subscriptions.set(channel, this.host.storage.onBroadcast(channel, listener));
    }
    await this.#subscriptions.get(channel)!.catch((error: unknown) => {
      this.#subscriptions.delete(channel);
      throw error;
    });
  }

  #unsubscribe(channel: unknown): void {
    this.#subscriptions.get(channel)?.then(
      (stop) => stop(),
      () => undefined,
    );
    this.#subscriptions.delete(channel);
  }
}

/** The arguments have not been validated yet. */
function weightOf(name: unknown, args: unknown): number {
  const text: unknown = name === 'save' && Array.isArray(args) ? args[2] : undefined;
  const bytes = name === 'saved' ? SAVED_PAGE_BYTES : typeof text === 'string' ? text.length : 0;
  return 1 + Math.floor(bytes / BYTES_PER_CALL);
}
