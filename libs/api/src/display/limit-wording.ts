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
  ['delay_ms', 'the delay'],
  ['timeout_ms', 'the timeout'],
]);

/** Rewords the service's rejection of such a field for a person who has never seen its name. Returns undefined for any other problem. */
export function limitProblem(path: string, problem: string): string | undefined {
  const subject = SUBJECTS.get(path.replace(/^group\./, ''));
  const range = /^must be an integer (\d+)\.\.(\d+)/.exec(problem)?.slice(1).map(Number);
  if (subject === undefined || range === undefined) return undefined;
  const [min, max] = range.map((limit) => (path.endsWith('_ms') ? exactDuration(limit) : grouped(limit)));
  return `${subject} must be between ${min} and ${max}`;
}

/** Rewords ranges such as `an integer 0..9` in a rejection of the service. The largest safe integer stands for no maximum. */
export function plainRanges(problem: string): string {
  return problem.replace(
    /\b(an integer|a number|a string of|an array of) (-?\d+)\.\.(\d*)/g,
    (_, kind: string, from: string, to: string) => {
      const [min, max] = [grouped(Number(from)), grouped(Number(to))];
      const noun = kind === 'an integer' ? 'a whole number' : kind;
      const isLength = kind.endsWith(' of');
      if (to === '' || Number(to) === Number.MAX_SAFE_INTEGER) return `${noun} ${isLength ? '' : 'of '}${min} or more`;
      return `${noun} ${isLength ? '' : 'from '}${min} to ${max}`;
    },
  );
}

/** Words a problem for the form field `name`. `path` is that name, or a part of the field such as `payload.url`. */
export function fieldProblem(name: string, path: string, problem: string): string {
  return limitProblem(path, problem) ?? (path === name ? '' : `${path}: `) + plainRanges(problem);
}

function grouped(value: number): string {
  return value.toLocaleString('en-US');
}
