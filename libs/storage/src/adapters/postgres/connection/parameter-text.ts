/** Matches a control character, which JSON escapes in a way that an array literal does not understand. */
const CONTROL_CHARACTER = /[^ -\uffff]/;

/** Returns a parameter in PostgreSQL's text format. Statements take strings, numbers, booleans, null and arrays of them. */
export function parameterText(value: unknown): string | null {
  if (Array.isArray(value)) return `{${value.map(elementText).join()}}`;
  return (value as string | number | boolean | null | undefined)?.toString() ?? null;
}

function elementText(value: unknown): string {
  return typeof value === 'string' ? quoted(value) : (parameterText(value) ?? 'NULL');
}

/**
 * An array literal escapes only quotes and backslashes. JSON does the same unless the string has a control character or a lone surrogate,
 * and `JSON.stringify` is several times faster than `replace` on a payload that is full of quotes.
 */
function quoted(text: string): string {
  if (text.isWellFormed() && !CONTROL_CHARACTER.test(text)) return JSON.stringify(text);
  return `"${text.replace(/["\\]/g, '\\$&')}"`;
}
