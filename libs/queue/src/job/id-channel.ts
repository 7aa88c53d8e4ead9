// Waiting processes and workers exchange lists of job ids (ADR 0059). A message is its sender's tag followed by ids, separated by spaces.
import { randomBytes } from 'node:crypto';
import { inCleanContext, LIMITS, type StorageAdapter } from '@orchd/storage';

/** A waiting process lists the jobs that it waits for. */
export const WAITS_CHANNEL = 'job-waits';
/** A worker lists the awaited jobs that have finished. An empty list asks all processes to repeat their waits. */
export const FINISHED_CHANNEL = 'jobs-finished';
/** How often a wait is announced again. Workers remember it for at least twice as long. */
export const REPEAT_WAITS_MS = 10_000;

const tags = new WeakMap<StorageAdapter, string>();

export function reachesOtherProcesses({ capabilities }: StorageAdapter): boolean {
  return capabilities.shared && capabilities.broadcasts === true;
}

/** Sends ids to other processes, and receives theirs. Within one process, the storage's own events and `RemovedJobs` make this unnecessary. */
export class IdChannel {
  readonly #tag: string;
  readonly #unsent = new Set<string>();
  #sending: Promise<void> | null = null;

  constructor(
    private readonly storage: StorageAdapter,
    private readonly name: string,
  ) {
    this.#tag = tags.get(storage) ?? randomBytes(6).toString('hex');
    tags.set(storage, this.#tag);
  }

  /** Resolves with a function that stops listening. */
  listen(listener: (ids: readonly string[]) => void): Promise<() => void> {
    return this.storage.onBroadcast(this.name, (text) => {
      if (!text.startsWith(this.#tag)) listener(text.split(' ').slice(1));
    });
  }

  /** Sends at once, unless a broadcast is in flight. The ids are then collected for the next one. */
  send(ids: Iterable<string>): void {
    for (const id of ids) this.#unsent.add(id);
    this.#sending ??= inCleanContext(() => this.#sendAll());
  }

  /** Never rejects, because polling makes up for a lost message. */
  async idle(): Promise<void> {
    await this.#sending;
  }

  async #sendAll(): Promise<void> {
    await Promise.resolve();
    do {
      const messages = [this.#tag];
      for (const id of this.#unsent) {
        if (messages.at(-1)!.length + id.length >= LIMITS.broadcastBytes) messages.push(this.#tag);
        messages[messages.length - 1] += ` ${id}`;
      }
      this.#unsent.clear();
      await Promise.allSettled(messages.map((message) => this.storage.broadcast(this.name, message)));
    } while (this.#unsent.size > 0);
    this.#sending = null;
  }
}
