import { failureText } from '../handler/failure-text.js';
import { withoutValues } from './error-values.js';

it.each([
  ['Failed query: insert into t values ($1)\nparams: one,\ntwo', 'Failed query: insert into t values ($1)'],
  [String.raw`insert into t values ('it''s - a', 'b\'c') - no such table: t`, 'insert into t values ([value], [value]) - no such table: t'],
  [
    '\nInvalid `prisma.user.create()` invocation:\n\n{\n  pin: 1234\n\n}\n\nArgument `id` is missing.',
    '\nInvalid `prisma.user.create()` invocation:\n\nArgument `id` is missing.',
  ],
  ['invalid input syntax for type uuid: "a "b" c"', 'invalid input syntax for type uuid: [value]'],
  ['Key (email)=(a(b)@c) already exists.', 'Key (email)=([value]) already exists.'],
  ['POST https://ada:pw@host/a?page=2&api_key=k1 failed', 'POST https://ada:[value]@host/a?page=2&api_key=[value] failed'],
  ["failed: /* c */\n INSERT INTO t(a)\n values('x') - locked", 'failed: /* c */\n INSERT INTO t(a)\n values([value]) - locked'],
  ["update `t` set a = 'x' - Duplicate entry 'x' for key 'a'", "update `t` set a = [value] - Duplicate entry [value] for key 'a'"],
  ['"pin" with value "12a4" fails to match the required pattern', '"pin" with value [value] fails to match the required pattern'],
  ['a must be a `string` type, but the final value was: `{ "pin": 1 }`.', 'a must be a `string` type, but the final value was: [value]'],
  ['Command failed: psql postgres://ada:pw@host/db', 'Command failed: psql postgres://ada:[value]@host/db'],
  ['DETAIL: Failing row contains (1, secret).', 'DETAIL: Failing row contains ([value]).'],
])('removes the values from %j', (message, expected) => {
  expect(withoutValues(message)).toBe(expected);
});

it.each([
  "update failed for 'acme' in 'eu' - retry 3",
  "delete from bucket 'logs' failed - timeout",
  "Update failed - the user 'ada' is locked",
  "Update of 'ada' failed - try again",
  'select a plan - "pro" or "free"',
])('keeps %j', (message) => {
  expect(withoutValues(message)).toBe(message);
});

describe('a report that joins several messages', () => {
  const MESSAGES = [
    'invalid input syntax for type integer: "%"',
    'malformed array literal: "%"',
    'Key (email)=(%) already exists.',
    'Key (room)=(%) conflicts with existing key (room)=(%).',
    'Failing row contains (1, %).',
    "Duplicate entry '%' for key 'users.email'",
    "Incorrect integer value: '%' for column 'n' at row 1",
    '"pin" with value "%" fails to match the required pattern',
    'but the final value was: `NaN` (cast from the value `"%"`).',
  ];
  const VALUES = [
    's3cret',
    'a "s3cret" b',
    '"s3cret"',
    '{"a":"s3cret "}',
    '{\n  "a": "s3cret"\n}',
    "it's\ns3cret",
    'f(x). s3cret',
    ':). s3cret',
  ];
  const UNBALANCED = ['24" screen\ns3cret', '{"key": "s3cret', ':) s3cret :(', '` s3cret', '( s3cret'];
  const fill = (message: string, value: string) => message.replaceAll('%', value);

  it.each(MESSAGES)('keeps the words around %j', (message) => {
    const words = ' (in "prices.csv")\nrow 9: column "name" of relation "items" can\'t be `null` (see the manual).\nrow 31: ';
    for (const second of MESSAGES) {
      for (const value of VALUES) {
        const masked = withoutValues(`row 4: ${fill(message, value)}${words}${fill(second, 's3cret')} (last row)`);
        expect(masked).not.toContain('s3cret');
        expect(masked).toContain(words);
        expect(masked).toMatch(/^row 4: .* \(last row\)$/s);
        expect(withoutValues(masked)).toBe(masked);
      }
    }
  });

  it.each(MESSAGES)('hides a value with a stray delimiter in %j', (message) => {
    for (const value of UNBALANCED) {
      const masked = withoutValues(`${fill(message, value)} in row 4\n${fill(message, value)} in row 9`);
      expect(masked).not.toContain('s3cret');
      expect(masked).toMatch(/in row 4\n.*in row 9$/);
    }
  });

  it.each([
    ['Failed query: a\nparams: 1\nFailed query: b\nparams: 2', 'Failed query: a\nFailed query: b'],
    [
      '\nInvalid `a()` invocation:\n\n1\n\nNo a.\n\nInvalid `b()` invocation:\n\n2\n\nNo b.',
      '\nInvalid `a()` invocation:\n\nNo a.\n\nInvalid `b()` invocation:\n\nNo b.',
    ],
    [
      "insert into t values ('a') - t doesn't exist\ninsert into u values ('b') - locked",
      "insert into t values ([value]) - t doesn't exist\ninsert into u values ([value]) - locked",
    ],
    [String.raw`{"message":"malformed array literal: \"a\"","row":4}`, '{"message":"malformed array literal: [value]","row":4}'],
    [
      JSON.stringify(Array(2).fill('insert into t values ($1) - malformed array literal: "a"')),
      JSON.stringify(Array(2).fill('insert into t values ($1) - malformed array literal: [value]')),
    ],
    ['malformed array literal: "{"a","truncat', 'malformed array literal: [value]'],
  ])('keeps each reason of %j', (message, expected) => {
    expect(withoutValues(message)).toBe(expected);
  });
});

it('masks the copy of a message that Yup keeps in `errors`', () => {
  const message = 'but the final value was: `"s3cret"`.';
  expect(failureText(Object.assign(new Error(message), { errors: [message] }), 2000)).toBe('but the final value was: [value]');
});

it('removes a value of many megabytes', () => {
  const value = 'x'.repeat(10_000_000);
  expect(withoutValues(`insert into t values ('${value}') - too long`)).toBe('insert into t values ([value]) - too long');
  expect(withoutValues(`GET https://host/?token=${value} failed`)).toBe('GET https://host/?token=[value] failed');
});
