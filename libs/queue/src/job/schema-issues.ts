// Threads and processes load this file, so it must not import the storage package.
import { HIDDEN } from '../logging/error-values.js';
import { pathTo } from './json-text.js';

/** A problem that a schema has found. Valibot and ArkType add the value as it was checked, which can differ from the payload's. */
export interface Issue {
  readonly message?: string;
  readonly path?: readonly (PropertyKey | { readonly key: PropertyKey })[] | undefined;
  readonly input?: unknown;
  readonly data?: unknown;
}

/** A string ends at a quote after an even number of backslashes. A repeated alternative would exhaust the stack on a few megabytes. */
const QUOTED_OR_NUMBER = /"[^]*?(?<!\\)(?:\\\\)*"|-?\d+(?:\.\d+)?/g;
/** A shorter string without quotes would also match the words of the message. */
const MIN_BARE_LENGTH = 4;

/**
 * Returns the field of an issue, and its message without the rejected value. An error is stored with its job, where `redact` cannot find the
 * value again, and errors that differ only in their values belong together in the dashboard.
 *
 * @param root the start of the field, as in `payload.items[3].at`
 * @param whole the value that the schema was given, if it is known
 */
export function describeIssue(issue: Issue, root: string, whole?: unknown): [field: string, problem: string] {
  const { path = [], message = 'the schema gave no reason', input, data } = issue;
  const keys = Array.from(path, (segment) => (typeof segment === 'object' ? segment.key : segment));
  const field = keys.reduce<string>((parent, key) => (typeof key === 'number' ? `${parent}[${key}]` : pathTo(parent, String(key))), root);
  const values = [keys.reduce((parent, key) => (parent as Record<PropertyKey, unknown> | null)?.[key], whole), input, data];
  const literals = literalsIn(values);
  const bare = values.filter((value): value is string => typeof value === 'string' && value.length >= MIN_BARE_LENGTH);
  // Valibot does not escape the quotes inside a string.
  const unquoted = bare.reduce((text, value) => text.replaceAll(`"${value}"`, HIDDEN), String(message));
  const parts = unquoted.replace(QUOTED_OR_NUMBER, (token) => (literals.has(token) ? HIDDEN : token)).split(HIDDEN);
  return [field, parts.map((part) => bare.reduce((text, value) => text.replaceAll(value, HIDDEN), part)).join(HIDDEN)];
}

/** The JSON of every string and number in the values, at any depth. */
function literalsIn(values: readonly unknown[]): Set<string> {
  // A set visits the members that are added while it is iterated, and a cycle only once.
  const all = new Set(values);
  for (const value of all) if (typeof value === 'object' && value !== null) for (const inner of Object.values(value)) all.add(inner);
  return new Set([...all].filter((value) => typeof value === 'string' || typeof value === 'number').map((value) => JSON.stringify(value)));
}
