import { describe, expect, it } from '@jest/globals';
import { ratioBeyondNoise, shown, withInterval } from './format.mjs';

describe('a number for people', () => {
  it('has as many digits as asked for, and its unit', () => {
    expect(shown(81234.567, 1, 'jobs/s')).toBe('81,234.6 jobs/s');
    expect(shown(80, 0)).toBe('80');
  });

  it('stands with its 95 % interval, where it has one', () => {
    expect(withInterval([1, 2, 3], 2)).toBe('2.00 ± 2.48');
    expect(withInterval([48.1], 1)).toBe('48.1');
  });
});

describe('a ratio', () => {
  it('is shown with its interval if the rounds agree', () => {
    expect(ratioBeyondNoise([19, 40, 63], [10, 20, 30])).toBe('2.00 (1.76-2.26)');
    expect(ratioBeyondNoise([10, 20, 30], [19, 40, 63])).toBe('0.50 (0.44-0.57)');
  });

  it('is withheld if the rounds disagree, or if there is only one', () => {
    expect(ratioBeyondNoise([127, 80, 150], [100, 100, 100])).toBe('within noise');
    expect(ratioBeyondNoise([200], [100])).toBe('within noise');
  });
});
