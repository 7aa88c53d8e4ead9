// npm run bench -- log [--quick] [--repeats N] [--only growth,compactor,post,steps,storm]: measures the write-ahead log over time and at
// scale. Every measurement runs in its own process.
import { workFolder } from './lib/folders.mjs';
import { readOptions } from './lib/options.mjs';
import { runScript } from './lib/processes.mjs';
import { Report } from './lib/report.mjs';
import { cost, growth } from './log/churn.mjs';
import { postLatency } from './log/post-latency.mjs';
import { retryStorm } from './log/retry-storm.mjs';
import { steps } from './log/steps.mjs';

const PARTS = { growth, compactor: cost, post: postLatency, steps, storm: retryStorm };
const child = (measurement, args, nodeFlags = []) => runScript('log-child.mjs', [measurement, JSON.stringify(args)], nodeFlags);

const { quick, repeats, parts } = readOptions(Object.keys(PARTS));
const work = workFolder();
const report = new Report('log', 'The write-ahead log over time and at scale', work);
const progress = (what) => process.stderr.write(`${what}\n`);

for (const name of parts) {
  try {
    report.add(await PARTS[name]({ work, repeats, quick, child, progress }));
  } catch (error) {
    report.addFailure(name, error);
  }
}
report.finish({ keep: !quick && parts.length === Object.keys(PARTS).length });
