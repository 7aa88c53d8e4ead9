import { inspect } from 'node:util';

/** Clamps to 0-100. NaN and other non-numbers keep the last value, because reporting progress must never fail a job. */
export function percentOf(reported: unknown, last: number): number {
  const percent = typeof reported === 'string' ? parseFloat(reported) : reported;
  return typeof percent !== 'number' || Number.isNaN(percent) ? last : Math.min(100, Math.max(0, percent));
}

/** Converts any value to a line for the job's log. Never throws. */
export function lineOf(value: unknown, maxLength: number): string {
  const line = typeof value === 'string' ? value : describe(value);
  return line.slice(0, maxLength).toWellFormed();
}

function describe(value: unknown): string {
  try {
    return value instanceof Error ? String(value) : inspect(value, { breakLength: Infinity, compact: true });
  } catch {
    return '(a value that cannot be read)';
  }
}
