// Processes announce what they wait for or watch, so that workers send and keep nothing else. An announcement expires unless it is repeated,
// so nothing has to be stored or cleaned up.
import type { Clock, StorageAdapter } from '@orchd/storage/core';
import { inCleanContext, isEncrypted } from '@orchd/storage/internal';
import { FINISHED_CHANNEL, INTEREST_CHANNEL, WordSender } from './channels.js';
import { KEEP_MS, MAX_KEEP_MS } from './outcomes.js';

export const RENEW_MS = 10_000;
const EXPIRY_MS = 2.5 * RENEW_MS;
const MAX_TOPICS = 200_000;

/** The topic of a wait is the job's id. A watch has one of these prefixes, which no id starts with. */
const WATCHED_JOB = '@';
const WATCHED_QUEUE = '#';
/** Precedes the topic of a watch that has stopped. */
const DROPPED = '-';
/** The word after the topic of a long wait is this prefix, followed by the seconds that the wait has left. */
const SECONDS_LEFT = '+';

export function watchTopic(target: { readonly id: string } | { readonly queue: string }): string {
  return 'id' in target ? WATCHED_JOB + target.id : WATCHED_QUEUE + target.queue;
}

function isWatch(topic: string): boolean {
  return topic.startsWith(WATCHED_JOB) || topic.startsWith(WATCHED_QUEUE);
}

interface Session {
  /** Resolves with the function that stops listening, or with null if the storage does not let this process listen. */
  readonly listening: Promise<(() => void) | null>;
  cancelRenewal: () => void;
  isListening: boolean;
}

/** The interested side: announces the topics of one `QueueService`, and receives the workers' notices. */
export class OwnInterest {
  readonly #topics = new Map<string, { count: number; untilMs: number }>();
  readonly #sender: WordSender;
  /** It outlasts the last topic by a few seconds, so that consecutive waits subscribe only once. */
  #session: Session | null = null;
  #wasUsed = false;

  constructor(
    private readonly storage: StorageAdapter,
    tag: string,
    private readonly clock: Clock,
    private readonly onNotice: (text: string) => void,
  ) {
    this.#sender = new WordSender(storage, INTEREST_CHANNEL, tag);
  }

  /** Whether a notice that is sent now will arrive, unless it is lost. */
  get isListening(): boolean {
    return this.#session?.isListening === true;
  }

