export const MAX_ERROR_LENGTH = 300;
/** An error with this many variants, or with several that occurred once, contains something job-specific such as an id. */
const MANY_WORDINGS = 5;
/** Matches email addresses, numbers and anything that looks like an id. */
const VARIES = /[\w.+-]{1,64}@[\w.-]+|[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}|(?=[a-z]*[0-9])[0-9a-z_-]{16,}|[0-9]+([.,:][0-9]+)*/gi;

export interface Failed {
  readonly queue: string;
  readonly type: string;
  readonly error: { readonly message: string } | null;
}

export interface Cause<T> {
  readonly error: string;
  readonly jobs: readonly T[];
}

/** Groups jobs by queue, type and error, because 5,000 failures may have only one cause. */
export function groupByCause<T extends Failed>(jobs: readonly T[]): Cause<T>[] {
  return groupsOf(jobs, ({ queue, type }) => `${queue} ${type}`).flatMap((ofType) => mergeWords(mergeNumbers(ofType)));
}

function mergeNumbers<T extends Failed>(jobs: readonly T[]): Cause<T>[] {
  const wordings = groupsOf(jobs, firstLine).map((same) => ({ error: firstLine(same[0]!), jobs: same }));
  const patternOf = ({ error }: Cause<T>): string => error.replaceAll(VARIES, '…');
  return groupsOf(wordings, patternOf).flatMap((similar) => {
    const alike = similar.filter((cause) => cause.jobs.length === 1 || similar.length >= MANY_WORDINGS);
    if (alike.length < 2) return similar;
    const merged = { error: commonPattern(alike.map(({ error }) => error)), jobs: alike.flatMap((cause) => cause.jobs) };
    return similar.length === alike.length ? [merged] : [...similar.filter((cause) => cause.jobs.length > 1), merged];
  });
}

/** Keeps the numbers that all the errors share, such as a status code. */
function commonPattern(errors: readonly string[]): string {
  const parts = errors.map((error) => error.match(VARIES) ?? []);
  let index = -1;
  return errors[0]!.replaceAll(VARIES, (part) => {
    index++;
    return parts.every((other) => other[index] === part) ? part : '…';
  });
}

/** Merges one-off errors that share most of their words. The remaining words are probably names or paths. */
function mergeWords<T>(causes: readonly Cause<T>[]): Cause<T>[] {
  const single = causes.filter(({ jobs }) => jobs.length === 1).map((cause) => ({ ...cause, words: cause.error.split(' ') }));
  const merged = groupsOf(single, ({ words }) => `${words.length} ${words[0]}`).flatMap((alike): Cause<T>[] => {
    if (alike.length < MANY_WORDINGS) return alike;
    const words = alike[0]!.words.map((word, i) => (alike.every((other) => other.words[i] === word) ? word : '…'));
    if (words.filter((word) => word === '…').length * 2 > words.length) return alike;
    return [{ error: words.join(' '), jobs: alike.flatMap(({ jobs }) => jobs) }];
  });
  return [...causes.filter(({ jobs }) => jobs.length > 1), ...merged];
}

export function groupsOf<T>(items: readonly T[], keyOf: (item: T) => string): T[][] {
  const groups = new Map<string, T[]>();
  for (const item of items) {
    const key = keyOf(item);
    const same = groups.get(key);
    if (same) same.push(item);
    else groups.set(key, [item]);
  }
  return [...groups.values()];
}

function firstLine({ error }: Failed): string {
  return error?.message.split('\n', 1)[0] ?? '';
}
