import { CronPattern } from 'croner';
import { expandShortSteps } from './short-steps.js';
import { trimSteppedRanges } from './stepped-ranges.js';
import { resolveTimeZone } from './time-zone.js';

/** A cron expression or time zone that probably does not mean here what its author intended. */
export interface Ambiguity {
  readonly field: 'cron' | 'timeZone';
  /** Explains the difference and gives the unambiguous spelling. */
  readonly problem: string;
}

/** Finds spellings that crontab, AWS, Quartz or Nest read differently than orchd. It also explains some that orchd cannot read at all. */
export function findAmbiguities({ cron, timeZone }: { readonly cron?: unknown; readonly timeZone?: unknown }): Ambiguity[] {
  const found = [
    { field: 'cron', problem: typeof cron === 'string' ? cronProblem(cron.trim()) : null },
    { field: 'timeZone', problem: typeof timeZone === 'string' ? timeZoneProblem(timeZone) : null },
  ];
  return found.filter((one): one is Ambiguity => one.problem !== null);
}

/** Describes a valid expression such as `* 3 * * *`, or returns null. Every system reads it alike, so `strict` accepts it. */
export function burstWarning(type: string, cron = ''): string | null {
  const fields = cron.trim().split(/\s+/);
  const stars = fields.slice(0, -3).findIndex((field) => field !== '*');
  // A range, such as office hours, is probably intended.
  if (stars < 1 || /-|\/1$/.test(fields[stars]!) || cronProblem(fields.join(' '))) return null;
  const problem = `'${fields.join(' ')}' runs every ${fields.length === 6 ? 'second' : 'minute'}, ${60 ** stars} times in a row`;
  return `a schedule of '${type}': ${problem}. If you meant a single run each time, write '${fields.fill('0', 0, stars).join(' ')}'`;
}

