import { expect, it } from '@jest/globals';
import { describePattern } from './pattern-wording.js';
import { checkPattern, NAME_PATTERN, QUEUE_PATTERN, SCHEDULE_PATTERN, TYPE_PATTERN } from './value-checks.js';

it.each([
  [TYPE_PATTERN, 'up to 128 ASCII letters, digits and the characters _ . : - (no spaces), starting with a letter'],
  [SCHEDULE_PATTERN, 'up to 94 ASCII letters, digits and the characters _ . : - (no spaces), starting with a letter or digit'],
  [QUEUE_PATTERN, 'up to 64 ASCII letters, digits and the characters _ - (no spaces), starting with a letter or digit'],
  [/^[A-Za-z0-9_.-]{1,64}$/, 'up to 64 ASCII letters, digits and the characters _ . - (no spaces)'],
  [NAME_PATTERN, '1..255 printable ASCII characters'],
])('explains %s in words', (pattern, words) => {
  expect(() => checkPattern('name', 'my r\u00e9port', pattern)).toThrow(`name: must be a string of ${words}`);
});

it('quotes any other pattern', () => {
  expect(describePattern('^a|b$')).toBe('a string that matches ^a|b$');
});
