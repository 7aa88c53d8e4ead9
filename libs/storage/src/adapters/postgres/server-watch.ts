import { hasCode, OrchdError, type Clock, type StorageHealth, type StorageState } from '../../contract/index.js';
import type { Run } from './postgres-connections.js';
import { PROBE } from './sql/claim.js';

const PROBE_MS = 1000;

interface Trouble {
  readonly reason: string;
  readonly isFull: boolean;
}

/** Rejects where the server takes no writes. */
export async function probe(run: Run, process: string): Promise<void> {
  const [answer] = await run<{ stalled: boolean }>(PROBE, [process]);
  if (answer!.stalled) throw new OrchdError('storage_unavailable', 'commits wait for a synchronous standby');
}

/** Knows whether the server takes writes: from a small one each second, and from what it refuses meanwhile. */
export class ServerWatch {
  readonly #clock: Clock;
  readonly #warn: (message: string, details: object) => void;
  #trouble: Trouble | null = null;
  #cancel = (): void => undefined;
  #isRunning = false;

  constructor(clock: Clock, warn: (message: string, details: object) => void) {
    this.#clock = clock;
    this.#warn = warn;
  }

  start(probe: () => Promise<unknown>): void {
    this.#isRunning = true;
    this.#trouble = null;
    const look = (): void => {
      const next = (): void => {
        if (this.#isRunning) this.#cancel = this.#clock.setTimer(PROBE_MS, look);
      };
      probe()
        .then(() => this.#works())
        .catch((error: unknown) => this.failed(error))
        .finally(next);
    };
    this.#cancel = this.#clock.setTimer(PROBE_MS, look);
  }

  stop(): void {
    this.#isRunning = false;
    this.#cancel();
  }

  failed(error: unknown, { isOpening = false } = {}): void {
    const reason = error instanceof Error ? error.message : String(error);
    if (this.#trouble === null && this.#isRunning) this.#warn('PostgreSQL takes no writes', { reason });
    else if (this.#trouble === null && isOpening) this.#warn('waiting for PostgreSQL', { reason });
    this.#trouble = { reason, isFull: hasCode(error, 'storage_full') };
  }

  health(lifecycle: StorageState): StorageHealth {
    const rest = { replay: null, figures: {} };
    const trouble = this.#trouble;
    if (lifecycle === 'open') {
      return { state: trouble?.isFull ? 'full' : 'open', writable: trouble === null, reason: trouble?.reason ?? null, ...rest };
    }
    const reason = (lifecycle === 'opening' ? trouble?.reason : undefined) ?? `the storage is ${lifecycle}`;
    return { state: lifecycle, writable: false, reason, ...rest };
  }

  #works(): void {
    if (this.#trouble !== null) this.#warn('PostgreSQL takes writes again', {});
    this.#trouble = null;
  }
}
