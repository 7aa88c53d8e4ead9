// Writes and reads the limits, rates and durations of forms. The server checks the ranges.
import type { RateDto } from '@orchd/api';
import { durationText, readDuration } from '../data/duration-text.js';
import { invalidField } from './form.js';

export const NO_LIMIT = 'none';

export function settingText(value: number | RateDto | null): string {
  if (value === null) return NO_LIMIT;
  if (typeof value === 'number') return String(value);
  return `${value.jobs}/${durationText(value.per_ms)}`;
}

/** Returns undefined for an empty field, and null for one that removes the limit. */
export function parseLimit<T>(field: string, text: string, parse: (field: string, text: string) => T): T | null | undefined {
  if (text === '') return undefined;
  return text.toLowerCase() === NO_LIMIT ? null : parse(field, text);
}

export function parseRate(field: string, text: string): RateDto {
  const [, jobs, period] = /^(\d+) *\/ *(.+)$/.exec(text) ?? [];
  if (jobs === undefined || period === undefined) throw invalidField(field, `Write jobs and a period, such as 10/1s, or ${NO_LIMIT}.`);
  return { jobs: parseCount(field, jobs), per_ms: parseDuration(field, /^\d/.test(period) ? period : `1${period}`) };
}

/** A longer number could become Infinity, which JSON would send as null, meaning no limit. */
export function parseCount(field: string, text: string): number {
  if (!/^\d{1,12}$/.test(text)) throw invalidField(field, 'Write a whole number, such as 10.');
  return Number(text);
}

export function parseDuration(field: string, text: string): number {
  const ms = readDuration(field, text);
  if (ms === undefined) throw invalidField(field, 'Write the time with the units ms, s, m, h or d, such as 10m or 1h30m.');
  return ms;
}
