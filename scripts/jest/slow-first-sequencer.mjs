// In a fresh clone Jest has no timings, and starts with the largest files. Some of the slowest files are tiny, and would run alone at the end.
import Sequencer from '@jest/test-sequencer';
import { SLOW } from './test-suites.mjs';

/**
 * Files start in the order of the first pattern that they match. The generated tests go first, because a new seed makes them the most likely
 * to fail. The specs of the third pattern run the conformance kit.
 */
const SLOWEST_FIRST = [
  /test\/(workflows|promises|progress|released|simulation)\//,
  /test\/install\//,
  /([.]adapter([.]slow)?|(walks|kit|small-segments)[.]slow)[.]spec[.]ts$/,
  SLOW,
  /./,
];

const rank = ({ path }) => SLOWEST_FIRST.findIndex((pattern) => pattern.test(path));

export default class SlowFirstSequencer extends Sequencer {
  sort(tests) {
    return super.sort(tests).toSorted((a, b) => rank(a) - rank(b));
  }
}
