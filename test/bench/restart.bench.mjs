// npm run bench -- restart [--quick]: measures how long the write-ahead log takes to open. Every measurement runs in its own process.
import { workFolder } from './lib/folders.mjs';
import { readOptions } from './lib/options.mjs';
import { runScript } from './lib/processes.mjs';
import { Report } from './lib/report.mjs';
import { largePayloads } from './restart/large-payloads.mjs';
import { restart } from './restart/measure.mjs';

const { quick } = readOptions(['restart']);
const work = workFolder();
const report = new Report('restart', 'Restarting the write-ahead log', work);
const progress = (what) => process.stderr.write(`${what}\n`);
const child = (measurement, args) => runScript('restart-child.mjs', [measurement, JSON.stringify(args)]);

report.add(await restart({ work, quick, child, progress }));
report.add(await largePayloads({ work, quick, child, progress }));
report.finish({ keep: !quick });
