import { systemClock, type StorageAdapter } from '@orchd/storage/core';
import { leasesExpire, waitAtMost } from '@orchd/storage/internal';
import { readProcesses } from '../fleet/process.js';
import { AFTER_OPEN_MS } from './reaper.js';

/** How long a count waits. The refresh then continues in the background. */
const PATIENCE_MS = 500;
/** Counts that follow each other this closely share a refresh, which saves a round trip. */
const FRESH_MS = 100;
const REAP_EVERY_MS = 5000;
const REAP_STEP = 100;

/**
 * Makes due jobs ready before they are counted. Otherwise only workers do that, and an autoscaler that has stopped the last worker would never
 * see a backlog again. It has no timer, so a process that counts nothing costs nothing.
 */
export class BacklogRefresh {
  #running: Promise<void> | null = null;
  #freshUntilMs = -Infinity;
  #nextReapMs = -Infinity;

  /**
   * @param hasPool a pool has its own reaper, which renews the leases of this process first (R8)
   * @param servesWorkers whether remote workers renew their leases through this process, which they could not do before it started
   */
  constructor(
    private readonly storage: StorageAdapter,
    private readonly hasPool: boolean,
    private readonly servesWorkers: () => boolean = () => false,
  ) {}

  /** Never rejects, because counting must also work on a storage that is full or read-only. */
  async run(): Promise<void> {
    if (systemClock.monoMs() < this.#freshUntilMs) return;
    await (this.#running ??= waitAtMost(
      PATIENCE_MS,
      this.#refresh().finally(() => (this.#running = null)),
    ));
  }

  async #refresh(): Promise<void> {
    // A call to a server would wait through its outage. A local storage never waits, and its health costs more than a count.
    if (this.storage.capabilities.shared && !this.storage.health().writable) return;
    await Promise.all([this.storage.readyDueJobs(), this.#reapIfUnattended()]);
    if (this.storage.capabilities.shared) this.#freshUntilMs = systemClock.monoMs() + FRESH_MS;
  }

  /** If the last worker was killed, no reaper is left to requeue its jobs. */
  async #reapIfUnattended(): Promise<void> {
    const { capabilities } = this.storage;
    if (this.hasPool || capabilities.maintained || !leasesExpire(capabilities) || systemClock.monoMs() < this.#nextReapMs) return;
    this.#nextReapMs = systemClock.monoMs() + REAP_EVERY_MS;
    if ((await readProcesses(this.storage)).some(({ state }) => state !== 'missing')) return;
    // A script that only counts may be gone before the wait of a new process has passed.
    const grace = { afterOpenMs: this.servesWorkers() ? AFTER_OPEN_MS : 0 };
    for (let jobs = REAP_STEP; jobs === REAP_STEP;) jobs = await this.storage.reap(REAP_STEP, grace);
  }
}
