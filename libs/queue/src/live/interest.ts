// Watching processes announce what they are interested in, so that workers broadcast no other events. An announcement expires unless it is
// repeated, so nothing has to be stored or cleaned up.
import { randomBytes } from 'node:crypto';
import type { StorageAdapter } from '@orchd/storage';
import { nextTurn } from '../real-timers.js';
import { parseMessage, type WatchTarget } from './live-event.js';

const CHANNEL = 'watch';
export const RENEW_MS = 10_000;
const EXPIRY_MS = 2.5 * RENEW_MS;
/** Targets are announced as hashes, which bounds the size of an announcement. A collision only causes events that no listener receives. */
const BUCKETS = 65_536;
const BUCKETS_PER_MESSAGE = 1000;

interface Announcement {
  /** Identifies the watching process. A message without it asks all of them to repeat their announcements. */
  readonly from?: string;
  readonly add?: readonly number[];
  readonly drop?: readonly number[];
}

/** FNV-1a. */
function bucketOf(name: string): number {
  let hash = 0x811c9dc5;
  for (let i = 0; i < name.length; i++) hash = Math.imul(hash ^ name.charCodeAt(i), 0x01000193);
  return (hash >>> 0) % BUCKETS;
}

/** The watching side: announces the targets of this process. */
export class OwnInterest {
  readonly #from = randomBytes(6).toString('hex');
  /** How many targets each bucket has. */
  readonly #counts = new Map<number, number>();
  readonly #changed = new Set<number>();
  #sending: Promise<void> | null = null;

  constructor(private readonly storage: StorageAdapter) {}

  /** Answers the requests of workers that have just started. Resolves with a function that stops answering. */
  listen(): Promise<() => void> {
    return this.storage.onBroadcast(CHANNEL, (text) => {
      if (parseMessage<Announcement>(text)?.from === undefined) this.renew();
    });
  }

  /** Resolves when the change has been sent. It never rejects, because the next renewal repairs a lost announcement. */
  change(target: WatchTarget, by: 1 | -1): Promise<void> {
    const bucket = bucketOf('id' in target ? target.id : target.queue);
    const count = (this.#counts.get(bucket) ?? 0) + by;
    if (count > 0) this.#counts.set(bucket, count);
    else this.#counts.delete(bucket);
    this.#changed.add(bucket);
    return this.#send();
  }

  renew(): void {
    for (const bucket of this.#counts.keys()) this.#changed.add(bucket);
    void this.#send();
  }

  /** The changes of one turn of the event loop are sent together. */
  #send(): Promise<void> {
    this.#sending ??= nextTurn().then(async () => {
      this.#sending = null;
      const changed = [...this.#changed];
      this.#changed.clear();
      const messages: Announcement[] = [];
      while (changed.length > 0) {
        const part = changed.splice(0, BUCKETS_PER_MESSAGE);
        messages.push({
          from: this.#from,
          add: part.filter((each) => this.#counts.has(each)),
          drop: part.filter((each) => !this.#counts.has(each)),
        });
      }
      await Promise.allSettled(messages.map((message) => this.storage.broadcast(CHANNEL, JSON.stringify(message))));
    });
    return this.#sending;
  }
}

/** The working side: knows what the watching processes have announced. */
export class KnownInterest {
  /** When each bucket expires, by watching process. */
  readonly #expiries = new Map<string, Map<number, number>>();
  #sweptMs = 0;

  /** Resolves with a function that stops listening. */
  async listen(storage: StorageAdapter): Promise<() => void> {
    const stop = await storage.onBroadcast(CHANNEL, (text) => this.#receive(parseMessage<Announcement>(text) ?? {}));
    await storage.broadcast(CHANNEL, '{}').catch(() => undefined);
    return stop;
  }

  /** Without `queue`, only a watch of the job itself counts. */
  covers({ id, queue = id }: { readonly id: string; readonly queue?: string }): boolean {
    if (this.#expiries.size === 0) return false;
    this.#sweep();
    const [ofId, ofQueue] = [bucketOf(id), bucketOf(queue)];
    for (const buckets of this.#expiries.values()) if (buckets.has(ofId) || buckets.has(ofQueue)) return true;
    return false;
  }

  #receive({ from, add, drop }: Announcement): void {
    if (from === undefined || !Array.isArray(add) || !Array.isArray(drop)) return;
    this.#sweep();
    const buckets = this.#expiries.get(from) ?? new Map<number, number>();
    for (const bucket of add as number[]) buckets.set(bucket, performance.now() + EXPIRY_MS);
    for (const bucket of drop as number[]) buckets.delete(bucket);
    if (buckets.size > 0) this.#expiries.set(from, buckets);
    else this.#expiries.delete(from);
  }

  #sweep(): void {
    const nowMs = performance.now();
    if (nowMs - this.#sweptMs < RENEW_MS) return;
    this.#sweptMs = nowMs;
    for (const [from, buckets] of this.#expiries) {
      for (const [bucket, expiresMs] of buckets) if (expiresMs <= nowMs) buckets.delete(bucket);
      if (buckets.size === 0) this.#expiries.delete(from);
    }
  }
}
