// npm run bench -- restart [--quick] [--only open,takeover,retention,waiting]: measures how long the write-ahead log takes to open, and
// the memory of its jobs. Every measurement runs in its own process.
import { BASELINE } from './lib/checkouts.mjs';
import { workFolder } from './lib/folders.mjs';
import { readOptions } from './lib/options.mjs';
import { runScript } from './lib/processes.mjs';
import { Report } from './lib/report.mjs';
import { largePayloads } from './restart/large-payloads.mjs';
import { restart } from './restart/measure.mjs';
import { retention } from './restart/retention.mjs';
import { waitingJobs } from './restart/waiting-jobs.mjs';

const PARTS = { open: restart, takeover: largePayloads, retention, waiting: waitingJobs };

const { quick, parts } = readOptions(Object.keys(PARTS));
const work = workFolder();
const report = new Report('restart', 'Restarting the write-ahead log', work);
const progress = (what) => process.stderr.write(`${what}\n`);
const child = (measurement, args, nodeFlags) => runScript('restart-child.mjs', [measurement, JSON.stringify(args)], nodeFlags);

for (const part of parts) report.add(await PARTS[part]({ work, quick, child, progress }));
// A baseline adds its rows to the tables, and a page describes only one commit.
report.finish({ keep: !quick && !BASELINE && parts.length === Object.keys(PARTS).length });
