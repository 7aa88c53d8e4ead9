import type { GroupHold, GroupRate } from '../contract/index.js';
import type { GroupTimeEvent, Now, StandaloneEntry, StoredGroupTime } from './job-event.js';

/** The time before which a group admits no job (R36). The same object represents it until it expires or is deleted. */
export class GroupTime implements StandaloneEntry {
  segment = 0;
  recordBytes = 0;
  isDeleted = false;
  /** When `stored.at` was, on the storage's monotonic clock. A jump of the wall clock therefore does not move the time (R9). */
  atMono = 0;
  /** When the group next needs attention: at its time, and then when the time expires. */
  dueAt = 0;
  readonly order = 0;
  index = 0;

  constructor(
    readonly queue: string,
    readonly key: string,
    public stored: StoredGroupTime,
  ) {}

  get untilMono(): number {
    return this.atMono + this.stored.restMs;
  }

  get expiresMono(): number {
    return this.untilMono + this.stored.keepMs;
  }

  /** Returns the ms until the time. The result is negative once the time has passed. */
  restMs(now: Now): number {
    return this.stored.restMs - (now.mono - this.atMono);
  }

  /** As with a delay, the rest of a hold is never longer than the whole hold, however the wall clock has moved (R9). */
  restart(now: Now): void {
    this.stored = { ...this.stored, at: Math.min(this.stored.at, now.wall) };
    this.atMono = now.mono - (now.wall - this.stored.at);
  }

  toHold(): GroupHold {
    const { reason, at, restMs } = this.stored;
    return { reason, until: Math.ceil(at + restMs) };
  }

  toEvent(): GroupTimeEvent {
    return { kind: 'groupTime', queue: this.queue, key: this.key, time: this.stored };
  }
}

/** Returns the ms until a group's time after it has admitted a job with this rate. */
export function restAfterAdmission(restMs: number, { jobs, perMs }: GroupRate): number {
  const intervalMs = perMs / jobs;
  return rounded(Math.max(restMs, intervalMs - perMs) + intervalMs, intervalMs);
}

/** Returns the ms until a group's time after an admission with this rate was refunded. */
export function restAfterRefund(restMs: number, { jobs, perMs }: GroupRate): number {
  return rounded(restMs - perMs / jobs, perMs / jobs);
}

/** A rounding error must not hold back the last job of a burst. */
function rounded(restMs: number, intervalMs: number): number {
  return Math.abs(restMs) < intervalMs / 1000 ? 0 : restMs;
}

/** A request to move the time of a group forward. */
export type HoldRequest = Omit<StoredGroupTime, 'at'>;
