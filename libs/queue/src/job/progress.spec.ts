import { describe, expect, it } from '@jest/globals';
import { lineOf, percentOf } from './progress.js';

describe('progress and log lines from a handler', () => {
  it.each<[unknown, number]>([
    [50, 50],
    [101, 100],
    [-1, 0],
    [Infinity, 100],
    ['50%', 50],
    [NaN, 30],
    [{ done: 1, of: 2 }, 30],
    [undefined, 30],
    [10n, 30],
  ])('%p after 30 percent is %p', (reported, percent) => {
    expect(percentOf(reported, 30)).toBe(percent);
  });

  it.each<[unknown, string]>([
    ['half way', 'half way'],
    [{ user: 5 }, '{ user: 5 }'],
    [new Error('half way'), 'Error: half way'],
    [undefined, 'undefined'],
    [Object.create(null), '[Object: null prototype] {}'],
    ['x'.repeat(100), 'x'.repeat(50)],
    ['\ud800', '\ufffd'],
  ])('%p as a line is %p', (given, line) => {
    expect(lineOf(given, 50)).toBe(line);
  });
});
