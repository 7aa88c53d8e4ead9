import { shown, withInterval } from '../lib/format.mjs';
import { inTurn } from '../lib/in-turn.mjs';
import { median } from '../lib/statistics.mjs';
import { ratioFigure } from '../lib/report.mjs';
import { CLIENTS, complete, runAgainstOrchd, WORKERS } from './experiment.mjs';
import { PUBLISHED } from './published.mjs';

const JOBS = 2000;
const WORK_MS = 20;
/** The submit phase is short, so it takes more runs to see a difference. */
const REPEATS_AT_LEAST = 9;
const STORAGES = {
  memory: ['--storage', 'memory'],
  never: ['--storage', 'wal', '--fsync', 'never'],
  always: ['--storage', 'wal', '--fsync', 'always'],
};
const NAMES = { memory: 'memory', never: 'log, fsync never', always: 'log, fsync always' };
const ITS_NAMES = { memory: 'none', never: 'log', always: 'log, fsync each' };

/** Measures how much an fsync before each response slows the clients down. */
export async function durability({ work, repeats, quick, progress }) {
  const jobs = quick ? JOBS / 4 : JOBS;
  const rounds = quick ? repeats : Math.max(repeats, REPEATS_AT_LEAST);
  const load = ['--jobs', jobs, '--work-ms', WORK_MS];
  const variants = Object.fromEntries(
    Object.entries(STORAGES).map(([name, flags]) => [
      name,
      async () => complete(await runAgainstOrchd(work, ['--workers', WORKERS, ...flags], load)),
    ]),
  );
  const runs = await inTurn(rounds, variants, (what) => progress(`durability, ${what}`));
  const submit = (name) => runs[name].map(({ submit_s }) => submit_s);
  const total = (name) => runs[name].map(({ total_s }) => total_s);
  return {
    title: 'Durability',
    about:
      `${CLIENTS} clients submit ${jobs} jobs of ${WORK_MS} ms while ${WORKERS} workers run them. The storages alternate, and each run uses a new ` +
      'service.',
    columns: ['storage', 'runs', 'submit s', 'median', 'total s', 'Go prototype', 'prototype submit s', 'prototype total s'],
    rows: Object.keys(STORAGES).map((name) => [
      NAMES[name],
      rounds,
      withInterval(submit(name), 3),
      shown(median(submit(name)), 3),
      withInterval(total(name), 2),
      ITS_NAMES[name],
      shown(PUBLISHED.durability[name].submitS, 2),
      shown(PUBLISHED.durability[name].totalS, 2),
    ]),
    figures: [ratioFigure('submit time, fsync always / memory', submit('always'), submit('memory'))],
    runs,
  };
}
