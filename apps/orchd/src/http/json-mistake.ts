import { printParseErrorCode, visit } from 'jsonc-parser';

interface Mistake {
  readonly code: string;
  readonly offset: number;
  readonly line: number;
  readonly column: number;
}

/** Common mistakes in JSON, recognized by how they start. */
const COMMON_MISTAKES: readonly (readonly [pattern: RegExp, what: string])[] = [
  [/^-?(NaN|Infinity)\b/, 'NaN or Infinity, which JSON does not allow: send null or a string'],
  [/^(None|True|False|undefined)\b/, 'a Python or JavaScript literal: JSON uses null, true and false'],
  [/^(\/\/|\/\*|#)/, 'a comment, which JSON does not allow'],
  [/^```/, 'a Markdown fence: send only the text between the fences'],
  [/^'/, 'a single quote: JSON uses double quotes'],
  [/^[\u2018-\u201f\u00ab\u00bb]/, 'a typographic quote: JSON uses "'],
];
const IN_STRINGS: Readonly<Record<string, string>> = {
  UnexpectedEndOfString: 'a string that is not closed on the same line',
  InvalidCharacter: 'a control character in a string: escape it with a backslash',
  InvalidEscapeCharacter: 'an invalid escape in a string: double the backslash',
  InvalidUnicode: 'an invalid \\u escape in a string',
};
/** Only a few characters are quoted, because the input may contain secrets and responses get logged. */
const MAX_QUOTED = 8;

/** Describes the location and the kind of the first syntax error in invalid JSON. */
export function jsonMistake(body: string): string {
  const text = body.replace(/^\ufeff/, '');
  const mistake = firstMistake(text);
  if (mistake === null) return 'must be valid JSON';
  return `must be JSON: line ${mistake.line}, column ${mistake.column} has ${found(text, mistake)}`;
}

function found(text: string, { code, offset }: Mistake): string {
  const rest = text.slice(offset, offset + 16);
  if (rest.trim() === '') return 'an unexpected end of input';
  const inString = IN_STRINGS[code];
  if (inString !== undefined) return inString;
  const known = COMMON_MISTAKES.find(([pattern]) => pattern.test(rest));
  if (known) return known[1];
  if (/^[\]}]/.test(rest) && /,\s*$/.test(text.slice(Math.max(0, offset - 100), offset))) return 'a closing bracket after a trailing comma';
  const shown = JSON.stringify([...rest].slice(0, MAX_QUOTED).join(''));
  return code === 'EndOfFileExpected' ? `extra text after the JSON value: ${shown}` : shown;
}

/** Returns null if no mistake is found. */
function firstMistake(text: string): Mistake | null {
  let first: Mistake | null = null;
  const stop = new Error('found');
  try {
    visit(
      text,
      {
        onError: (code, offset, _length, line, character) => {
          first = { code: printParseErrorCode(code), offset, line: line + 1, column: character + 1 };
          throw stop;
        },
      },
      { disallowComments: true },
    );
  } catch (error) {
    // Thousands of opening brackets overflow the parser's stack.
    if (error !== stop && !(error instanceof RangeError)) throw error;
  }
  return first;
}
