import strict from 'node:assert/strict';

interface Assert {
  readonly AssertionError: typeof strict.AssertionError;
  ok(value: unknown, message?: string): asserts value;
  equal<T>(actual: unknown, expected: T, message?: string): asserts actual is T;
  notEqual(actual: unknown, expected: unknown, message?: string): void;
  deepEqual<T>(actual: unknown, expected: T, message?: string): asserts actual is T;
  match(value: string, pattern: RegExp, message?: string): void;
  fail(message: string): never;
}

/**
 * Works like `node:assert/strict`, but ignores the prototypes of arrays and objects. A test runner can give each file its own realm, while
 * a database driver creates its results in another.
 */
const assert: Assert = {
  AssertionError: strict.AssertionError,
  ok: strict.ok,
  equal: strict.equal,
  notEqual: strict.notEqual,
  match: strict.match,
  fail: strict.fail,
  deepEqual: (actual, expected, message) => strict.deepEqual(plain(actual), plain(expected), ...optional(message)),
};

export default assert;

/** If an assertion fails and its message is an explicit `undefined`, Node 26 throws a TypeError instead of showing the difference. */
function optional(message: string | undefined): [message?: string] {
  return message === undefined ? [] : [message];
}

function plain(value: unknown): unknown {
  if (Array.isArray(value)) return Array.from(value, plain);
  if (Object.prototype.toString.call(value) !== '[object Object]') return value;
  return Object.fromEntries(Object.entries(value as object).map(([name, each]) => [name, plain(each)]));
}
