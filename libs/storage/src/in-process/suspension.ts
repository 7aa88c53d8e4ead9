import os from 'node:os';
import { realClock } from '../runtime/real-time.js';

/** Smaller differences are noise, because some systems report their uptime in whole seconds. */
const MIN_SUSPENSION_MS = 2000;

/**
 * Measures how long the machine was suspended. The monotonic clock can stop during that time, while the wall clock and the uptime continue.
 * Setting the wall clock does not change the uptime, so it does not count (R9).
 */
export class SuspensionMeter {
  /** How far each clock was ahead of the monotonic clock when the uptime was last read. */
  #lead: { wall: number; uptime: number | null } | null = null;

  /** Returns the suspended time since the previous call. The uptime costs a system call, so it is read only after the wall clock has jumped. */
  takeMs(wallMs: number, monoMs: number): number {
    const before = this.#lead;
    const wall = wallMs - monoMs;
    if (before !== null && Math.abs(wall - before.wall) < MIN_SUSPENSION_MS) return 0;
    const uptime = uptimeLeadMs();
    this.#lead = { wall, uptime };
    if (typeof before?.uptime !== 'number' || uptime === null) return 0;
    const suspendedMs = Math.min(wall - before.wall, uptime - before.uptime);
    return suspendedMs < MIN_SUSPENSION_MS ? 0 : suspendedMs;
  }
}

/** Returns null if a sandbox hides the uptime. */
function uptimeLeadMs(): number | null {
  try {
    return os.uptime() * 1000 - realClock.monoMs();
  } catch {
    return null;
  }
}
