import { findAmbiguities } from './ambiguity.js';
import { assertUnambiguous, readTiming } from './timing.js';

describe('Timings copied from other systems', () => {
  it.each([
    ['0 12 * * ? *', '0 12 * * *'],
    ['cron(0 12 * * ? *)', '0 12 * * *'],
    ['15 10 ? * 2-6 *', '15 10 * * MON-FRI'],
    ['0/15 8-17 ? * MON-FRI *', '*/15 8-17 * * MON-FRI'],
    ['5/20 * 1/2 * ? 2031', '5-59/20 * 1-31/2 * *'],
    ['0 9 ? * 6L *', '0 9 * * FRIL'],
    ['0 0 12 ? * 1', '0 0 12 * * SUN'],
    ['0 15 10 ? * 6#3', '0 15 10 * * FRI#3'],
    ['0 15 10 ? * 1,7 *', '0 15 10 * * SUN,SAT'],
    ['0 12 ? * 2/2', '0 12 * * MON-SAT/2'],
    ['0 0 */2 * MON', '0 0 */2 * +MON'],
    ['0 0 1-7 * */7', '0 0 1-7 * +*/7'],
  ])('rejects %s and suggests %s, which is valid', (cron, spelling) => {
    expect(() => assertUnambiguous({ cron })).toThrow(`Write '${spelling}'`);
    expect(findAmbiguities({ cron: spelling })).toEqual([]);
    expect(readTiming({ cron: spelling })(0)).toBeLessThan(Infinity);
  });

  it.each(['? ? * * *', 'Jan 1 2099 03:00 UTC'])('rejects %s', (cron) => {
    expect(findAmbiguities({ cron })).toMatchObject([{ field: 'cron' }]);
  });

  it.each(['@daily', '0 9 * * 1-5', '0 0 9 * * 1', '0 0 12 * * ?', '0 0 12 ? * MON#2', '0 0 ? * 0', '0 0 1,15 * MON', '0 0 */2 * *'])(
    'accepts %s',
    (cron) => expect(findAmbiguities({ cron })).toEqual([]),
  );

  it.each([
    ['BST', 'Europe/London'],
    ['est', 'America/New_York'],
    ['PDT', 'America/Los_Angeles'],
    ['IST', 'Europe/Dublin'],
    ['JST', 'Asia/Tokyo'],
    ['+02:00', 'Etc/GMT-2'],
    ['UTC-5', 'Etc/GMT+5'],
    ['SystemV/EST5EDT', 'America/New_York'],
  ])('rejects the time zone %s and suggests %s', (timeZone, spelling) => {
    expect(findAmbiguities({ timeZone })).toEqual([{ field: 'timeZone', problem: expect.stringContaining(spelling) }]);
  });

  it.each(['CRON_TZ=Asia/Tokyo 0 3 * * *', 'CRON_TZ=UTC 0 0 3 * * *', 'TZ=UTC @daily'])('points from %s to timeZone', (cron) => {
    expect(() => readTiming({ cron })).toThrow('set timeZone');
  });

  it('accepts every IANA zone', () => {
    const zones = [
      ...Intl.supportedValuesOf('timeZone'),
      'UTC',
      'GMT',
      'CET',
      'EST5EDT',
      'US/Eastern',
      'Etc/GMT+5',
      'Egypt',
      'Asia/Kolkata',
    ];
    expect(zones.flatMap((timeZone) => findAmbiguities({ timeZone }))).toEqual([]);
  });

  it('gives the right spelling for what cannot be parsed at all', () => {
    expect(() => readTiming({ cron: '0 12 ? * MON *' })).toThrow("Write '0 12 * * MON'");
    expect(() => readTiming({ cron: '@daily', timeZone: 'EDT' })).toThrow('America/New_York');
  });
});
