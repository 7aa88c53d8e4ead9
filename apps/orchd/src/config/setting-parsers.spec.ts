import { expect, it } from '@jest/globals';
import { BadSetting } from '@orchd/storage/internal';
import { redactPaths, tokens } from './setting-parsers.js';

const [A, B] = ['a1b2c3d4e5f6a7b8', 'bbbbbbbbbbbbbbbb=='];

it.each([',', ' , ', '\n', '\r\n', '\r', ',\n\n'])('tokens can be separated by %j', (separator) => {
  expect(tokens(`${A}${separator}ada@shop:read+operate:${B}`)).toEqual([A, { name: 'ada@shop', scopes: ['read', 'operate'], token: B }]);
});

it.each([`ada:${A}`, `ada::${A}`, `:read:${A}`, `ada:write:${A}`, `ada:${A}:read`, `${A},`, `${A},ada:read:${A}`])(
  'the tokens %j are rejected without being shown',
  (text) => {
    expect(() => tokens(text)).toThrow(BadSetting);
    expect(() => tokens(text)).not.toThrow(A);
  },
);

it('any sequence of the parts of a token list is either parsed or rejected as a bad setting', () => {
  const parts = [A, 'read', ':', '+', ',', '\n'];
  for (let n = 0; n < parts.length ** 5; n++) {
    const text = [...n.toString(parts.length)].map((digit) => parts[Number(digit)]).join('');
    try {
      for (const token of tokens(text)) expect(typeof token === 'string' ? token : token.token).toMatch(/^[^:,\s]{16,}$/);
    } catch (error) {
      if (!(error instanceof BadSetting)) throw error;
    }
  }
});

it('redact paths are a list, and a path in another syntax is rejected', () => {
  expect(redactPaths('password, users.*.email')).toEqual(['password', 'users.*.email']);
  for (const text of ['$.password', 'users[0]', 'a..b', 'a,', 'pass*']) expect(() => redactPaths(text)).toThrow(BadSetting);
});
