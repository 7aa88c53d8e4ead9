import { inspect } from 'node:util';
import { withoutValues } from '../logging/error-values.js';
import { isConnection, isResponse, responseData } from './library-objects.js';

/** Clamps to 0-100. NaN and other non-numbers keep the last value, because reporting progress must never fail a job. */
export function percentOf(reported: unknown, last: number): number {
  const percent = typeof reported === 'string' ? parseFloat(reported) : reported;
  return typeof percent !== 'number' || Number.isNaN(percent) ? last : Math.min(100, Math.max(0, percent));
}

/** Whether the value is of the wrong kind. NaN from `0 / 0` and an omitted percentage are ordinary, so they do not count. */
export function isNotPercent(reported: unknown): boolean {
  return typeof reported !== 'number' && reported != null && percentOf(reported, -1) < 0;
}

/** Converts any value to a line for the job's log. Never throws. */
export function lineOf(value: unknown, maxLength: number): string {
  return textOf(value).slice(0, maxLength).toWellFormed();
}

/** Returns a string unchanged, and describes any other value. Never throws. */
export function textOf(value: unknown): string {
  if (typeof value === 'string') return value;
  try {
    if (value instanceof Error) return withoutValues(String(value));
    const data = isResponse(value) ? responseData(value) : value;
    return isConnection(data) ? '(a stream or a connection)' : inspect(data, { breakLength: Infinity, compact: true });
  } catch {
    return '(a value that cannot be read)';
  }
}
