// npm test runs the quick suite, and works in a fresh clone. `--ci` runs the short tier, and `--all` the full tier.
// `--check` runs the static checks first, and runs no tests if one of them fails.
import { parseArgs } from 'node:util';
import { ensure } from './ensure.mjs';
import { providePrograms } from './jest/provide-programs.mjs';
import { jest, printSlowestFiles, printTotals } from './jest/run-jest.mjs';
import { report, step } from './run.mjs';

const flag = { type: 'boolean' };
const { all, ci, check } = parseArgs({ options: { all: flag, ci: flag, check: flag } }).values;
const suite = all ? 'all' : ci ? 'ci' : 'quick';
if (all) process.env.ORCHD_TEST_TIER = 'full';

const provided = providePrograms(suite);
await ensure();
const checks = check ? await step('check', 'npm', ['run', '--silent', 'check', '--', '--static']) : null;
// Even after a failed check, apt-get must finish before this process exits.
await provided;
if (checks?.ok === false) process.exit(1);

const result = await jest(suite);
printSlowestFiles(suite);
printTotals(suite);
report(result);
process.exitCode = result.ok ? 0 : 1;
