import { hasCode, OrchdError, type Clock } from '../../../contract/index.js';
import { SilenceAlarm, SILENT_MS, waitBriefly } from '../../../outage/probe-timing.js';
import type { Script, ScriptRunner } from '../lua/script.js';
import { probe } from '../lua/session.lua.js';
import type { ReconnectingClient } from './reconnecting-client.js';

const INTERVAL_MS = 1000;

export interface NamespaceStatus {
  readonly version: string;
  /** The namespace had no format version, so it is either new or has lost its data. */
  readonly wasEmpty: boolean;
  readonly lastControlEntry: string;
  /** An index repair was requested, or the record of the last one is gone. */
  readonly repairIsDue: boolean;
  /** Set if the jobs were moved to another storage. */
  readonly marker: string | null;
}

/** Runs the `handshake` or the `probe` script. */
export async function readStatus(runner: ScriptRunner, script: Script): Promise<NamespaceStatus> {
  const reply = (await runner.run(script, [])) as [string, number, string, number, string | null];
  const [version, wasEmpty, lastControlEntry, wasRepaired, marker] = reply;
  return { version, wasEmpty: wasEmpty === 1, lastControlEntry, repairIsDue: wasRepaired === 0, marker };
}

/** The reason that an enqueue would be rejected now. `full` is true if Redis is only out of memory. */
export interface Unwritable {
  readonly full: boolean;
  readonly reason: string;
}

/**
 * Checks whether Redis accepts writes, so that `health()` can answer without a call to Redis. It probes every second while the process
 * writes or the last probe has failed. Otherwise it probes only on request, so an idle process sends nothing.
 */
export class WriteProbe {
  /** Redis replies in order, so no write can overtake a probe. */
  readonly #silence = new SilenceAlarm(() => {
    this.#failure = new OrchdError('storage_unavailable', `Redis has not accepted a write for ${SILENT_MS} ms`);
  });
  #startedAtMs = -Infinity;
  #failure: OrchdError | null = null;
  #running = false;
  #probing: Promise<void> | null = null;
  #cancelTimer: (() => void) | null = null;

  /** @param onStatus receives the result of each probe, and rejects if the namespace must not be written to */
  constructor(
    private readonly runner: ScriptRunner,
    private readonly client: ReconnectingClient,
    private readonly clock: Clock,
    private readonly onStatus: (status: NamespaceStatus) => Promise<void>,
  ) {}

  /** Resolves after the first probe. */
  start(): Promise<void> {
    this.#running = true;
    return this.refresh(0);
  }

  async stop(): Promise<void> {
    this.#running = false;
    this.#cancelTimer?.();
    this.#cancelTimer = null;
    await this.#probing;
  }

  /** Runs a probe within a second, but no sooner than a second after the last one. */
  schedule(): void {
    if (this.#cancelTimer !== null || !this.#running) return;
    this.#cancelTimer = this.clock.setTimer(Math.max(0, this.#startedAtMs + INTERVAL_MS - this.clock.monoMs()), () => {
      this.#cancelTimer = null;
      void this.refresh(0);
    });
  }

  /** Probes now, unless the last probe has failed, in which case the next one is already scheduled. */
  hurry(): void {
    if (this.#failure === null) void this.refresh(0);
  }

  /** Probes unless the last probe is younger than `maxAgeMs`. Resolves when the current probe, if any, has finished. */
  async refresh(maxAgeMs: number): Promise<void> {
    if (this.#running && this.#probing === null && this.clock.monoMs() - this.#startedAtMs >= maxAgeMs) {
      this.#startedAtMs = this.clock.monoMs();
      this.#probing = this.#probe().finally(() => (this.#probing = null));
    }
    await this.#probing;
  }

  /** Resolves when the last probe is recent, or when a new one takes too long. */
  check(): Promise<void> {
    return waitBriefly(this.refresh(INTERVAL_MS), this.clock);
  }

  /** Returns null if an enqueue would be accepted. */
  unwritable(): Unwritable | null {
    if (!this.client.isReady) return { full: false, reason: this.client.failure?.message ?? 'there is no connection to Redis' };
    return this.#failure && { full: hasCode(this.#failure, 'storage_full'), reason: this.#failure.message };
  }

  async #probe(): Promise<void> {
    try {
      const status = await this.#silence.during(readStatus(this.runner, probe));
      this.#failure = null;
      await this.onStatus(status);
    } catch (error) {
      this.#failure = error instanceof OrchdError ? error : new OrchdError('storage_unavailable', String(error), { cause: error });
      this.schedule();
    }
  }
}
