import { LIMITS, type ListQuery } from '@orchd/storage';
import { invalidField, invalidFields } from './http-problem.js';

type Query = Readonly<Record<string, unknown>>;

const LONGEST_WAIT_MS = 60_000;
const LONGEST_TEXT = 500;

/** A page of jobs, and the filters that the call has; their values are checked by the storage. */
export function readPage({ limit, ...filters }: Query, names: readonly (keyof ListQuery)[]): ListQuery {
  refuseFields(filters, 'is not a parameter of this call', names);
  return { ...filters, limit: limit === undefined ? undefined : wholeNumber('limit', limit, 1, LIMITS.list) };
}

/** Ms. Other parameters are ignored: some clients add one against caches. */
export function readWait({ wait_ms }: Query): number {
  return wait_ms === undefined ? 0 : wholeNumber('wait_ms', wait_ms, 0, LONGEST_WAIT_MS);
}

/** How long a list may look for matches, ms. */
export function readPatience(text: unknown): Pick<ListQuery, 'patienceMs'> {
  return text === undefined ? {} : { patienceMs: wholeNumber('patience_ms', text, 0, LONGEST_WAIT_MS) };
}

/** What is looked for in the errors, types and ids of jobs. */
export function readText(text: unknown): string {
  if (typeof text === 'string' && text !== '' && text.length <= LONGEST_TEXT) return text;
  throw invalidField('text', `must be a text of 1..${LONGEST_TEXT} characters`);
}

/** A field that is overlooked could have been meant to restrict the call: `?for=60` for a pause, a filter for a redrive. */
export function refuseFields(given: unknown, problem = 'is not a parameter of this call', but: readonly string[] = []): void {
  const names = Object.keys(given ?? {}).filter((name) => !but.includes(name));
  if (names.length > 0) throw invalidFields(new Map(names.map((name) => [name, problem])));
}

/** In decimal digits, as a query carries it; given twice it is a list. */
export function wholeNumber(name: string, text: unknown, min: number, max: number): number {
  const value = typeof text === 'string' && /^[0-9]{1,16}$/.test(text) ? Number(text) : NaN;
  if (value >= min && value <= max) return value;
  throw invalidField(name, `must be an integer ${min}..${max}`);
}
