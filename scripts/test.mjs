// npm test runs the quick suite, and works in a fresh clone. `--all` runs every test file, and `--check` adds the static checks.
import { parseArgs } from 'node:util';
import { ensure } from './ensure.mjs';
import { providePrograms } from './provide-programs.mjs';
import { jest, printSlowestFiles } from './run-jest.mjs';
import { report, step } from './run.mjs';

const { all, check } = parseArgs({ options: { all: { type: 'boolean' }, check: { type: 'boolean' } } }).values;
const suite = all ? 'all' : 'quick';

await Promise.all([ensure(), providePrograms({ all })]);

const results = [await jest(suite)];
// The checks come last, because they keep two cores busy by themselves.
if (check) results.push(await step('check', 'npm', ['run', '--silent', 'check', '--', '--static'], { quiet: true }));

printSlowestFiles(suite);
for (const result of results) report(result);
process.exitCode = results.every(({ ok }) => ok) ? 0 : 1;
