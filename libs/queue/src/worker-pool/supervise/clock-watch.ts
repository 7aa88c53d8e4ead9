import type { StorageAdapter } from '@orchd/storage/core';
import { PeriodicService, type PeriodicSettings } from '../../time/periodic-service.js';

const INTERVAL_MS = 10_000;
/** This is measured on the wall clock, so a process that wakes from a long sleep compares the clocks at its next tick. */
const COMPARE_EVERY_MS = 600_000;
const TOLERANCE_MS = 30_000;

/** Warns when the clock of a shared storage is far from that of this process. It warns again only after the clocks have agreed. */
export class ClockWatch extends PeriodicService {
  protected readonly name = 'clock watch';
  protected override readonly ticksAtStart = true;
  #comparedAt = -Infinity;
  #hasWarned = false;

  constructor(
    settings: PeriodicSettings,
    private readonly storage: Pick<StorageAdapter, 'wallTime'>,
  ) {
    super(settings);
  }

  protected intervalMs(): number {
    return INTERVAL_MS;
  }

  protected async tick(): Promise<void> {
    const sentAt = this.clock.wallMs();
    if (Math.abs(sentAt - this.#comparedAt) < COMPARE_EVERY_MS || isDateMocked()) return;
    // The heartbeat already reports an outage, and the next tick tries again.
    const storageAt = await this.storage.wallTime().catch(() => null);
    if (storageAt === null) return;
    const receivedAt = this.clock.wallMs();
    this.#comparedAt = sentAt;
    // The storage read its clock at some point during the call, so a slow reply or a blocked event loop only widens the accepted range.
    const behindMs = Math.min(sentAt, receivedAt) - storageAt;
    const aheadMs = storageAt - Math.max(sentAt, receivedAt);
    const isFarOff = Math.max(behindMs, aheadMs) > TOLERANCE_MS;
    if (isFarOff && !this.#hasWarned) this.log.warn(clockWarning(storageAt, behindMs > 0 ? -behindMs : aheadMs));
    this.#hasWarned = isFarOff;
  }
}

/** Detects the fake timers of Jest, Vitest, Sinon and `node:test`, and a spy on `Date.now`. They can be installed before orchd is loaded. */
function isDateMocked(): boolean {
  return 'clock' in Date || 'isMock' in Date || 'mock' in Date.now;
}

function clockWarning(storageAt: number, aheadMs: number): string {
  const seconds = Math.abs(aheadMs) / 1000;
  const distance = seconds < 120 ? `${Math.round(seconds)} seconds` : `${Math.round(seconds / 60)} minutes`;
  const [direction, effect] = aheadMs > 0 ? ['ahead of', 'early'] : ['behind', 'late'];
  return (
    `The storage's clock reads ${new Date(storageAt).toISOString()}, which is ${distance} ${direction} the clock of this process. ` +
    `Declared schedules and jobs with runAt run that much too ${effect}. Synchronize the clocks. If the storage runs in Docker on a ` +
    'computer that has slept, restart Docker.'
  );
}
