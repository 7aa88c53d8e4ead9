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
    [{ 'retry-after-ms': '2500', 'retry-after': '3' }, 2500],
    [{ 'x-ratelimit-reset': '2, 7200', 'x-ratelimit-remaining': '0, 7000' }, 2000],
    [{ 'x-ratelimit-reset': ['2', '7200'], 'x-ratelimit-remaining': ['1', '0'] }, 7_200_000],
    [{ 'x-ratelimit-reset': '2, 7200', 'x-ratelimit-remaining': '0, 0' }, 7_200_000],
    [{ 'x-ratelimit-reset': '2, 7200', 'x-ratelimit-remaining': '0, 0', 'x-ratelimit-limit': '50, 0' }, 2000],
    [{ 'x-ratelimit-reset': '7200, 2', 'x-ratelimit-remaining': '0' }, 2000],
    [{ 'x-ratelimit-reset': '2, 7200', 'x-ratelimit-remaining': '5' }, null],
    [{ 'x-ratelimit-reset': '7200, 2' }, 2000],
    [{ 'x-ratelimit-reset-requests': '1h2m3.5s', 'x-ratelimit-remaining-requests': '0', 'x-ratelimit-reset-tokens': '2h' }, 3_723_500],
    [{ 'x-ratelimit-reset-requests': '6m0s', 'x-ratelimit-remaining-requests': '9', 'x-ratelimit-reset-tokens': '1200ms' }, 1200],
    [{ 'anthropic-ratelimit-input-tokens-reset': '1994-11-06T08:50:37Z', 'anthropic-ratelimit-input-tokens-remaining': '0' }, 60_000],
    [{ ratelimit: '"burst";r=0;t=5, "day";r=90;t=3600' }, 5000],
    [{ ratelimit: '"a,\\";r=0;t=99";t=7;r=0;pk=:dD0x:, day;r=1;t=3600' }, 7000],
    [{ ratelimit: 'limit=10, remaining=0, reset=5' }, 5000],
    [{ ratelimit: 'limit=10, remaining=3, reset=5' }, null],
  ])('falls back to the reset of an exhausted quota: %j is %p', (headers, ms) => {
    expect(retryAfterMs({ headers: { ...headers, date: `${DATE}, ${DATE}` } })).toBe(ms);
  });

  it('returns null or a bounded delay for any mutation of a valid value', () => {
    const valid = [DATE, '120', '1.5', '0, 7', '1m2.5s', '"a";r=0;t=5, "b";r=1;t=9', 'limit=1, remaining=0, reset=5'];
    const names = ['retry-after', 'retry-after-ms', 'ratelimit', 'x-ratelimit-reset', 'x-ratelimit-remaining', 'x-ratelimit-limit', 'date'];
    const alphabet = '09 ,-.:;="\\eGmst\n\0é';
    let seed = 35;
    const pick = (n: number): number => (seed = (seed * 48_271) % 2_147_483_647) % n;
    const mutated = (): string => {
      const characters = [...valid[pick(valid.length)]!];
      for (let edits = pick(4); edits > 0; edits--) characters.splice(pick(30), pick(2), alphabet[pick(alphabet.length)]!);
      return characters.join('');
    };
    for (let round = 0; round < 5000; round++) {
      const headers = Object.fromEntries(names.filter(() => pick(3) === 0).map((name) => [name, mutated()]));
      const ms = retryAfterMs({ headers }) ?? 1000;
      if (!Number.isInteger(ms) || ms < 1000 || ms > 86_400_000) throw new Error(`${JSON.stringify(headers)} became ${ms}`);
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
