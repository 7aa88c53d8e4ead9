// npm run bench -- ordinary [--quick] [--repeats N] [--only small,busy,steps,transactions]: compares orchd with the other queues under the
// loads that most applications have. Every measurement runs in its own process.
import { startStorages } from './composition/storages.mjs';
import { workFolder } from './lib/folders.mjs';
import { readOptions } from './lib/options.mjs';
import { runScript } from './lib/processes.mjs';
import { Report } from './lib/report.mjs';
import { busy, small, steps, transactions } from './ordinary/parts.mjs';

const PARTS = { small, busy, steps, transactions };

const { quick, repeats, parts } = readOptions(Object.keys(PARTS));
const work = workFolder();
const report = new Report('ordinary', 'Ordinary loads', work);
const storages = await startStorages(work, 'everysec');
const progress = (what) => process.stderr.write(`${what}\n`);

/** Runs one measurement on an empty storage. */
async function measure(storage, measurement, library) {
  const settings = await storages.empty(storage);
  return runScript('ordinary-child.mjs', [measurement, JSON.stringify({ settings, library, runMs: quick ? 200 : 1000 })]);
}

for (const part of parts) {
  try {
    report.add(await PARTS[part]({ repeats, measure, progress }));
  } catch (error) {
    report.addFailure(part, error);
  }
}
await storages.stop();
report.finish({ keep: !quick && parts.length === Object.keys(PARTS).length });
