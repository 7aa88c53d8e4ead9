import { isUtf8 } from 'node:buffer';
import type { FastifyInstance } from 'fastify';
import { safeParse } from 'secure-json-parse';
import { HttpProblem } from '@orchd/api';
import { jsonMistake } from './json-mistake.js';

/** Parsing this many parts blocks all other requests for 0.25 s, or 1.5 s in the worst case. */
const MAX_PARTS = 1_000_000;
const [QUOTE, BACKSLASH, COLON, OPEN_ARRAY, OPEN_OBJECT] = [...'"\\:[{'].map((character) => character.charCodeAt(0));

/**
 * Accepts only `application/json` in UTF-8. An empty body counts as no body, because many clients send the content type with every
 * request. Keys that could pollute a prototype (`__proto__`) are rejected at any depth.
 */
export function acceptOnlyJson(server: FastifyInstance): void {
  server.removeAllContentTypeParsers();
  server.addContentTypeParser('application/json', { parseAs: 'buffer' }, ({ headers }, body, done) => {
    try {
      done(null, parse(body as Buffer, headers['content-encoding']));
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
