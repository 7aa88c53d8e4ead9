import { runInNewContext } from 'node:vm';
import { describe, expect, it } from '@jest/globals';
import { readInstant } from './instant.js';

const NEW_YEAR_2030 = Date.UTC(2030, 0, 1);

describe('a timestamp', () => {
  it.each<[unknown, number]>([
    [0, 0],
    [1, 1],
    [NEW_YEAR_2030, NEW_YEAR_2030],
    [Date.UTC(9999, 11, 31), Date.UTC(9999, 11, 31)],
    [new Date(NEW_YEAR_2030), NEW_YEAR_2030],
    [new Date(-1), 0],
    [runInNewContext(`new Date(${NEW_YEAR_2030})`), NEW_YEAR_2030],
    ['2030-01-01T00:00Z', NEW_YEAR_2030],
    ['2030-01-01T01:00:00.000+01:00', NEW_YEAR_2030],
    ['2030-01-01 00:00:00.000000+0000', NEW_YEAR_2030],
    ['1969-07-20T20:17:40Z', 0],
    ['1972-01-01T00:00Z', Date.UTC(1972, 0, 1)],
  ])('%p is %p', (value, ms) => {
    expect(readInstant(value)).toEqual({ ms });
  });

  it.each<[unknown, string]>([
    [NEW_YEAR_2030 / 1000, `Did you mean ${NEW_YEAR_2030}?`],
    [new Date(NEW_YEAR_2030 / 1000), 'looks like seconds'],
    [NEW_YEAR_2030 * 1000, 'epoch milliseconds'],
    [NEW_YEAR_2030 + 0.5, 'an integer'],
    [-1, 'an integer'],
    [NaN, 'an integer'],
    [new Date('tomorrow'), 'invalid Date'],
    ['2030-01-01T00:00:00', 'must include a time zone'],
    ['2030-02-31T00:00Z', 'not a valid date'],
    ['2030-01-32T00:00Z', 'not a valid date'],
    ['2030-01-01', 'ISO string with a time zone'],
    [String(NEW_YEAR_2030), 'epoch milliseconds'],
    [{ valueOf: () => NEW_YEAR_2030 }, 'epoch milliseconds, a Date'],
    [null, 'epoch milliseconds, a Date'],
  ])('%p is rejected: %s', (value, problem) => {
    expect(readInstant(value)).toEqual({ problem: expect.stringContaining(problem) });
  });
});
