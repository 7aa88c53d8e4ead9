import { findRoundedInteger } from './rounded-integer.js';

/** Matches the tokens of valid JSON that matter here: a string (with its colon if it is a key), a number or a brace. */
const TOKENS = /("[^"\\]*(?:\\.[^"\\]*)*")(\s*:)?|-?\d[\d.eE+-]*|[{}]/g;
/** A double that is printed with this many significant digits is read back unchanged. */
const DOUBLE_DIGITS = 17;

/**
 * Describes the first value of valid JSON that `JSON.parse` would silently lose: a number that does not fit in a double, or an earlier value
 * of a repeated key. The service cannot check this, because a client parses the text before it sends the request.
 *
 * @param onRounded receives each fraction that only loses its last digits, which its sender usually expects
 */
export function findJsonLoss(json: string, onRounded?: (value: number) => void): string | undefined {
  const rounded = findRoundedInteger(json);
  if (rounded) return doesNotFit(rounded.literal, rounded.path);
  const keysOfOpenObjects: Set<string>[] = [];
  for (const [token, string, colon] of json.matchAll(TOKENS)) {
    if (token === '{') keysOfOpenObjects.push(new Set());
    else if (token === '}') keysOfOpenObjects.pop();
    else if (string === undefined) {
      const value = Number(token);
      const digits = token.replace(/e.*|\D/gi, '').replace(/^0+|0+$/g, '');
      if (!Number.isFinite(value) || (value === 0 && digits !== '')) return doesNotFit(token);
      if (digits.length > DOUBLE_DIGITS && token.includes('.')) onRounded?.(value);
    } else if (colon !== undefined) {
      const keys = keysOfOpenObjects.at(-1)!;
      const key = JSON.parse(string) as string;
      if (keys.has(key)) return `the key ${string} appears twice in one object`;
      keys.add(key);
    }
  }
  return undefined;
}

function doesNotFit(literal: string, path = ''): string {
  return `the number ${literal.slice(0, 40)} does not fit in a double; send ${path === '' ? 'it' : JSON.stringify(path)} as a string`;
}
