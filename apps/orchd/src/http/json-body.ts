import { HttpProblem } from '@orchd/api/internal';
import type { FastifyInstance } from 'fastify';
import { printParseErrorCode, visit } from 'jsonc-parser';
import { isUtf8 } from 'node:buffer';
import { safeParse } from 'secure-json-parse';

declare module 'fastify' {
  interface FastifyRequest {
    /** The API needs the original digits to detect an integer that parsing has rounded. */
    rawBody: Buffer | undefined;
  }
}

/** Parsing this many parts blocks all other requests for 0.25 s, or 1.5 s in the worst case. */
const MAX_PARTS = 1_000_000;
const [QUOTE, BACKSLASH, COLON, OPEN_ARRAY, OPEN_OBJECT] = [...'"\\:[{'].map((character) => character.charCodeAt(0));

/**
 * Accepts only `application/json` in UTF-8. An empty body counts as no body, because many clients send the content type with every
 * request. Keys that could pollute a prototype (`__proto__`) are rejected at any depth.
 */
export function acceptOnlyJson(server: FastifyInstance): void {
  // Fastify rejects malformed parameters, such as the `; utf-8` of many Java clients. orchd uses no parameter.
  server.addHook('onRequest', ({ raw: { headers } }, _reply, done) => {
    if (headers['content-type']?.includes(';')) headers['content-type'] = headers['content-type'].split(';', 1)[0];
    done();
  });
  server.decorateRequest('rawBody');
  server.removeAllContentTypeParsers();
  server.addContentTypeParser('application/json', { parseAs: 'buffer' }, (request, body, done) => {
    request.rawBody = body as Buffer;
    try {
      done(null, parse(body as Buffer, request.headers['content-encoding']));
    } catch (error) {
      done(error as Error);
    }
  });
  // Many tools send some other content type with a request that has no body.
  server.addContentTypeParser('*', ({ headers }, _payload, done) => {
    if (headers['content-length'] === '0') return done(null);
    done(new HttpProblem('unsupported_media_type', 'the content type must be application/json'));
  });
}

function parse(body: Buffer, encoding = 'identity'): unknown {
  if (encoding !== 'identity') throw new HttpProblem('unsupported_media_type', 'the body must not be encoded (Content-Encoding)');
  if (body.length === 0) return undefined;
  if (!isUtf8(body)) throw malformed('must be UTF-8');
  // Every part takes at least two bytes.
  if (body.length > 2 * MAX_PARTS && hasMoreParts(body, MAX_PARTS))
    throw new HttpProblem('payload_too_large', `the body must not contain more than ${MAX_PARTS} arrays, objects and fields`);
  const text = body.toString();
  const value: unknown = safeParse(text);
  if (value === undefined) throw malformed(jsonMistake(text));
  if (value === null && text.includes('{')) throw malformed('must not have the key __proto__, or prototype in constructor');
  return value;
}

/** Counts arrays, objects and fields. Each costs the parser up to 1.5 µs, and 16 MiB can hold five million of them. */
export function hasMoreParts(json: Uint8Array, max: number): boolean {
  let parts = 0;
  let inString = false;
  for (let at = 0; at < json.length; at++) {
    const byte = json[at];
    if (inString && byte === BACKSLASH) at++;
    else if (byte === QUOTE) inString = !inString;
    else if (!inString && (byte === COLON || byte === OPEN_ARRAY || byte === OPEN_OBJECT) && ++parts > max) return true;
  }
  return false;
}

function malformed(problem: string): HttpProblem {
  return new HttpProblem('malformed_request', `body: ${problem}`, { fields: { body: problem } });
}

interface Mistake {
  readonly code: string;
  readonly offset: number;
  readonly line: number;
  readonly column: number;
}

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
