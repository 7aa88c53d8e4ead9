const S = 1000;
const MIN = 60 * S;
const H = 60 * MIN;
const DAY = 24 * H;
const NO_BREAK_SPACE = '\u00a0';
// Creating a formatter is slow, and a table formats hundreds of times on each refresh.
const CLOCK = new Intl.DateTimeFormat('en-GB', { timeStyle: 'medium' });
const DAY_OF_YEAR = new Intl.DateTimeFormat('en-GB', { day: 'numeric', month: 'short' });
const DATE_TIME = new Intl.DateTimeFormat('en-GB', { dateStyle: 'medium', timeStyle: 'medium' });

export function count(value: number | undefined): string {
  return value?.toLocaleString('en-US') ?? '…';
}

export function jobs(value: number): string {
  return `${count(value)} ${value === 1 ? 'job' : 'jobs'}`;
}

export function bytes(value: number): string {
  const mebibytes = value / 2 ** 20;
  return mebibytes < 1024 ? join(Math.round(mebibytes), 'MiB') : join(Math.round(mebibytes / 102.4) / 10, 'GiB');
}

/** Formats an estimate, whose seconds would be noise. */
export function roughly(ms: number): string {
  return ms < MIN ? 'less than a minute' : `about ${duration(Math.round(ms / MIN) * MIN)}`;
}

/** Formats a duration with at most two units, such as `4 min 10 s`. */
export function duration(ms: number): string {
  if (ms > 0 && ms < 100) return join(Math.max(1, Math.round(ms)), 'ms');
  if (ms < 10 * S) return join(Math.round(Math.max(0, ms) / 100) / 10, 's');
  if (ms < MIN) return join(Math.floor(ms / S), 's');
  if (ms < 10 * MIN) return both(ms, MIN, 'min', S, 's');
  if (ms < H) return join(Math.floor(ms / MIN), 'min');
  if (ms < DAY) return both(ms, H, 'h', MIN, 'min');
  if (ms < 10 * DAY) return both(ms, DAY, ms < 2 * DAY ? 'day' : 'days', H, 'h');
  return join(Math.floor(ms / DAY), 'days');
}

function both(ms: number, large: number, largeName: string, small: number, smallName: string): string {
  const rest = Math.floor((ms % large) / small);
  return join(Math.floor(ms / large), largeName) + (rest === 0 ? '' : ` ${join(rest, smallName)}`);
}

function join(value: number, unit: string): string {
  return `${value}${NO_BREAK_SPACE}${unit}`;
}

/** Formats a timestamp as `4 min ago`, `in 9 s` or `now`. */
export function fromNow(at: number, now: number): string {
  if (at > now) return `in ${duration(at - now)}`;
  return now - at < S ? 'now' : `${duration(Math.floor((now - at) / S) * S)} ago`;
}

/** Formats the time of day in the user's time zone. A job can be due later than the largest valid date. */
export function clock(at: number): string {
  const date = new Date(at);
  return Number.isNaN(date.getTime()) ? `epoch ms ${at}` : CLOCK.format(date);
}

export function clockMinute(at: number): string {
  return clock(at).slice(0, 5);
}

export function dateTime(at: number): string {
  const date = new Date(at);
  return Number.isNaN(date.getTime()) ? `epoch ms ${at}` : DATE_TIME.format(date);
}

/** Formats a timestamp as `03:12`, and adds the day unless that is today. */
export function moment(at: number, now: number): string {
  return DAY_OF_YEAR.format(at) === DAY_OF_YEAR.format(now) && now - at < DAY
    ? clockMinute(at)
    : `${clockMinute(at)} on ${DAY_OF_YEAR.format(at)}`;
}
