import { InvalidArgumentError, type JobRecord } from '@orchd/storage/core';
import { parseStored } from '../job/job.js';
import type { JobTest } from './job-filter.js';

const MAX_TEXT_LENGTH = 500;
/** What the API puts in place of a masked value. Otherwise, a search for "Ted" would find every job that has one. */
const MASKS: readonly unknown[] = ['[redacted]', '[secret]'];

/** How many bytes of payloads and results a search aims to read at once, and tests before it yields to the event loop. */
export const STEP_BYTES = 2 ** 20;
/** A page that follows small jobs can be far larger than planned, so the storage cuts it short at this size. */
export const MAX_PAGE_BYTES = 2 * STEP_BYTES;
export const FIRST_PAGE_SIZE = 4;
const MAX_PAGE_SIZE = 128;

/** Returns the test for `JobSearch.payload`. The text is personal data, so errors must not quote it. */
export function payloadTest(text: string, mask: (payload: unknown, type: string) => unknown = (payload) => payload): JobTest {
  if (typeof text !== 'string' || text.trim() === '' || text.length > MAX_TEXT_LENGTH) {
    throw new InvalidArgumentError('payload', `must be a non-blank string of at most ${MAX_TEXT_LENGTH} characters`);
  }
  const wanted = fold(text.trim());
  const pasted = withoutPunctuation(text);
  const number = Number(text.replace(/(?<=\d),\s*$/, ''));
  const quoted = pasted === literalOf(pasted) ? undefined : fold(literalOf(pasted));
  // The text counts both as it is and as pasted JSON, because a value can itself contain quotes, commas and braces.
  const fields = [...fieldsIn(text, unquoted), ...fieldsIn(pasted, literalOf)];
  const isField = (name: string, value: unknown): boolean =>
    fields.some(([wantedName, whole]) => {
      if (wantedName !== name) return false;
      return typeof value === 'number' ? whole.trim() !== '' && value === Number(whole) : unquoted(fold(String(value))) === unquoted(whole);
    });
  const matches = (name: string | null, value: unknown): boolean => {
    if (MASKS.includes(value)) return false;
    const folded = typeof value === 'string' ? fold(value) : undefined;
    if (folded === undefined ? value === number : folded.includes(wanted) || folded === quoted) return true;
    return name !== null && fields.length > 0 && isField(fold(name), value);
  };
  // A shortcut that tested the raw JSON first would reveal masked values through timing.
  return (job) => someValue(mask(parseStored(job.payload), job.type), matches);
}

/** Sizes a page by the previous one. Sizes are powers of two, so that cursors do not reveal the exact length of masked values. */
export function nextPageSize(size: number, previous: readonly JobRecord[]): number {
  if (previous.length === 0) return size;
  const average = previous.reduce((sum, job) => sum + approximateBytes(job), 0) / previous.length;
  const fitting = Math.min(STEP_BYTES / average, 2 * size, MAX_PAGE_SIZE);
  return 2 ** Math.floor(Math.log2(Math.max(fitting, 1)));
}

export function approximateBytes({ payload, result }: JobRecord): number {
  return payload.length + (result?.length ?? 0);
}

/** Returns each way to read the text as `name:value`, because both a name and a value can contain colons. */
function fieldsIn(text: string, read: (part: string) => string): (readonly [name: string, value: string])[] {
  return Array.from(text.matchAll(/:/g), ({ index }) => [fold(read(text.slice(0, index))), fold(read(text.slice(index + 1)))]);
}

/** Removes what surrounds a line of JSON or of a logged object, and the backslashes that a JSON log line adds to its quotes. */
function withoutPunctuation(text: string): string {
  const line = text
    .trim()
    .replace(/,$/, '')
    .replace(/^\{|\}$/g, '')
    .trim();
  return line.startsWith('\\"') ? line.replaceAll(/\\(["\\])/g, '$1') : line;
}

/** Reads a string in double or single quotes. Any other text is only trimmed. */
function literalOf(text: string): string {
  const [, quote, inner] = /^(["'])(.*)\1$/s.exec(text.trim()) ?? [];
  if (inner === undefined) return text.trim();
  try {
    return quote === '"' ? (JSON.parse(text) as string) : inner;
  } catch {
    return inner;
  }
}

function unquoted(text: string): string {
  return text.trim().replace(/^"(.*)",?$/s, '$1');
}

function fold(text: string): string {
  return text.normalize().toUpperCase();
}

/** Tests the primitive values, without recursion because a payload can be deeper than the call stack. Items have their array's name. */
function someValue(payload: unknown, test: (name: string | null, value: unknown) => boolean): boolean {
  const pending: [name: string | null, value: unknown][] = [[null, payload]];
  while (pending.length > 0) {
    const [name, value] = pending.pop()!;
    if (Array.isArray(value)) for (const item of value) pending.push([name, item]);
    else if (typeof value === 'object' && value !== null) for (const entry of Object.entries(value)) pending.push(entry);
    else if (test(name, value)) return true;
  }
  return false;
}
