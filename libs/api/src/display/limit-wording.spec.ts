import { expect, it } from '@jest/globals';
import { exactDuration, limitProblem, plainRanges } from './limit-wording.js';

it.each([
  [1500, '1 s 500 ms'],
  [630_000, '10 min 30 s'],
  [3_630_000, '1 h 30 s'],
  [86_400_000, '1 day'],
  [30.5 * 86_400_000, '30 days 12 h'],
])('formats %d ms as %s', (ms, text) => expect(exactDuration(ms)).toBe(text));

it.each([
  ['group.rate.per_ms', 'must be an integer 1..86400000', 'the period of a rate must be between 1 ms and 1 day'],
  ['max_active', 'must be an integer 1..100000, or null', 'the limit on running jobs must be between 1 and 100,000'],
  ['timeout_ms', 'must be an integer 0..86400000', 'the timeout must be between 0 s and 1 day'],
  ['every_ms', 'is required', undefined],
  ['payload.every_ms', 'must be an integer 1..10', undefined],
])('rewords "%s: %s" as %s', (path, problem, wording) => expect(limitProblem(path, problem)).toBe(wording));

it.each([
  ["must be 'all', or an integer 1..", "must be 'all', or a whole number of 1 or more"],
  ['must be a number 0..1', 'must be a number from 0 to 1'],
  ['must be a string of 1..1024 characters', 'must be a string of 1 to 1,024 characters'],
  ['must be an array of 2.. items', 'must be an array of 2 or more items'],
  ['there is no job 1..9', 'there is no job 1..9'],
])('rewords "%s" as "%s"', (problem, wording) => expect(plainRanges(problem)).toBe(wording));
