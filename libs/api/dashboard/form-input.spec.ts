import { expect, it } from '@jest/globals';
import { parseDuration, parseRate } from './components/limit-fields.js';
import { ApiError } from './data/api.js';
import { problemsOf, timingOf, type Draft } from './data/schedule-draft.js';

const timing = (when: string) => timingOf({ when } as Draft);

it.each([
  ['1h30m', 5_400_000],
  ['1 h 30 min', 5_400_000],
  ['1.5h', 5_400_000],
  ['1h30M', 5_400_000],
  ['2 hours', 7_200_000],
  ['1d12h', 129_600_000],
  ['90S', 90_000],
  ['250ms', 250],
])('reads %s as a duration in every form', (text, ms) => {
  expect([timing(text).every_ms, timing(`Every ${text}`).every_ms]).toEqual([ms, ms]);
  expect([parseDuration('for_ms', text), parseRate('rate', `5/${text}`).per_ms]).toEqual([ms, ms]);
});

it.each(['90', '1w', '1h30', '2 weeks', 'every day'])('explains intervals for %s, which is not cron either', (when) => {
  expect(() => timing(when)).toThrow(expect.objectContaining({ fields: { when: expect.stringContaining('such as 10m or 1h30m') } }));
});

it.each(['30 3 * * MON-FRI', '@daily', '0 0 1 JAN', '5 4'])('leaves %s to the service as a cron expression', (when) => {
  expect(timing(when).cron).toBe(when);
});

it('states the ranges of a schedule in plain words', () => {
  const fields = { max_runs: `must be an integer 1..${Number.MAX_SAFE_INTEGER}`, priority: 'must be an integer 0..9' };
  expect(problemsOf(new ApiError(400, 'invalid_argument', '', fields))).toEqual({
    max_runs: 'must be a whole number of 1 or more',
    priority: 'must be a whole number from 0 to 9',
  });
});
