// Finds the integers of a request body that a double cannot hold. The searches are loops, because the body's depth is not yet checked.
import { invalidField } from './http-problem.js';
import { findRoundedInteger, quoteLongIntegers } from '../display/index.js';
import { isJsonObject } from '../validation/check.js';

type Members = Record<string, unknown>;

export function isUnsafe(value: number): boolean {
  return Math.abs(value) > Number.MAX_SAFE_INTEGER;
}

/** Returns the name of a field that has a matching number. */
export function fieldWithNumber(body: unknown, matches: (value: number) => boolean): string | undefined {
  const pending: [name: string, value: unknown][] = [['body', body]];
  const isMatch = (value: unknown): boolean => typeof value === 'number' && matches(value);
  const visit = (name: string, value: unknown): void => {
    if (typeof value === 'object' || isMatch(value)) pending.push([name, value]);
  };
  for (let next = pending.pop(); next !== undefined; next = pending.pop()) {
    const [name, value] = next;
    if (isMatch(value)) return name;
    if (Array.isArray(value)) for (const item of value) visit(name, item);
    else if (isJsonObject(value)) for (const key of Object.keys(value)) visit(key, value[key]);
  }
  return undefined;
}

/** Rejects a body with an integer that parsing has rounded. */
export function assertExact(json: string): void {
  const path = findRoundedInteger(json)?.path;
  if (path === undefined) return;
  const name = path === '' || path.startsWith('[') ? `body${path}` : path;
  throw invalidField(name, 'is an integer that would be rounded. Send it as a string');
}

/**
 * Replaces the long integers of a parsed body with strings that have the digits of its JSON. The rest of the body stays, because the
 * application may have changed it on purpose.
 */
export function restoreDigits(body: unknown, json: string): void {
  const quoted = quoteLongIntegers(json);
  if (quoted.length === json.length) return;
  // Trimming removes a byte order mark, which the parsers of requests accept.
  const pending: [parsed: unknown, exact: unknown][] = [[body, JSON.parse(quoted.trim())]];
  for (let next = pending.pop(); next !== undefined; next = pending.pop()) {
    const [parsed, exact] = next;
    if (!hasMembers(parsed) || !hasMembers(exact)) continue;
    for (const key of Object.keys(parsed)) {
      const [value, digits] = [parsed[key], exact[key]];
      if (hasMembers(value)) pending.push([value, digits]);
      else if (typeof digits === 'string' && Number(digits) === value && isUnsafe(value)) parsed[key] = digits;
    }
  }
}

function hasMembers(value: unknown): value is Members {
  return typeof value === 'object' && value !== null;
}
