import type { ErrorGroupDto } from '../monitoring/stats.dto.js';
import { maskText } from './masking.js';

const WILDCARD = '…';

type Group = Pick<ErrorGroupDto, 'queue' | 'type' | 'error'>;

/**
 * Returns the filter that selects the jobs of an error group. A job that also fits a more specific group belongs to that one.
 *
 * @param all every loaded group of the same list, including those that are not shown
 */
export function errorFilter({ queue, type, error }: Group, all: readonly Group[]): Group & { readonly except_error: string[] } {
  const pattern = patternOf(error);
  const others = all.filter((other) => other.queue === queue && other.type === type).map((other) => patternOf(other.error));
  return { queue, type, error: pattern, except_error: [...new Set(others)].filter((other) => isMoreSpecific(other, pattern)) };
}

/** The filter appears in URLs and commands, so a wildcard replaces any credential. */
function patternOf(error: string): string {
  return maskText(error, WILDCARD);
}

/** Whether both patterns may match the same error, and `other` leaves less of it open. */
function isMoreSpecific(other: string, pattern: string): boolean {
  const [parts, otherParts] = [pattern.split(WILDCARD), other.split(WILDCARD)];
  if (parts.length === 1) return false;
  const [start, otherStart, end, otherEnd] = [parts[0]!, otherParts[0]!, parts.at(-1)!, otherParts.at(-1)!];
  if (otherParts.length === 1) return other.startsWith(start) && other.endsWith(end) && other.length >= parts.join('').length;
  const mayOverlap = (start.startsWith(otherStart) || otherStart.startsWith(start)) && (end.endsWith(otherEnd) || otherEnd.endsWith(end));
  return mayOverlap && otherParts.join('').length > parts.join('').length;
}
