import type { Socket } from 'node:net';
import { MAX_LINE_MESSAGES } from './protocol.js';
import { setImmediate } from '../runtime/real-time.js';

const LINE_FEED = 0x0a;
/** A line takes no further message once it has this many characters. */
const FULL_LINE = 1024 * 1024;

/** A message is an array that starts with the number of a call, or with 0. */
export type Message = readonly [number, ...unknown[]];

/** Exchanges messages over a socket. Each line is a JSON array of the messages that were sent in one turn of the event loop. */
export class Channel {
  onMessages: (messages: readonly Message[]) => void = () => undefined;
  /** Called for a line that is too long or malformed. All further input is discarded. */
  onProblem: (problem: string) => void = (problem) => this.socket.destroy(new Error(problem));
  readonly closed: Promise<void>;
  /** Why the socket closed, if it failed. */
  error: Error | null = null;
  messagesSent = 0;
  messagesRead = 0;
  #partial: Buffer[] = [];
  #partialBytes = 0;
  #isDiscarding = false;
  #outgoing: string[] = [];
  #outgoingLength = 0;
  #isFlushDue = false;

  /** The socket does not keep the process alive. */
  constructor(
    readonly socket: Socket,
    private readonly maxLineBytes: number,
  ) {
    this.closed = socket.closed ? Promise.resolve() : new Promise((resolve) => socket.once('close', () => resolve()));
    socket.setNoDelay(true).unref();
    socket.on('error', (error) => (this.error ??= error));
    // The sockets of an HTTP server stay half open by default.
    socket.on('end', () => socket.destroy());
    socket.on('data', (chunk: Buffer) => this.#read(chunk));
  }

  /** @param message One message as JSON. */
  send(message: string): void {
    if (this.#outgoing.length === MAX_LINE_MESSAGES || this.#outgoingLength + message.length > FULL_LINE) this.flush();
    this.messagesSent++;
    this.#outgoing.push(message);
    this.#outgoingLength += message.length;
    if (this.#isFlushDue) return;
    this.#isFlushDue = true;
    setImmediate(() => {
      this.#isFlushDue = false;
      this.flush();
    });
  }

  flush(): void {
    if (this.#outgoing.length > 0 && this.socket.writable) this.socket.write(`[${this.#outgoing.join(',')}]\n`);
    this.#outgoing = [];
    this.#outgoingLength = 0;
  }

  /** Keeps reading, because closing a socket that has unread input can destroy what was last sent. */
  discardInput(): void {
    this.#isDiscarding = true;
    this.#partial = [];
    this.socket.resume();
  }

  #read(chunk: Buffer): void {
    for (let start = 0; start < chunk.length && !this.#isDiscarding;) {
      const end = chunk.indexOf(LINE_FEED, start);
      const part = chunk.subarray(start, end === -1 ? chunk.length : end);
      this.#partial.push(part);
      this.#partialBytes += part.length;
      if (this.#partialBytes > this.maxLineBytes) return this.#reject(`a line must not exceed ${this.maxLineBytes} bytes`);
      if (end === -1) return;
      const line = this.#partial.length === 1 ? part : Buffer.concat(this.#partial);
      this.#partial = [];
      this.#partialBytes = 0;
      start = end + 1;
      const messages = parseLine(line);
      if (messages === null)
        return this.#reject(`a line must be a JSON array of up to ${MAX_LINE_MESSAGES} arrays that start with a number`);
      this.messagesRead += messages.length;
      this.onMessages(messages);
    }
  }

  #reject(problem: string): void {
    this.discardInput();
    this.onProblem(problem);
  }
}

function parseLine(line: Buffer): Message[] | null {
  try {
    const messages: unknown = JSON.parse(line.toString());
    const isValid = Array.isArray(messages) && messages.length <= MAX_LINE_MESSAGES && messages.every(isMessage);
    return isValid ? messages : null;
  } catch {
    return null;
  }
}

function isMessage(value: unknown): value is Message {
  return Array.isArray(value) && Number.isSafeInteger(value[0]);
}