const WEEKDAYS = ['SUN', 'MON', 'TUE', 'WED', 'THU', 'FRI', 'SAT'];
/** Matches the number of a weekday, but not a step (`/2`) or a week of the month (`#2`). */
const WEEKDAY_NUMBER = /(?<![/#\d])\d+/g;

function cronProblem(cron: string): string | null {
  const zonePrefix = /^(?:CRON_)?TZ=\S*/i.exec(cron)?.[0];
  if (zonePrefix) return `cannot contain a time zone. Remove '${zonePrefix}' and set timeZone (time_zone over HTTP, --zone in the CLI)`;
  const unwrapped = /^cron\((.*)\)$/i.exec(cron)?.[1];
  const fields = (unwrapped ?? cron).trim().split(/\s+/);
  if (fields.length < 5 || fields.length > 7) return null;
  if (fields.length === 6 && (unwrapped !== undefined || fields[2] === '?' || fields[4] === '?'))
    return `'${cron}' is in AWS format, which ends with a year, but orchd reads the first of six fields as seconds. ${withoutYear(fields)}`;
  if (fields.length === 7) return `'${cron}' is in Quartz format with a year, which orchd does not support. ${withoutYear(fields)}`;
  if (cron.includes(':')) return `'${cron}' is not a cron expression. Write the minute and the hour as separate fields, as in '30 3 * * *'`;
  if ([...fields.slice(0, -3), fields.at(-2)!].some((field) => field.includes('?')))
    return `'${cron}' has a ? outside the day fields, where orchd reads it as *. Write * or a number`;
  return weekdayNumberProblem(fields) ?? dayStepProblem(fields) ?? everyDayProblem(fields);
}

function withoutYear(fields: readonly string[]): string {
  const spelling = `Write '${respell(fields.slice(0, -1), 1)}'`;
  return fields.at(-1) === '*' ? spelling : `${spelling}, which runs every year`;
}

/** A `?` marks an expression from Quartz or AWS, where Sunday is 1, or from Spring or Kubernetes, where Sunday is 0. */
function weekdayNumberProblem(fields: readonly string[]): string | null {
  const weekday = fields.at(-1)!;
  const numbers = (weekday.match(WEEKDAY_NUMBER) ?? []).map(Number);
  if (fields.at(-3) !== '?' || numbers.length === 0 || weekday === '1-7' || numbers.some((day) => day < 1 || day > 7)) return null;
  return (
    `'${fields.join(' ')}' numbers its weekdays, and 1 is Sunday in Quartz and AWS but Monday in orchd. ` +
    `Write '${respell(fields, 1)}' for the Quartz meaning, or '${respell(fields, 0)}'`
  );
}

/** When a day field starts with `*`, crontab requires both day fields to match. orchd does that only for a bare `*`. */
function dayStepProblem(fields: readonly string[]): string | null {
  const [day, month, weekday] = fields.slice(-3) as [string, string, string];
  const days = [day, weekday];
  if (weekday.startsWith('+') || days.some((field) => /^[*?](,|$)/.test(field)) || !days.some((field) => field.startsWith('*/')))
    return null;
  const withDays = (...dayFields: string[]): string => expandShortSteps([...fields.slice(0, -3), ...dayFields].join(' '));
  return (
    `'${fields.join(' ')}' runs when both day fields match in crontab, but when either matches in orchd. ` +
    `Write '${withDays(day, month, `+${weekday}`)}' for both, or '${withDays(day.replace('*', '1-31'), month, weekday.replace('*', '0-6'))}' for either`
  );
}

/** Nest's `@Cron` treats a day field that matches every day like `*`, and so obeys only the other field. orchd runs when either matches. */
function everyDayProblem(fields: readonly string[]): string | null {
  const [day, month, weekday] = fields.slice(-3) as [string, string, string];
  const starred = [day === '1/1' ? '*' : day, month, /^(0|SUN)\/1$/i.test(weekday) ? '*' : weekday];
  const [cron, spelling] = [fields.join(' '), [...fields.slice(0, -3), ...starred].join(' ')];
  if (spelling === cron || weekday.startsWith('+') || !omitsDays(spelling)) return null;
  return (
    `'${cron}' runs every day in orchd, but only on ${day === '1/1' ? `weekday ${weekday}` : `day ${day} of the month`} under @Cron in Nest. ` +
    `Write '${spelling}' for those days, or '${[...fields.slice(0, -3), '*', month, '*'].join(' ')}' for every day`
  );
}

function omitsDays(cron: string): boolean {
  try {
    const { day, dayOfWeek } = new CronPattern(trimSteppedRanges(expandShortSteps(cron)));
    return day.includes(0) || dayOfWeek.includes(0);
  } catch {
    // The parser's own error describes an invalid expression.
    return false;
  }
}

/** Rewrites five or six fields with weekday names, `*` instead of `?`, and an explicit range in steps such as `5/15`. */
function respell(fields: readonly string[], sunday: 0 | 1): string {
  const weekday = fields
    .at(-1)!
    .replace(/^L$/i, 'SAT')
    .replace(WEEKDAY_NUMBER, (day) => WEEKDAYS[(Number(day) - sunday) % 7] ?? day);
  return expandShortSteps([...fields.slice(0, -1), weekday].join(' ').replaceAll('?', '*'));
}

/** Three-letter IANA names that mean the same everywhere. Node.js also accepts Java's abbreviations, in which BST is Bangladesh. */
const UNAMBIGUOUS_ZONES = new Set(['UTC', 'UCT', 'GMT', 'CET', 'MET', 'EET', 'WET', 'HST', 'PRC', 'ROC', 'ROK']);

/** The zones that people usually mean by an abbreviation. */
const LIKELY_ZONES: readonly (readonly [RegExp, string])[] = [
  [/^BST$/, 'Europe/London'],
  [/^IST$/, 'Asia/Kolkata, Europe/Dublin or Asia/Jerusalem'],
  [/^E[SD]?T$/, 'America/New_York'],
  [/^CST$/, 'America/Chicago or Asia/Shanghai'],
  [/^CD?T$/, 'America/Chicago'],
  [/^M[SD]?T$/, 'America/Denver or America/Phoenix'],
  [/^P[SD]?T$/, 'America/Los_Angeles'],
  [/^A[SD]T$/, 'America/Halifax, America/Puerto_Rico or Asia/Riyadh'],
  [/^N[SD]T$/, 'America/St_Johns'],
  [/^ART$/, 'America/Argentina/Buenos_Aires'],
  [/^ECT$/, 'America/Guayaquil or Europe/Paris'],
  [/^SST$/, 'Pacific/Pago_Pago or Asia/Singapore'],
  [/^AE[SD]T$/, 'Australia/Sydney'],
];

function timeZoneProblem(name: string): string | null {
  const upper = name.toUpperCase();
  const [, sign, hours, minutes = '00'] = /^(?:UTC|GMT)?([+\u2212-])(\d\d?):?(\d\d)?$/.exec(upper) ?? [];
  if (sign !== undefined && !/^GMT[+-]0$/.test(upper)) {
    const fixed = `Etc/GMT${sign === '+' ? '-' : '+'}${Number(hours)}`;
    const advice = minutes === '00' && resolveTimeZone(fixed) !== null ? `, or ${fixed} for this fixed offset (its sign is inverted)` : '';
    return `'${name}' is an offset, which ignores daylight saving time. Write an IANA name such as Europe/Berlin${advice}`;
  }
  const resolved = resolveTimeZone(name);
  if (upper.startsWith('SYSTEMV/')) return `'${name}' has outdated rules. Write an IANA name such as America/New_York`;
  const isAbbreviation = resolved === null ? /^[A-Z]{1,4}T$/.test(upper) : /^[A-Z]{3}$/.test(upper) && !UNAMBIGUOUS_ZONES.has(upper);
  if (!isAbbreviation) return null;
  const likely = LIKELY_ZONES.find(([pattern]) => pattern.test(upper))?.[1] ?? resolved ?? 'Europe/Berlin';
  const reading = resolved === null || resolved === likely || resolved === upper ? '' : `, which orchd reads as ${resolved}`;
  return `'${name}' is an abbreviation${reading}. Write an IANA name such as ${likely}`;
}
