import type { Clock } from '../../../contract/index.js';

/** This much may be in flight even if nothing is known about the link. */
const MIN_BYTES = 512 * 1024;
/** Shorter commands are not tracked, because the few that can be in flight would not fill the window. */
const MIN_TRACKED_LENGTH = 16 * 1024;
const MAX_PERIOD_MS = 1000;

interface Transfer {
  readonly bytes: number;
  readonly sentAtMs: number;
  readonly repliedAtMs: number;
}

/**
 * Compares the bytes in flight with what the link has carried in the last second. A command's timeout starts when it is sent, so on a slow
 * link it must not be sent behind much other data. A fixed limit would leave a fast link to a distant server idle.
 */
export class SendWindow {
  readonly #clock: Pick<Clock, 'monoMs'>;
  readonly #periodMs: number;
  /** The commands that have recently succeeded, oldest first. */
  readonly #transfers: Transfer[] = [];
  #bytesInFlight = 0;

  constructor(clock: Pick<Clock, 'monoMs'>, commandTimeoutMs: number) {
    this.#clock = clock;
    // A command keeps two thirds of its timeout for its own transfer.
    this.#periodMs = Math.min(MAX_PERIOD_MS, commandTimeoutMs / 3);
  }

  get isFull(): boolean {
    return this.#bytesInFlight > MIN_BYTES && this.#bytesInFlight > this.#recentBytes();
  }

  /** Counts the arguments of a command that has just been sent, until its reply settles. */
  track<T>(args: readonly string[], reply: Promise<T>): Promise<T> {
    if (args.reduce((sum, arg) => sum + arg.length, 0) < MIN_TRACKED_LENGTH) return reply;
    const bytes = args.reduce((sum, arg) => sum + Buffer.byteLength(arg), 0);
    const sentAtMs = this.#clock.monoMs();
    this.#bytesInFlight += bytes;
    // These callbacks run before the caller's, and do not delay them, so replies stay in order.
    reply.then(
      () => this.#record({ bytes, sentAtMs, repliedAtMs: this.#clock.monoMs() }),
      () => (this.#bytesInFlight -= bytes),
    );
    return reply;
  }

  #record(transfer: Transfer): void {
    this.#bytesInFlight -= transfer.bytes;
    this.#transfers.push(transfer);
    while (this.#transfers[0]!.repliedAtMs < transfer.repliedAtMs - this.#periodMs) this.#transfers.shift();
  }

  /** A transfer that started before the period counts in proportion to its time within the period. */
  #recentBytes(): number {
    const fromMs = this.#clock.monoMs() - this.#periodMs;
    let sum = 0;
    for (const { bytes, sentAtMs, repliedAtMs } of this.#transfers) {
      if (repliedAtMs > fromMs) sum += sentAtMs >= fromMs ? bytes : (bytes * (repliedAtMs - fromMs)) / (repliedAtMs - sentAtMs);
    }
    return sum;
  }
}
