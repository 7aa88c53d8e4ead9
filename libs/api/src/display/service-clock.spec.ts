import { ServiceClock } from './service-clock.js';

const NOW = Date.UTC(2030, 0, 1, 12, 0, 0, 700);
const TIME = { 'orchd-time': String(NOW) };

/** Returns how far the clock is from the service's time after one response. */
async function errorAfter(skewMs: number, headers: Record<string, string>, latencyMs = 10): Promise<number> {
  let localMs = NOW + skewMs - latencyMs;
  const clock = new ServiceClock(() => localMs);
  await clock.observe(async () => {
    localMs += 2 * latencyMs;
    return new Response(null, { headers });
  });
  return clock.now() - (NOW + latencyMs);
}

describe('ServiceClock', () => {
  it.each([180_000, -180_000])('corrects a clock that is off by %d ms', async (skewMs) => {
    expect(Math.abs(await errorAfter(skewMs, TIME))).toBeLessThanOrEqual(10);
  });

  it.each([
    ['a fast response', TIME, 10],
    ['a slow response', TIME, 30_000],
    ['an error page of a proxy whose clock is wrong', { date: new Date(NOW - 60_000).toUTCString() }, 10],
    ['an invalid time', { 'orchd-time': 'today' }, 10],
    ['a cached response', { 'orchd-time': String(NOW - 60_000), age: '60' }, 10],
  ])('leaves a correct clock unchanged after %s', async (_, headers, latencyMs) => {
    expect(await errorAfter(0, headers, latencyMs)).toBe(0);
  });
});
