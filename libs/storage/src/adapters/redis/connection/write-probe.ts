import { hasCode, OrchdError, type Clock } from '../../../contract/index.js';
import { InterruptibleSleep } from '../interruptible-sleep.js';
import type { NamespaceStatus, ScriptCalls } from '../script-calls.js';
import type { ReconnectingClient } from './reconnecting-client.js';

const INTERVAL_MS = 1000;
/** How long a successful probe stays valid. */
const VALID_MS = 3000;

/** The reason that an enqueue would be rejected now. `full` is true if Redis is only out of memory. */
export interface Unwritable {
  readonly full: boolean;
  readonly reason: string;
}

/** Checks every second whether Redis accepts writes, so that `health()` can answer without a call to Redis. */
export class WriteProbe {
  readonly #calls: ScriptCalls;
  readonly #client: ReconnectingClient;
  readonly #clock: Clock;
  readonly #onStatus: (status: NamespaceStatus) => Promise<void>;
  #succeededAtMs = -Infinity;
  #failure: OrchdError | null = null;
  #running = false;
  #loop: Promise<void> = Promise.resolve();
  readonly #sleep: InterruptibleSleep;

  /** @param onStatus receives the result of each probe, and rejects if the namespace must not be written to */
  constructor(calls: ScriptCalls, client: ReconnectingClient, clock: Clock, onStatus: (status: NamespaceStatus) => Promise<void>) {
    this.#calls = calls;
    this.#client = client;
    this.#clock = clock;
    this.#sleep = new InterruptibleSleep(clock);
    this.#onStatus = onStatus;
  }

  start(): void {
    this.#running = true;
    this.#loop = this.#run();
  }

  async stop(): Promise<void> {
    this.#running = false;
    this.hurry();
    await this.#loop;
  }

  /** Runs the next probe now. */
  hurry(): void {
    this.#sleep.wake();
  }

  async probe(): Promise<void> {
    try {
      const status = await this.#calls.probe();
      this.#succeededAtMs = this.#clock.monoMs();
      this.#failure = null;
      await this.#onStatus(status);
    } catch (error) {
      this.#failure = error instanceof OrchdError ? error : new OrchdError('storage_unavailable', String(error), { cause: error });
    }
  }

  /** Returns null if an enqueue would be accepted. */
  unwritable(): Unwritable | null {
    if (!this.#client.isReady) return { full: false, reason: this.#client.failure?.message ?? 'there is no connection to Redis' };
    if (this.#failure !== null) return { full: hasCode(this.#failure, 'storage_full'), reason: this.#failure.message };
    const silentMs = this.#clock.monoMs() - this.#succeededAtMs;
    return silentMs > VALID_MS ? { full: false, reason: `Redis has not accepted a write for ${Math.round(silentMs)} ms` } : null;
  }

  async #run(): Promise<void> {
    while (this.#running) {
      await this.#sleep.wait(INTERVAL_MS);
      if (this.#running) await this.probe();
    }
  }
}
