import { clockMinute } from './format.js';

const MINUTE_MS = 60_000;
const DAY_MINUTES = 24 * 60;
const TICK_MINUTES = [2, 5, 15, 30, 60, 120, 240, 720];
const MAX_TICKS = 6;
const WEEKDAY = new Intl.DateTimeFormat('en-GB', { weekday: 'short', day: 'numeric' });

export interface Tick {
  /** A fraction of the axis. */
  readonly position: number;
  readonly label: string;
}

/** Places ticks at round times of the user's time zone. Midnight is labelled with the day that it starts. */
export function timeTicks(from: number, lengthMs: number): Tick[] {
  const minutes = lengthMs / MINUTE_MS;
  const every = TICK_MINUTES.find((distance) => minutes / distance <= MAX_TICKS) ?? DAY_MINUTES;
  // The offset of every time zone is a multiple of 15 minutes.
  const stepMs = (every < 15 ? 1 : 15) * MINUTE_MS;
  const ticks: Tick[] = [];
  for (let at = Math.ceil(from / stepMs) * stepMs; at < from + lengthMs; at += stepMs) {
    const date = new Date(at);
    const minute = date.getHours() * 60 + date.getMinutes();
    if (minute % every === 0) ticks.push({ position: (at - from) / lengthMs, label: minute === 0 ? WEEKDAY.format(at) : clockMinute(at) });
  }
  return ticks;
}

export function periodLabel(at: number, periodMs: number): string {
  return periodMs === MINUTE_MS ? clockMinute(at) : `${WEEKDAY.format(at)}, ${clockMinute(at)}–${clockMinute(at + periodMs)}`;
}

export function periodStart(at: number, periodMs: number): string {
  return `${periodMs === MINUTE_MS ? '' : `on ${WEEKDAY.format(at)} `}at ${clockMinute(at)}`;
}
