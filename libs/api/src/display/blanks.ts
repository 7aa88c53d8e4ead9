// A blank is a position in an error at which the jobs of a group can have different values.
import type { BlankDto } from '../monitoring/stats.dto.js';

/** A blank with more values than this holds ids, which do not distinguish faults. */
export const MAX_VALUES = 5;

/** Adds up the jobs of equal values, and sorts the most frequent value first. */
export function toBlank(values: BlankDto['values']): BlankDto {
  const sums = new Map<string, number>();
  for (const { text, jobs } of values) sums.set(text, jobs + (sums.get(text) ?? 0));
  const sorted = Array.from(sums, ([text, jobs]) => ({ text, jobs })).sort((a, b) => b.jobs - a.jobs);
  return { values: sorted.length > MAX_VALUES ? [] : sorted };
}

/** Combines the blanks of two sets of jobs. A blank has no values unless they are known for both sets, so its counts cover every job. */
export function addBlanks(total: readonly BlankDto[] | undefined, more: readonly BlankDto[]): readonly BlankDto[] {
  if (total === undefined) return more;
  return total.map(({ values }, index) => {
    const others = more[index]?.values ?? [];
    return toBlank(values.length > 0 && others.length > 0 ? [...values, ...others] : []);
  });
}

/** Returns the blanks that show that the jobs may have different faults. */
export function mixedBlanks(blanks: readonly BlankDto[] = []): BlankDto[] {
  return blanks.filter(({ values }) => values.length > 1);
}
