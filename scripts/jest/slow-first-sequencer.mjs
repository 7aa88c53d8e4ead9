// On a fresh clone Jest has no timings and begins with the largest files. Some of the slowest are tiny, and would run alone at the end.
import Sequencer from '@jest/test-sequencer';

const SLOW = /(\.adapter|simulation|kill9|kill-while-cleaning|dashboard)\.(e2e-)?spec\.ts$/;

export default class SlowFirstSequencer extends Sequencer {
  sort(tests) {
    return super.sort(tests).toSorted((a, b) => Number(SLOW.test(b.path)) - Number(SLOW.test(a.path)));
  }
}
