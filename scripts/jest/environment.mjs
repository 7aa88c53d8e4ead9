// The environment of every test file.
import { setFlagsFromString } from 'node:v8';
import { runInContext } from 'node:vm';
import Runtime from 'jest-runtime';
import LeakCheckEnvironment from './leak-check-environment.mjs';

/** A test that replaces one of these on `globalThis` has no effect, so the list leaves out the clocks and timers. */
const BUILT_INS =
  'Array, BigInt, Boolean, Buffer, Error, JSON, Map, Math, Number, Object, Promise, Reflect, Set, String, Symbol, Uint8Array';

// V8 stops optimizing regular expressions in a process that has compiled much code, and `x+` then overflows the stack on a match of four
// million characters. Without the flag, a test would meet that state or not, depending on the files that its worker has run before.
setFlagsFromString('--no-regexp-optimization');

// Jest rejects every `import()` between the end of one test and the start of the next, even if a concurrent test is still running.
Runtime.prototype.leaveTestCode = () => {};

export default class Environment extends LeakCheckEnvironment {
  constructor(...args) {
    super(...args);
    // In Jest's sandbox, every read of a global calls into C++. Constants of the same names shadow them, and V8 can optimize those.
    runInContext(`const { ${BUILT_INS} } = globalThis;`, this.context);
  }
}
