import { inCleanContext, type StorageAdapter } from '@orchd/storage';
import { clearInterval, setInterval } from '../real-timers.js';
import { FINISHED_CHANNEL, IdChannel, REPEAT_WAITS_MS, WAITS_CHANNEL } from './id-channel.js';

interface Session {
  /** Resolves with the function that stops listening, or with null if the storage does not let this process listen. */
  readonly listening: Promise<(() => void) | null>;
  readonly timer: NodeJS.Timeout;
}

/** The waiting side: announces the jobs that this process waits for, and learns when other processes finish them. */
export class OwnWaits {
  /** How many waits each job has. */
  readonly #counts = new Map<string, number>();
  readonly #announcements: IdChannel;
  readonly #finished: IdChannel;
  /** It outlasts the last wait by a few seconds, so that consecutive waits subscribe only once. */
  #session: Session | null = null;
  #wasUsed = false;

  constructor(
    storage: StorageAdapter,
    private readonly onFinished: (id: string) => void,
  ) {
    this.#announcements = new IdChannel(storage, WAITS_CHANNEL);
    this.#finished = new IdChannel(storage, FINISHED_CHANNEL);
  }

  add(id: string): void {
    this.#counts.set(id, (this.#counts.get(id) ?? 0) + 1);
    this.#wasUsed = true;
    this.#session ??= inCleanContext(() => this.#startSession());
    void this.announce(id);
  }

  remove(id: string): void {
    const count = this.#counts.get(id)! - 1;
    if (count > 0) this.#counts.set(id, count);
    else this.#counts.delete(id);
  }

  /** Sends the announcement once the answer can be received. It never rejects. */
  async announce(id: string): Promise<void> {
    await this.#session?.listening;
    if (this.#session !== null && this.#counts.has(id)) this.#announcements.send([id]);
  }

  stop(): void {
    clearInterval(this.#session?.timer);
    void this.#session?.listening.then((stop) => stop?.());
    this.#session = null;
  }

  #startSession(): Session {
    const receive = (ids: readonly string[]): void => (ids.length === 0 ? this.#repeat() : ids.forEach((id) => this.onFinished(id)));
    const tick = (): void => {
      if (this.#wasUsed || this.#counts.size > 0) this.#repeat();
      else this.stop();
      this.#wasUsed = false;
    };
    return {
      listening: this.#finished.listen(receive).catch(() => null),
      timer: setInterval(tick, REPEAT_WAITS_MS).unref(),
    };
  }

  #repeat(): void {
    if (this.#counts.size > 0) this.#announcements.send(this.#counts.keys());
  }
}
