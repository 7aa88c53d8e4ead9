import { setDeadline, waitAtMost } from '../runtime/deadline.js';
import type { Clock } from '../contract/index.js';

/** A server counts as unwritable once a probe has waited this long, and no other write has succeeded in that time. */
export const SILENT_MS = 5000;
/** Kubernetes gives up on a readiness probe after one second by default. */
const CHECK_WAIT_MS = 800;

/** Resolves when the probe has finished, or when a health check has to answer without it. */
export function waitBriefly(probing: Promise<unknown>, clock: Clock): Promise<void> {
  return waitAtMost(CHECK_WAIT_MS, probing, clock);
}

/** Reports a server whose probes neither succeed nor fail, so that readiness does not have to wait for their timeouts. */
export class SilenceAlarm {
  #probes = 0;
  #cancelDeadline: (() => void) | undefined;

  constructor(private readonly onSilence: () => void) {}

  get isProbing(): boolean {
    return this.#probes > 0;
  }

  async during<T>(probing: Promise<T>): Promise<T> {
    if (++this.#probes === 1) this.restart();
    try {
      return await probing;
    } finally {
      this.#probes--;
      this.restart();
    }
  }

  /** Call this for a sign that the server is only busy, such as a write that has overtaken the probe. */
  restart(): void {
    this.#cancelDeadline?.();
    this.#cancelDeadline = this.isProbing ? setDeadline(SILENT_MS, this.onSilence) : undefined;
  }
}
