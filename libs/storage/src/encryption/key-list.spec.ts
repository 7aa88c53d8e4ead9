import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { inspect } from 'node:util';
import { resolveEncryptionKeys, type StorageSettings } from '../settings/storage.settings.js';
import { unusedSettingWarnings } from '../settings/unused-settings.js';
import { idOf, KEY_A as A, KEY_B as B } from './keys.fixture.js';

const directory = mkdtempSync(join(tmpdir(), 'orchd-keys-'));
afterAll(() => rmSync(directory, { recursive: true }));

function fromFile(content: string | Buffer): NodeJS.ProcessEnv {
  writeFileSync(join(directory, 'keys'), content);
  return { ORCHD_ENCRYPTION_KEYS_FILE: join(directory, 'keys') };
}

/** Also asserts that the error contains no part of a key. */
function rejection(encryptionKeys: unknown, env: NodeJS.ProcessEnv = {}): string {
  try {
    resolveEncryptionKeys({ encryptionKeys } as StorageSettings, env);
  } catch (error) {
    expect(error).toMatchObject({ code: 'invalid_argument' });
    for (const key of [A, B]) expect(inspect(error)).not.toContain(key.slice(8, 20));
    return (error as Error).message;
  }
  return 'accepted';
}

it.each(
  Object.entries({
    commas: `${A},${B}`,
    'spaces around commas': ` ${A} , ${B} `,
    spaces: `${A} ${B}`,
    'one key on each line': `${A}\n\n${B}\n`,
    'a comma at the end of a line': `${A},\n${B}\n`,
    'a byte order mark and CRLF': `\ufeff${A}\r\n${B}\r\n`,
    'quotes around the list': `"${A},${B}"`,
    'quotes around each key': `"${A}", "${B}"`,
    'quoted lines': `'${A}'\n'${B}'\n`,
    'Base64url without padding': [A, B].map((key) => Buffer.from(key, 'base64').toString('base64url')).join(),
  }),
)('reads keys with %s from a variable, a file and an option', (_form, text) => {
  const lists = [
    resolveEncryptionKeys({}, { ORCHD_ENCRYPTION_KEYS: text }),
    resolveEncryptionKeys({}, fromFile(text)),
    resolveEncryptionKeys({ encryptionKeys: [text] }, {}),
  ];
  for (const keys of lists) expect(keys.map(idOf)).toEqual([idOf(A), idOf(B)]);
});

it('has no keys by default, with none alone, or with an empty array', () => {
  expect(resolveEncryptionKeys({}, {})).toEqual([]);
  expect(resolveEncryptionKeys({}, { ORCHD_ENCRYPTION_KEYS: 'None' })).toEqual([]);
  expect(resolveEncryptionKeys({ encryptionKeys: [] }, {})).toEqual([]);
  expect(resolveEncryptionKeys({ encryptionKeys: ['NONE', A] }, {})).toEqual(['none', A]);
});

it.each([
  ['an unset variable in the array', [undefined], 'encryptionKeys: is empty'],
  ['an unset first variable', [undefined, A], 'entry 1 is empty'],
  ['an unset second variable', [A, ''], 'entry 2 is empty'],
  ['an unset variable in a template', ['undefined'], 'must be 32 bytes in Base64'],
  ['none after a key', [A, 'none'], 'entry 2 is none'],
  ['a key that lacks a character', [A, B.slice(1)], 'entry 2 must be 32 bytes in Base64'],
  ['a key in hex', [Buffer.from(A, 'base64').toString('hex')], 'openssl rand -base64 32'],
  ['a Buffer', [Buffer.from(A, 'base64')], 'encryptionKeys: '],
  ['a semicolon', [`${A};${B}`], 'must be 32 bytes in Base64'],
])('rejects %s', (_what, keys, message) => expect(rejection(keys)).toContain(message));

it('never takes an empty, missing or ambiguous source for "no keys"', () => {
  expect(rejection(undefined, { ORCHD_ENCRYPTION_KEYS: '' })).toContain('is empty');
  expect(rejection(undefined, { ORCHD_ENCRYPTION_KEYS: '""' })).toContain('is empty');
  expect(rejection(undefined, { ORCHD_ENCRYPTION_KEYS_FILE: '' })).toContain('is empty');
  expect(rejection(undefined, fromFile('\n'))).toContain('empty file');
  expect(rejection(undefined, fromFile(Buffer.from(`\ufeff${A}\r\n`, 'utf16le')))).toContain('Save it as UTF-8');
  expect(rejection(undefined, { ORCHD_ENCRYPTION_KEYS_FILE: A })).toContain('must name a file that can be read');
  expect(rejection(undefined, { ...fromFile(A), ORCHD_ENCRYPTION_KEYS: B })).toContain('cannot be combined');
});

it('warns, without a key, if the option overrides the variable', () => {
  const env = { ORCHD_ENCRYPTION_KEYS: `${A}, ${B}` };
  const warning = 'ORCHD_ENCRYPTION_KEYS has no effect: the option encryptionKeys is set in code and takes precedence';
  expect(unusedSettingWarnings({ encryptionKeys: [A, B] }, env)).toEqual([]);
  for (const encryptionKeys of [[B, A], ['none']]) expect(unusedSettingWarnings({ encryptionKeys }, env)).toEqual([warning]);
});

it('reads the variable if the option is an empty array', () => {
  const env = { ORCHD_ENCRYPTION_KEYS: A };
  expect(resolveEncryptionKeys({ encryptionKeys: [] }, env)).toEqual([A]);
  expect(unusedSettingWarnings({ encryptionKeys: [] }, env)).toEqual([]);
});

it.each([
  ['UTF-16', Buffer.from(`\ufeff${A}\r\n`, 'utf16le')],
  ['UTF-16', Buffer.from(`\ufeff${A}\r\n`, 'utf16le').swap16()],
  ['Comments', Buffer.from(`# since March\n${A}\n`)],
  ['Comments', Buffer.from(`${A} #new\n${B} #old\n`)],
])('reports the cause "%s" for a key file, instead of advising a new key', (cause, content) => {
  expect(rejection(undefined, fromFile(content))).toContain(cause);
  expect(rejection(undefined, fromFile(content))).not.toContain('openssl');
});
