import { firstRuns, lastRuns, readTiming } from './timing.js';

const HOUR = 3_600_000;
const MINUTE = 60_000;

describe('The runs of a schedule', () => {
  const changes = [
    ['Europe/Berlin', '2030-03-31T01:00Z'],
    ['Europe/Berlin', '2030-10-27T01:00Z'],
    ['America/New_York', '2030-11-03T06:00Z'],
  ] as const;

  describe.each(changes)('in %s, with a clock change at %s', (timeZone, change) => {
    const [from, until] = [Date.parse(change) - 3 * HOUR, Date.parse(change) + 3 * HOUR];

    it.each(['30 2 * * *', '30 1 * * *', '*/20 * * * *', '0 * * * *'])('%s has the same runs from any starting point', (cron) => {
      const next = readTiming({ cron, timeZone });
      const all = firstRuns(next, 30, from);
      expect(all).toEqual([...new Set(all)].sort((a, b) => a - b));
      for (let at = from; at < until; at += 7 * MINUTE)
        expect([new Date(at), new Date(next(at))]).toEqual([new Date(at), new Date(all.find((run) => run > at)!)]);
      for (const run of all) expect(next(run - 1)).toBe(run);
    });

    it.each(['30 2 * * *', '30 1 * * *'])('%s runs once that night', (cron) => {
      expect(firstRuns(readTiming({ cron, timeZone }), 5, from, until)).toHaveLength(1);
    });
  });

  it.each([1, 2, 7, 100])('are the same when the last %i are searched backwards', (count) => {
    const [from, until] = [Date.UTC(2030, 0, 1), Date.UTC(2030, 0, 9)];
    for (const timing of [{ cron: '* 3 * * MON-FRI' }, { cron: '@weekly' }, { cron: '@yearly' }, { everyMs: HOUR }]) {
      const next = readTiming(timing);
      expect(lastRuns(next, count, from, until)).toEqual(firstRuns(next, Infinity, from, until).slice(-count));
    }
  });

  it.each([
    ['1-60/20 * * * *', '1,21,41 * * * *'],
    ['0 8-24/6,1 * * *', '0 1,8,14,20 * * *'],
    ['0 0 1-32/10 * *', '0 0 1,11,21,31 * *'],
    ['0 0 1 feb-13/3 *', '0 0 1 2,5,8,11 *'],
    ['0 0 * * MON-8/2', '0 0 * * 1,3,5,7'],
  ])('of %s ignore the end of a range that its step does not reach', (cron, listed) => {
    expect(firstRuns(readTiming({ cron }), 20, 0)).toEqual(firstRuns(readTiming({ cron: listed }), 20, 0));
  });

  it.each(['0-60/5 * * * *', '1-60/0 * * * *', '9-2/5 * * * *'])('do not exist for %s', (cron) => {
    expect(() => readTiming({ cron })).toThrow('cron: ');
  });

  it('are not enumerated after a long outage', () => {
    const next = readTiming({ everyMs: 1000 });
    let calls = 0;
    const counted = (after: number): number => {
      calls++;
      return next(after);
    };
    expect(lastRuns(counted, 1, 0, 1e12)).toEqual([1e12]);
    expect(calls).toBeLessThan(200);
  });
});
