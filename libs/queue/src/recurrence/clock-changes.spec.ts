import { firstRuns, readTiming } from './timing.js';

const STEP_MS = 15 * 60_000;
const DAY_MS = 86_400_000;

/** Changes at 02:00, at midnight and across midnight, by 30 minutes and by two hours, in both hemispheres. */
const CHANGES = {
  'Europe/Berlin': ['2025-03-30', '2025-10-26'],
  'America/New_York': ['2025-03-09', '2025-11-02'],
  'America/Havana': ['2025-03-09', '2025-11-02'],
  'America/Santiago': ['2025-04-06', '2025-09-07'],
  'America/Nuuk': ['2025-03-30', '2025-10-26'],
  'Australia/Lord_Howe': ['2025-04-05', '2025-10-04'],
  'Pacific/Chatham': ['2025-04-05', '2025-09-27'],
  'Antarctica/Troll': ['2025-03-30', '2025-10-26'],
};

type Matcher = (hour: number, minute: number) => boolean;

const TIMES_OF_DAY: Record<string, Matcher> = {
  '0 2,14 * * *': (h, m) => m === 0 && h % 12 === 2,
  '0 0 2-14/12 * * *': (h, m) => m === 0 && h % 12 === 2,
  '15,45 0-3 * * *': (h, m) => m % 30 === 15 && h <= 3,
  '30 23 * * *': (h, m) => m === 30 && h === 23,
  '@daily': (h, m) => m === 0 && h === 0,
};
const INTERVALS: Record<string, Matcher> = {
  '@hourly': (_, m) => m === 0,
  '30 0-23 * * *': (_, m) => m === 30,
  '0 */2 * * *': (h, m) => m === 0 && h % 2 === 0,
  '*/15 0-3 * * *': (h) => h <= 3,
};

/** The reference watches a wall clock. An interval runs whenever the clock matches, a time of day when the clock first reaches it. */
function reference(ticks: readonly { at: number; local: number }[], matches: Matcher, isTimeOfDay: boolean): number[] {
  const matchesAt = (local: number): boolean => matches(new Date(local).getUTCHours(), new Date(local).getUTCMinutes());
  let reached = ticks[0]!.local;
  const runs = ticks.slice(1).filter(({ local }) => {
    const passed: number[] = [];
    while (reached < local) passed.push((reached += STEP_MS));
    return isTimeOfDay ? passed.some(matchesAt) : matchesAt(local);
  });
  return runs.map(({ at }) => at);
}

it.each(Object.entries(CHANGES).flatMap(([zone, days]) => days.map((day) => [zone, day] as const)))(
  'matches a wall clock in %s around the change on %s',
  (timeZone, day) => {
    const clock = new Intl.DateTimeFormat('sv', { timeZone, dateStyle: 'short', timeStyle: 'medium' });
    const ticks = Array.from({ length: (1.5 * DAY_MS) / STEP_MS }, (_, i) => {
      const at = Date.parse(day) - DAY_MS / 4 + i * STEP_MS;
      return { at, local: Date.parse(`${clock.format(at)}Z`) };
    });
    const [first, last] = [ticks[0]!, ticks.at(-1)!];
    expect(last.local - last.at).not.toBe(first.local - first.at);
    for (const [cron, matches] of Object.entries({ ...TIMES_OF_DAY, ...INTERVALS })) {
      const next = readTiming({ cron, timeZone });
      const expected = reference(ticks, matches, cron in TIMES_OF_DAY);
      expect({ cron, runs: firstRuns(next, Infinity, first.at, last.at) }).toEqual({ cron, runs: expected });
      // A process that starts at any moment must agree with one that has been running.
      const starts = ticks.map(({ at }) => at - 1).filter((at) => at > first.at && at < expected.at(-1)!);
      expect({ cron, runs: starts.map(next) }).toEqual({ cron, runs: starts.map((at) => expected.find((run) => run > at)) });
    }
  },
);
