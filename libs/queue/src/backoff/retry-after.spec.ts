import { outcomeOf } from '../handler/handler-outcome.js';
import { RateLimited } from '../handler/thrown-outcomes.js';
import { retryAfterMs } from './retry-after.js';

const DATE = 'Sun, 06 Nov 1994 08:49:37 GMT';

describe('Retry-After', () => {
  it.each([
    ['120', 120_000],
    [' 2 ', 2000],
    ['0', 1000],
    ['99999999999', 86_400_000],
    ['Sun, 06 Nov 1994 08:50:37 GMT', 60_000],
    ['Sunday, 06-Nov-94 08:50:37 GMT', 60_000],
    ['Sun, 06 Nov 1994 08:00:00 GMT', 1000],
    ['', null],
    ['-1', null],
    ['1e3', null],
    ['1.5', 1500],
    ['30, 60', 60_000],
    ['Sun Nov  6 08:50:37 1994', 60_000],
    ['1994-11-06T09:50:37+01:00', 60_000],
    ['Sun, 06 Nov 1994 08:50:07 GMT, Sunday, 06-Nov-94 08:50:37 GMT', 60_000],
    ['Sun, 99 Nov 1994 08:49:37 GMT', null],
  ])('reads %j as %p', (value, ms) => {
    expect(retryAfterMs(new Response(null, { headers: { 'Retry-After': value, date: DATE } }))).toBe(ms);
    expect(retryAfterMs({ headers: { 'Retry-After': [value], date: DATE } })).toBe(ms);
  });

  const NOW = Date.parse(DATE);

  it.each<[object, number | null]>([
    [{ 'X-RateLimit-Reset': NOW / 1000 + 1800, 'X-RateLimit-Remaining': 0 }, 1_800_000],
    [{ 'x-rate-limit-reset': NOW + 5000 }, 5000],
    [{ 'ratelimit-reset': '30' }, 30_000],
    [{ 'x-ratelimit-reset': NOW / 1000 - 1_000_000 }, 1000],
    [{ 'x-ratelimit-reset': '30', 'x-ratelimit-remaining': '4999' }, null],
    [{ 'x-ratelimit-reset': '30', 'retry-after': '2' }, 2000],
    [{ 'x-ratelimit-reset': '30', 'retry-after': 'soon' }, 30_000],
  ])('falls back to the reset of an exhausted quota: %j is %p', (headers, ms) => {
    expect(retryAfterMs({ headers: { ...headers, date: `${DATE}, ${DATE}` } })).toBe(ms);
  });

  it('returns null or a bounded delay for any mutation of a valid value', () => {
    let seed = 35;
    const pick = (n: number): number => (seed = (seed * 48_271) % 2_147_483_647) % n;
    for (let round = 0; round < 5000; round++) {
      const characters = [...[DATE, '120', '1.5'][pick(3)]!];
      for (let edits = pick(4); edits > 0; edits--) characters.splice(pick(30), pick(2), '09 ,-.:eG\n\0é'[pick(12)]!);
      const ms = retryAfterMs({ headers: { 'retry-after': characters.join('') } }) ?? 1000;
      if (!Number.isInteger(ms) || ms < 1000 || ms > 86_400_000) throw new Error(`${JSON.stringify(characters.join(''))} became ${ms}`);
    }
  });

  it('is read by RateLimited, which has a default', () => {
    expect(outcomeOf(new RateLimited({ headers: { 'retry-after': '3' } }))).toMatchObject({ inMs: 3000 });
    expect(outcomeOf(new RateLimited(new Response()))).toMatchObject({ inMs: 10_000 });
    expect(outcomeOf(new RateLimited(new Response(), { defaultMs: 5 }))).toMatchObject({ inMs: 5 });
    for (const invalid of [NaN, '3', undefined, { token: 'secret' }]) {
      expect(() => new RateLimited(invalid as never)).toThrow(/^ms: of RateLimited must be a finite number(?!.*secret)/);
    }
  });
});
