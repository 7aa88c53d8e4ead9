// npm run bench -- tenants [--quick] [--repeats N] [--only quota,rates,idle,signals]: measures rates per group and signals on every
// storage. Every measurement runs in its own process.
import { startStorages } from './composition/storages.mjs';
import { workFolder } from './lib/folders.mjs';
import { readOptions } from './lib/options.mjs';
import { runScript } from './lib/processes.mjs';
import { Report } from './lib/report.mjs';
import { idle, quota, rates, signals } from './tenants/parts.mjs';

const PARTS = { quota, rates, idle, signals };

const { quick, repeats, parts } = readOptions(Object.keys(PARTS));
const work = workFolder();
const report = new Report('tenants', 'Rates per group and signals', work);
const storages = await startStorages(work);
const progress = (what) => process.stderr.write(`${what}\n`);

/** Runs one measurement on an empty storage. */
async function measure(storage, measurement, args) {
  const settings = await storages.empty(storage);
  return runScript('tenants-child.mjs', [measurement, JSON.stringify({ settings, ...args })], ['--expose-gc']);
}

for (const part of parts) {
  try {
    report.add(await PARTS[part]({ repeats, quick, measure, progress }));
  } catch (error) {
    report.addFailure(part, error);
  }
}
await storages.stop();
report.finish({ keep: !quick && parts.length === Object.keys(PARTS).length });
