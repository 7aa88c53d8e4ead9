import { expect, it } from '@jest/globals';
import { createHash } from 'node:crypto';
import { brotliCompressSync, deflateSync, gzipSync, zstdCompressSync } from 'node:zlib';
import { bytesToRead, KEPT_BYTES, responseText } from './response-text.js';

const TEXT = 'Crème brûlée';
const CODINGS = [
  ['gzip', gzipSync],
  ['Deflate', deflateSync],
  ['br', brotliCompressSync],
  ['zstd', zstdCompressSync],
] as const;

it.each(CODINGS)('decompresses %s, and then applies the charset', async (coding, compress) => {
  const headers = { 'content-encoding': coding, 'content-type': 'text/html; Charset="ISO-8859-1"' };
  expect(await responseText(compress(Buffer.from(`${TEXT} \x80`, 'latin1')), headers)).toBe(`${TEXT} €`);
});

it.each(CODINGS)('keeps only the start of a long body in %s, even if its end is missing', async (coding, compress) => {
  const long = Array.from({ length: 10_000 }, (_, i) => createHash('sha256').update(String(i)).digest('hex')).join('');
  const sent = compress(long).subarray(0, bytesToRead({ 'content-encoding': coding }));
  expect(await responseText(sent, { 'content-encoding': coding })).toBe(long.slice(0, KEPT_BYTES));
  expect(await responseText(sent.subarray(0, 0), { 'content-encoding': coding })).toBe('');
});

it.each([
  {},
  { 'content-encoding': 'gzip' },
  { 'content-encoding': 'compress' },
  { 'content-type': 'text/plain; charset=unknown' },
  { 'content-type': 'text/plain; charset=US-ASCII' },
  { 'content-type': 'text/plain; charset=hz-gb-2312' },
])('reads a body as UTF-8 with the headers %j', async (headers) => {
  const text = `<meta charset="shift_jis"> ${TEXT}`;
  expect(await responseText(Buffer.from(text), headers)).toBe(text);
});
