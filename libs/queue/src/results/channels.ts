// What waiting processes and workers broadcast to each other (ADR 0059). A message is its sender's tag followed by words, separated by spaces.
import { randomBytes } from 'node:crypto';
import { LIMITS, type StorageAdapter } from '@orchd/storage/core';
import { inCleanContext, usableBytes } from '@orchd/storage/internal';

/** A process lists the jobs that it waits for, and the jobs and queues that it watches. */
export const INTEREST_CHANNEL = 'job-waits';
/** A worker lists the awaited jobs that have finished. An empty list asks all processes to repeat their interest. */
export const FINISHED_CHANNEL = 'jobs-finished';

/** A larger result is read from the storage. */
const MAX_SENT_RESULT = 1024;
const DONE_NOTICE = /^\S+ (\S+) =(\S+)(?: (.*))?$/s;

/** The token in the notice of a job without a mark. */
export const NO_TOKEN = '-';

/** Tells the waiters of a job that it is done. */
export interface DoneNotice {
  readonly id: string;
  /** The token of the job's mark. */
  readonly token: string;
  /** The result as JSON, unless it is too large. */
  readonly result?: string | undefined;
}

export function newTag(): string {
  return randomBytes(6).toString('hex');
}

export function doneMessage(tag: string, { id, token, result }: DoneNotice): string {
  return `${tag} ${id} =${token}${result === undefined || result.length > MAX_SENT_RESULT ? '' : ` ${result}`}`;
}

export function readDoneMessage(text: string): DoneNotice | null {
  const match = DONE_NOTICE.exec(text);
  return match && { id: match[1]!, token: match[2]!, result: match[3] };
}

/** Sends words to a channel, in as few messages as possible. */
export class WordSender {
  readonly #unsent: string[] = [];
  #sending: Promise<void> | null = null;

  constructor(
    private readonly storage: StorageAdapter,
    private readonly channel: string,
    private readonly tag: string,
  ) {}

  /** Sends at once, unless a broadcast is in flight. The words are then collected for the next one. It never rejects. */
  send(words: Iterable<string>): Promise<void> {
    for (const word of words) this.#unsent.push(word);
    return (this.#sending ??= inCleanContext(() => this.#sendAll()));
  }

  async idle(): Promise<void> {
    await this.#sending;
  }

  async #sendAll(): Promise<void> {
    await Promise.resolve();
    do {
      const maxBytes = usableBytes(this.storage.capabilities, LIMITS.broadcastBytes);
      const messages = [this.tag];
      for (const word of this.#unsent.splice(0)) {
        if (messages.at(-1)!.length + word.length >= maxBytes) messages.push(this.tag);
        messages[messages.length - 1] += ` ${word}`;
      }
      // Renewals and polls make up for a lost message.
      await Promise.allSettled(messages.map((message) => this.storage.broadcast(this.channel, message)));
    } while (this.#unsent.length > 0);
    this.#sending = null;
  }
}
