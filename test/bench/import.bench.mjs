// npm run bench -- import [--quick]: measures how soon the workflows of a large import finish, on every storage and with BENCH_BASELINE.
import { BASELINE, revisionOf } from './lib/checkouts.mjs';
import { workFolder } from './lib/folders.mjs';
import { shown } from './lib/format.mjs';
import { inTurn } from './lib/in-turn.mjs';
import { readOptions } from './lib/options.mjs';
import { runScript } from './lib/processes.mjs';
import { Report } from './lib/report.mjs';
import { median } from './lib/statistics.mjs';
import { startStorages, STORAGES } from './lib/storages.mjs';

const MILESTONES = ['first', 'tenth', 'half', 'last'];

const { quick, repeats } = readOptions(['import'], { defaultRepeats: 3 });
const load = { documents: quick ? 100 : 2000, pages: 5, callMs: 10, workers: 16 };
const work = workFolder();
const report = new Report('import', 'A large import', work);
const storages = await startStorages(work);

async function measure(storage, checkout) {
  return runScript('import-child.mjs', [JSON.stringify({ ...load, settings: await storages.empty(storage), checkout })]);
}

const turns = STORAGES.flatMap((storage) => [
  [storage, () => measure(storage)],
  ...(BASELINE ? [[`${storage}, baseline`, () => measure(storage, BASELINE)]] : []),
]);
try {
  const runs = await inTurn(repeats, Object.fromEntries(turns), (turn) => process.stderr.write(`${turn}\n`));
  const seconds = (rounds, milestone) => shown(median(rounds.map((round) => round[milestone])) / 1000, 2, 's');
  report.add({
    title: 'When the workflows finish',
    about:
      `One call enqueues ${shown(load.documents, 0)} workflows. Each waits for ${load.pages} children, which call a simulated provider for ` +
      `${load.callMs} ms. One process runs them all in one queue, with ${load.workers} workers and default settings. A cell has the time from ` +
      `that call until this many workflows have finished, as the median of ${repeats} rounds. Redis uses \`appendfsync always\`. ` +
      '[The order of jobs](../reference/semantics.md#the-order-of-jobs) explains why started workflows go first.' +
      (BASELINE ? `\n\nThe baseline is orchd at ${revisionOf(BASELINE)}.` : ''),
    columns: ['', 'one', 'ten', 'half', 'all'],
    rows: Object.entries(runs).map(([name, rounds]) => [name, ...MILESTONES.map((milestone) => seconds(rounds, milestone))]),
    runs,
  });
} catch (error) {
  report.addFailure('import', error);
}
await storages.stop();
report.finish({ keep: !quick });
