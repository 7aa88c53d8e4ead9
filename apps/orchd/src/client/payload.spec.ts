import { describe, expect, it } from '@jest/globals';
import { decodeText } from '../cli/input.js';
import { parsePayload } from './payload.js';

const JSON_TEXT = '{"name":"Zoë Müller"}';

describe('a payload file', () => {
  it.each([
    ['UTF-8', Buffer.from(JSON_TEXT)],
    ['UTF-8 with a byte order mark', Buffer.from(`\ufeff${JSON_TEXT}`)],
    ['UTF-16LE', Buffer.from(`\ufeff${JSON_TEXT}`, 'utf16le')],
    ['UTF-16BE', Buffer.from(`\ufeff${JSON_TEXT}`, 'utf16le').swap16()],
  ])('is read in %s', (_, bytes) => {
    expect(decodeText(bytes, 'payload')).toBe(JSON_TEXT);
  });

  it.each([
    ['Windows-1252', Buffer.from(JSON_TEXT, 'latin1')],
    ['UTF-16 without a byte order mark', Buffer.from('{"a":1}', 'utf16le')],
  ])('is rejected in %s', (_, bytes) => {
    expect(() => decodeText(bytes, 'payload')).toThrow('must be UTF-8');
  });
});

describe('a payload', () => {
  it.each([
    '[{"a":1},{"a":{"a":2},"b":"a"}]',
    '{"a":"{\\"a\\":12345678901234567890","b":"\\\\"}',
    '[9007199254740992,100000000000000000000000,-0,0e-999,1.50,1E3,0.10000000000000001]',
  ])('is accepted when nothing is lost: %s', async (json) => {
    expect(await parsePayload(json)).toEqual(JSON.parse(json));
  });

  it.each([
    ['{"id":9007199254740993}', '9007199254740993 does not fit'],
    ['[-1e999]', 'does not fit'],
    ['[1e-999]', 'does not fit'],
    ['{"to":"a","cc":{},"t\\u006f":"b"}', 'appears twice'],
    ["{'a':1}", 'payload: must be JSON: line 1, column 2 has a single quote'],
    ['job.json', 'read a file with - < FILE'],
  ])('is rejected: %s', async (json, problem) => {
    await expect(parsePayload(json)).rejects.toThrow(problem);
  });
});
