/**
 * Suggests a valid name for a schedule, such as `Europe.Berlin` for `Europe/Berlin`, or returns an empty string. A name is part of the ids
 * of its jobs, which cannot contain a slash. No character becomes a hyphen, because `Etc/GMT+1` would then replace the schedule of
 * `Etc/GMT-1`.
 */
export function nameAdvice(name: string, pattern: RegExp): string {
  const valid = name.replaceAll('/', '.').replaceAll(/[ +@]/g, '_');
  return pattern.test(valid) ? `. Use '${valid}' instead` : '';
}
