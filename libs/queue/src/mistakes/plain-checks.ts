// Threads and processes load this file, so it cannot use the option checks of the storage package.
import { inspect } from 'node:util';
import { invalidArgument } from './invalid-argument.js';

/** This is `LIMITS.durationMs` (100 years). */
export const MAX_WAIT_MS = 3_155_760_000_000;

/** An option that is undefined counts as omitted. */
export function namesWithValues(options: object): string[] {
  return Object.entries(options).flatMap(([name, value]) => (value === undefined ? [] : name));
}

export function checkInteger(field: string, value: number | undefined, min: number, max: number): void {
  if (value === undefined || (Number.isInteger(value) && value >= min && value <= max)) return;
  throw invalidArgument(field, `must be an integer from ${min} to ${max}, not ${shown(value)}`);
}

export function shown(value: unknown): string {
  return inspect(value, { depth: -1, maxStringLength: 40 });
}
