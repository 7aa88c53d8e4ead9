import { clockMinute } from './format.js';

const MINUTE_MS = 60_000;
/** The offset of every time zone is a multiple of this. */
const QUARTER_MS = 15 * MINUTE_MS;
const DAY_MINUTES = 24 * 60;
const WEEKDAY = new Intl.DateTimeFormat('en-GB', { weekday: 'short', day: 'numeric' });

export interface Tick {
  /** A fraction of the axis. */
  readonly position: number;
  readonly label: string;
}

/** Places ticks at round times of the user's time zone. Midnight is labelled with the day that it starts. */
export function timeTicks(from: number, lengthMs: number): Tick[] {
  const minutes = lengthMs / MINUTE_MS;
  const every = minutes > DAY_MINUTES ? DAY_MINUTES : minutes > 60 ? 4 * 60 : 15;
  const ticks: Tick[] = [];
  for (let at = Math.ceil(from / QUARTER_MS) * QUARTER_MS; at < from + lengthMs; at += QUARTER_MS) {
    const date = new Date(at);
    const minute = date.getHours() * 60 + date.getMinutes();
    if (minute % every === 0) ticks.push({ position: (at - from) / lengthMs, label: minute === 0 ? WEEKDAY.format(at) : clockMinute(at) });
  }
  return ticks;
}

export function periodLabel(at: number, periodMs: number): string {
  return periodMs === MINUTE_MS ? clockMinute(at) : `${WEEKDAY.format(at)}, ${clockMinute(at)}–${clockMinute(at + periodMs)}`;
}