  /** Resolves once notices can be received. It never rejects. */
  listen(): Promise<unknown> {
    this.#wasUsed = true;
    return (this.#session ??= inCleanContext(() => this.#startSession())).listening;
  }

  /**
   * Includes the topic in every renewal until it is removed.
   *
   * @param untilMs the deadline of a wait
   */
  add(topic: string, untilMs = 0): void {
    const known = this.#topics.get(topic);
    this.#topics.set(topic, { count: (known?.count ?? 0) + 1, untilMs: Math.max(known?.untilMs ?? 0, untilMs) });
    void this.listen();
  }

  remove(topic: string): void {
    if (--this.#topics.get(topic)!.count > 0) return;
    this.#topics.delete(topic);
    if (isWatch(topic)) void this.#sender.send([DROPPED + topic]);
  }

  /** Resolves when the topics have been sent. It never rejects. */
  announce(topics: readonly string[]): Promise<unknown> {
    const nowMs = this.clock.monoMs();
    const words = topics.map((topic) => {
      const leftMs = Math.min((this.#topics.get(topic)?.untilMs ?? 0) - nowMs, MAX_KEEP_MS);
      return leftMs > KEEP_MS ? `${topic} ${SECONDS_LEFT}${Math.ceil(leftMs / 1000)}` : topic;
    });
    return this.#sender.send(words);
  }

  stop(): void {
    this.#session?.cancelRenewal();
    void this.#session?.listening.then((stop) => stop?.());
    this.#session = null;
  }

  #startSession(): Session {
    const renew = (): void => {
      session.cancelRenewal = this.clock.setTimer(RENEW_MS, renew);
      if (!this.#wasUsed && this.#topics.size === 0) this.stop();
      this.#wasUsed = false;
      this.#repeat();
    };
    const subscribing = this.storage.onBroadcast(FINISHED_CHANNEL, (text) => {
      if (text.includes(' ')) this.onNotice(text);
      // Without keys, an encrypted notice would pass for a request, which the worker answers with the same notice.
      else if (!isEncrypted(text)) this.#repeat();
    });
    const session: Session = {
      isListening: false,
      cancelRenewal: this.clock.setTimer(RENEW_MS, renew),
      listening: subscribing.then(
        (stop) => {
          session.isListening = true;
          return stop;
        },
        () => null,
      ),
    };
    return session;
  }

  #repeat(): void {
    if (this.#topics.size > 0) void this.announce([...this.#topics.keys()]);
  }
}

interface Announced {
  /** It is null if several processes have announced the topic, so that one of them cannot drop it for the others. */
  readonly sender: string | null;
  readonly expiresMs: number;
}

/** The working side: knows what the processes have announced. */
export class KnownInterest {
  readonly #topics = new Map<string, Announced>();
  #sweptMs = 0;

  /** @param onWait is called for every announcement of a wait in another process */
  constructor(
    private readonly storage: StorageAdapter,
    private readonly tag: string,
    private readonly clock: Clock,
    private readonly onWait: (id: string) => void,
  ) {}

  /** Resolves with a function that stops listening. */
  async listen(): Promise<() => void> {
    const stop = await this.storage.onBroadcast(INTEREST_CHANNEL, (text) => this.#receive(text));
    await this.storage.broadcast(FINISHED_CHANNEL, this.tag).catch(() => undefined);
    return stop;
  }

  get isEmpty(): boolean {
    return this.#topics.size === 0;
  }

  /** For how much longer another process may wait for the job or watch it, or 0 if none does. */
  waitMs(id: string): number {
    return this.#topics.size === 0 ? 0 : this.#leftMs(id) || this.#leftMs(WATCHED_JOB + id);
  }

  /** Without `queue`, only a watch of the job itself counts. */
  isWatched({ id, queue }: { readonly id: string; readonly queue?: string }): boolean {
    if (this.#topics.size === 0) return false;
    return this.#leftMs(WATCHED_JOB + id) > 0 || (queue !== undefined && this.#leftMs(WATCHED_QUEUE + queue) > 0);
  }

  #leftMs(topic: string): number {
    const announced = this.#topics.get(topic);
    return announced === undefined ? 0 : Math.max(0, announced.expiresMs - this.clock.monoMs());
  }

  #receive(text: string): void {
    const [sender = '', ...words] = text.split(' ');
    for (const [i, word] of words.entries()) {
      if (word.startsWith(DROPPED)) {
        if (this.#topics.get(word.slice(1))?.sender === sender) this.#topics.delete(word.slice(1));
      } else if (isWatch(word)) this.#add(word, sender, EXPIRY_MS);
      else if (sender !== this.tag && !word.startsWith(SECONDS_LEFT)) {
        const leftMs = words[i + 1]?.startsWith(SECONDS_LEFT) ? Number(words[i + 1]) * 1000 : 0;
        this.#add(word, sender, leftMs > EXPIRY_MS ? Math.min(leftMs, MAX_KEEP_MS) : EXPIRY_MS);
        this.onWait(word);
      }
    }
  }

  #add(topic: string, sender: string, forMs: number): void {
    const nowMs = this.clock.monoMs();
    if (nowMs - this.#sweptMs >= RENEW_MS || this.#topics.size >= MAX_TOPICS) this.#sweep(nowMs);
    const known = this.#topics.get(topic);
    const isShared = known !== undefined && known.sender !== sender && known.expiresMs > nowMs;
    this.#topics.set(topic, { sender: isShared ? null : sender, expiresMs: Math.max(known?.expiresMs ?? 0, nowMs + forMs) });
  }

  /** At the limit, it also drops the oldest topics. Those that still matter come back with their renewal. */
  #sweep(nowMs: number): void {
    this.#sweptMs = nowMs;
    const maxSize = this.#topics.size >= MAX_TOPICS ? MAX_TOPICS / 2 : Infinity;
    for (const [topic, { expiresMs }] of this.#topics) if (expiresMs <= nowMs || this.#topics.size > maxSize) this.#topics.delete(topic);
  }
}
