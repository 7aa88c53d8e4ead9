// The environment of every test file.
import { runInContext } from 'node:vm';
import LeakCheckEnvironment from './leak-check-environment.mjs';

/** A test that replaces one of these on `globalThis` has no effect, so the list leaves out the clocks and timers. */
const BUILT_INS =
  'Array, BigInt, Boolean, Buffer, Error, JSON, Map, Math, Number, Object, Promise, Reflect, Set, String, Symbol, Uint8Array';

export default class Environment extends LeakCheckEnvironment {
  constructor(...args) {
    super(...args);
    // In Jest's sandbox, every read of a global calls into C++. Constants of the same names shadow them, and V8 can optimize those.
    runInContext(`const { ${BUILT_INS} } = globalThis;`, this.context);
  }
}
