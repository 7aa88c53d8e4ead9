import { hasCode, OrchdError, type Clock, type StorageHealth, type StorageState } from '../../contract/index.js';
import type { Run } from './postgres-connections.js';
import type { Warn } from './postgres-options.js';
import { messageOf } from './server-errors.js';
import { PROBE } from './sql/claim.js';
import type { FormatRow } from './sql/schema.js';

const PROBE_MS = 1000;

export interface Probe extends FormatRow {
  readonly stalled: boolean;
  /** The age of the oldest hint in ms, or null if there is none. */
  readonly hint_age: number | null;
}

interface Problem {
  readonly reason: string;
  readonly isFull: boolean;
}

/** Tracks whether the server accepts writes, using a small write each second and the errors of other calls. */
export class ServerWatch {
  readonly #clock: Clock;
  readonly #warn: Warn;
  readonly #onProbe: (probe: Probe) => void;
  #oldestHintAgeMs = 0;
  #problem: Problem | null = null;
  #cancelTimer = (): void => undefined;
  #isRunning = false;

  constructor(clock: Clock, warn: Warn, onProbe: (probe: Probe) => void) {
    this.#clock = clock;
    this.#warn = warn;
    this.#onProbe = onProbe;
  }

  /** Resolves after the first probe, whether or not it succeeded. */
  start(run: Run, process: string): Promise<void> {
    this.#isRunning = true;
    this.#problem = null;
    return this.#probe(run, process);
  }

  stop(): void {
    this.#isRunning = false;
    this.#cancelTimer();
  }

  failed(error: unknown, { isOpening = false } = {}): void {
    const reason = messageOf(error);
    if (this.#problem === null && this.#isRunning) this.#warn('PostgreSQL is not accepting writes', { reason });
    else if (this.#problem === null && isOpening) this.#warn('waiting for PostgreSQL', { reason });
    this.#problem = { reason, isFull: hasCode(error, 'storage_full') };
  }

  health(lifecycle: StorageState): StorageHealth {
    const rest = { replay: null, figures: { oldestHintAgeMs: this.#oldestHintAgeMs } };
    const problem = this.#problem;
    if (lifecycle === 'open') {
      return { state: problem?.isFull ? 'full' : 'open', writable: problem === null, reason: problem?.reason ?? null, ...rest };
    }
    const reason = (lifecycle === 'opening' ? problem?.reason : undefined) ?? `the storage is ${lifecycle}`;
    return { state: lifecycle, writable: false, reason, ...rest };
  }

  async #probe(run: Run, process: string): Promise<void> {
    try {
      const [row] = await run<Probe>(PROBE, [process]);
      this.#oldestHintAgeMs = Math.max(0, row!.hint_age ?? 0);
      if (this.#isRunning) this.#onProbe(row!);
      if (row!.stalled) throw new OrchdError('storage_unavailable', 'commits are waiting for a synchronous standby');
      if (this.#problem !== null) this.#warn('PostgreSQL is accepting writes again', {});
      this.#problem = null;
    } catch (error) {
      this.failed(error);
    }
    if (this.#isRunning) this.#cancelTimer = this.#clock.setTimer(PROBE_MS, () => void this.#probe(run, process));
  }
}
