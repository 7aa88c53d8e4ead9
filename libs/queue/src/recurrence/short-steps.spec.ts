import { CronPattern } from 'croner';
import { createQueue } from '../standalone/index.js';
import { findAmbiguities } from './ambiguity.js';
import { expandShortSteps } from './short-steps.js';
import { readTiming } from './timing.js';

describe('A cron step without a range', () => {
  it.each([
    ['0/5 * * * *', '*/5 * * * *'],
    ['5/15 1/6 * * *', '5-59/15 1-23/6 * * *'],
    ['0 0/5 * * * ?', '0 */5 * * * ?'],
    ['0 0 1/2 feb/3 +MON/2', '0 0 1-31/2 feb-DEC/3 +MON-SAT/2'],
    ['0 0 1 * 0/2', '0 0 1 * 0-6/2'],
    [' 10-30/5  */2\t* * MON-FRI/2', ' 10-30/5  */2\t* * MON-FRI/2'],
  ])('in %s is read as %s', (cron, expanded) => {
    expect(expandShortSteps(cron)).toBe(expanded);
    expect(readTiming({ cron })(0)).toBe(readTiming({ cron: expanded })(0));
  });

  it.each([
    [0, '0 00 7 59'],
    [1, '0 05 59'],
    [2, '0 1 23'],
    [3, '1 2 31'],
    [4, '1 12 JAN jul DEC'],
    [5, '0 1 6 SUN wed SAT'],
  ])("matches the same values in field %i as in croner's lenient mode", (position, starts) => {
    const parse = (cron: string, sloppyRanges: boolean): string =>
      JSON.stringify({ ...new CronPattern(cron, undefined, { sloppyRanges }), pattern: null, sloppyRanges: null, year: null });
    const steps = starts.split(' ').flatMap((start) => [1, 2, 3, 7].map((step) => `${start}/${step}`));
    for (const field of steps.flatMap((step) => [step, `${step},4`, `1-3/2,${step},5/4`])) {
      const cron = ['1', '1', '1', '1', '1', '1'].with(position, field).join(' ');
      expect([cron, parse(expandShortSteps(cron), false)]).toEqual([cron, parse(cron, true)]);
    }
  });

  it.each(['60/5 * * * *', '0/0 * * * *', '/5 * * * *', '0 0 0/2 * *', '0 0 1 0/2 *', 'MON/2 * * * *'])('is rejected in %s', (cron) => {
    expect(() => readTiming({ cron })).toThrow(/^cron/);
  });

  it('is rejected in AWS format, whose minutes would be read as seconds', () => {
    expect(() => readTiming({ cron: '0/5 * * * ? *' })).toThrow("Write '*/5 * * * *'");
  });

  it('is reported with its range by stored and declared schedules', async () => {
    const report = { handle: () => null, schedules: { declared: { cron: '5/15 * * * *' } } };
    const queue = await createQueue({ storage: 'memory', handlers: { report } });
    try {
      await queue.schedules.put('stored', { type: 'report', cron: '0/5 * * * *' });
      expect((await queue.schedules.list()).map(({ cron }) => cron)).toEqual(['5-59/15 * * * *', '*/5 * * * *']);
    } finally {
      await queue.close();
    }
  });
});

describe('a step that matches every day, next to a restricted day field', () => {
  const DAY_MS = 86_400_000;

  it.each([
    ['0 15 7 1/1 * MON', '0 15 7 * * MON'],
    ['15 7 1/1 * FRI#3', '15 7 * * FRI#3'],
    ['15 7 13 * 0/1', '15 7 13 * *'],
    ['15 7 L * sun/1', '15 7 L * *'],
  ])('reads a stored %s as daily, and advises %s for a new schedule', async (cron, advised) => {
    const rejection = { field: expect.stringMatching(/cron$/), message: expect.stringContaining(`Write '${advised}'`) };
    const handlers = { report: { handle: () => null, schedules: { own: { cron } } } };
    await expect(createQueue({ storage: 'memory', handlers })).rejects.toMatchObject(rejection);
    const queue = await createQueue({ storage: 'memory' });
    try {
      const put = (name: string, text: string, strict?: false) => queue.schedules.put(name, { type: 'report', cron: text }, { strict });
      await expect(put('new', cron)).rejects.toMatchObject(rejection);
      await put('new', advised);
      await put('old', cron, false);
      await expect(put('old', cron)).resolves.toMatchObject({ created: false });
      const spanOf = (text: string) => {
        const runs = queue.schedules.preview({ cron: text }, { strict: false });
        return runs[2]! - runs[0]!;
      };
      expect(spanOf(cron)).toBe(2 * DAY_MS);
      expect(spanOf(advised)).toBeGreaterThanOrEqual(14 * DAY_MS);
    } finally {
      await queue.close();
    }
  });

  it.each(['1/1 * ?', '1/1 * *', '? * 0/1', '1/1 * 0/1', '1/1 * 1-7', '1/1 * +MON', '* 1/1 MON', '1-31/1 * MON'])(
    'is not reported in %s',
    (days) => {
      expect(findAmbiguities({ cron: `0 15 7 ${days}` })).toEqual([]);
    },
  );
});
