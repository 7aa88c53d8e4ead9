// npm run bench -- cpu [--quick] [--repeats N] [--only workers,fall,ways,hang,hop,storm]: measures CPU-bound jobs against openssl on the
// same cores, and how long it takes to detect and terminate a hung thread.
import { fall } from './cpu/fall.mjs';
import { hang } from './cpu/hang.mjs';
import { hop } from './cpu/hop.mjs';
import { storm } from './cpu/storm.mjs';
import { ways } from './cpu/ways.mjs';
import { workers } from './cpu/workers.mjs';
import { workFolder } from './lib/folders.mjs';
import { readOptions } from './lib/options.mjs';
import { Report } from './lib/report.mjs';

const PARTS = { workers, fall, ways, hang, hop, storm };

const { quick, repeats, parts } = readOptions(Object.keys(PARTS));
const work = workFolder();
const report = new Report('cpu', 'CPU-bound jobs', work);
const progress = (what) => process.stderr.write(`${what}\n`);

for (const part of parts) {
  try {
    report.add(await PARTS[part]({ work, repeats, quick, progress }));
  } catch (error) {
    report.addFailure(part, error);
  }
}
report.finish({ keep: !quick && parts.length === Object.keys(PARTS).length });
