const UNITS = [
  ['day', 86_400_000],
  ['h', 3_600_000],
  ['min', 60_000],
  ['s', 1000],
  ['ms', 1],
] as const;

/** Formats a duration that somebody has configured, such as `10 min 30 s`. Unlike a measured one, it is never rounded. */
export function exactDuration(ms: number): string {
  const parts = UNITS.flatMap(([unit, size], index) => {
    const amount = Math.floor((ms % (UNITS[index - 1]?.[1] ?? Infinity)) / size);
    return amount === 0 ? [] : `${amount} ${unit === 'day' && amount > 1 ? 'days' : unit}`;
  });
  return parts.join(' ') || '0 s';
}

/** The fields of the HTTP API that forms and flags accept in another notation, such as `10/1s` or `none`. */
const SUBJECTS = new Map([
  ['rate.jobs', 'the number of jobs in a rate'],
  ['rate.per_ms', 'the period of a rate'],
  ['max_active', 'the limit on running jobs'],
  ['every_ms', 'the interval'],
  ['for_ms', 'the length of a pause'],
]);

/** Rewords the service's rejection of such a field for a person who has never seen its name. Returns undefined for any other problem. */
export function limitProblem(path: string, problem: string): string | undefined {
  const subject = SUBJECTS.get(path.replace(/^group\./, ''));
  const range = /^must be an integer (\d+)\.\.(\d+)/.exec(problem)?.slice(1).map(Number);
  if (subject === undefined || range === undefined) return undefined;
  const [min, max] = range.map((limit) => (path.endsWith('_ms') ? exactDuration(limit) : limit.toLocaleString('en-US')));
  return `${subject} must be between ${min} and ${max}`;
}
