// In a fresh clone Jest has no timings, and starts with the largest files. Some of the slowest files are tiny, and would run alone at the end.
import Sequencer from '@jest/test-sequencer';

const SLOW =
  /(\.adapter|small-segments|simulation|kill9|kill-while-cleaning|dashboard|exactly-once|rolling-deploy|-outage|-pooler|-cluster|-sentinel)\.(e2e-)?spec\.ts$/;

export default class SlowFirstSequencer extends Sequencer {
  sort(tests) {
    return super.sort(tests).toSorted((a, b) => Number(SLOW.test(b.path)) - Number(SLOW.test(a.path)));
  }
}
