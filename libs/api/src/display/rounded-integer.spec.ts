import { findRoundedInteger, quoteLongIntegers } from './rounded-integer.js';

it.each([
  ['9007199254740993', ''],
  ['{"a":[1,{"b":0,"c\\"":-9223372036854775808}]}', 'a[1].c"'],
  ['[[1,2],"\\\\",10000000000000000000001]', '[2]'],
  [`{"a" : 1${'0'.repeat(400)}}`, 'a'],
])('finds the integer in %s', (json, path) => {
  expect(findRoundedInteger(json)?.path).toBe(path);
});

it.each(['9007199254740992', '1234567890123456800', `-123${'0'.repeat(30)}`, '1234567890123456789.0', '1234567890123456789E0'])(
  'accepts %s',
  (json) => expect(findRoundedInteger(json)).toBeUndefined(),
);

it('handles deep nesting, many escapes and a very long number, and truncates the path', () => {
  const size = 500_000;
  const json = `${'['.repeat(size)}"${'\\"'.repeat(size)}",1${'0'.repeat(size)}1${']'.repeat(size)}`;
  expect(findRoundedInteger(json)?.path).toHaveLength(203);
});

it.each(['9007199254740992', '-1000000000000000000', '18446744073709551615', '100000000000000000001', `1${'0'.repeat(400)}`])(
  'quotes %s',
  (literal) => expect(quoteLongIntegers(`{"a":[${literal}, ${literal}]}`)).toBe(`{"a":["${literal}", "${literal}"]}`),
);

it.each(['9007199254740991', '100000000000000000000', '1234567890123456789.0', '1234567890123456789E0', '"\\"1234567890123456789"'])(
  'does not quote %s',
  (json) => expect(quoteLongIntegers(json)).toBe(json),
);

const SEED = Number(process.env.ORCHD_TEST_SEED ?? 1);

it(`finds and quotes the integers that a round trip changes in random documents (seed ${SEED})`, () => {
  let state = SEED;
  const between = (low: number, high: number): number => {
    state = (Math.imul(state, 1664525) + 1013904223) >>> 0;
    return low + Math.floor((state / 2 ** 32) * (high - low + 1));
  };
  const pick = <T>(items: T[]): T => items[between(0, items.length - 1)]!;
  const list = <T>(length: number, item: (i: number) => T): T[] => Array.from({ length }, (_, i) => item(i));
  const digits = (): string => between(1, 9) + list(between(13, 17), () => between(0, 9)).join('');
  const integer = (): string => pick(['', '-']) + digits() + '0'.repeat(pick([0, 0, 3, 9]));
  const text = (): string => list(3, () => pick(['"', '\\', ':', ',', '[', '}', 'é', digits()])).join('');
  const space = (): string => pick(['', ' ', '\n\t']);
  let expected: { path: string; literal: string }[];

  function value(path: string, depth: number): string {
    const kind = between(depth < 3 ? 0 : 2, 4);
    const size = between(0, 3);
    if (kind === 0) return `[${list(size, (i) => space() + value(`${path}[${i}]`, depth + 1)).join()}]`;
    const field = (key: string): string => `${JSON.stringify(key)}${space()}:${value(path ? `${path}.${key}` : key, depth + 1)}${space()}`;
    if (kind === 1) return `{${list(size, () => field(text())).join()}}`;
    if (kind === 2) return pick([JSON.stringify(text()), 'true', 'null', `0.${digits()}`, `${integer()}e+2`, `${integer()}.5`]);
    const literal = integer();
    if (Number(literal).toLocaleString('en-US', { useGrouping: false }) !== literal) expected.push({ path, literal });
    return literal;
  }

  for (let round = 0; round < 2000; round++) {
    expected = [];
    const json = value('', 0);
    const quoted = quoteLongIntegers(json);
    JSON.parse(quoted);
    expect([json, findRoundedInteger(quoted), quoted.replaceAll('"', '')]).toEqual([json, undefined, json.replaceAll('"', '')]);
    expect([json, findRoundedInteger(json)]).toEqual([json, expected[0]]);
  }
});
