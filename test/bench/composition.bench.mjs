// npm run bench -- composition [--quick] [--repeats N] [--only groups,short-backlog,fairness,children,many-children,steps]: measures
// groups, children and steps on every storage. Every measurement runs in its own process.
import { children, fairness, groups, manyChildren, shortBacklog, steps } from './composition/parts.mjs';
import { startStorages } from './composition/storages.mjs';
import { workFolder } from './lib/folders.mjs';
import { readOptions } from './lib/options.mjs';
import { runScript } from './lib/processes.mjs';
import { Report } from './lib/report.mjs';

const PARTS = { groups, 'short-backlog': shortBacklog, fairness, children, 'many-children': manyChildren, steps };

const { quick, repeats, parts } = readOptions(Object.keys(PARTS));
const work = workFolder();
const report = new Report('composition', 'Groups, children and steps', work);
const storages = await startStorages(work);
const progress = (what) => process.stderr.write(`${what}\n`);

/** Runs one measurement on an empty storage. */
async function measure(storage, measurement, args) {
  const settings = await storages.empty(storage);
  return runScript('composition-child.mjs', [measurement, JSON.stringify({ settings, ...args })], ['--expose-gc']);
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
