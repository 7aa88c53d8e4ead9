// npm test runs the quick suite, and works in a fresh clone. `--all` runs every test file.
// `--check` runs the static checks first, and runs no tests if one of them fails.
import { parseArgs } from 'node:util';
import { ensure } from './ensure.mjs';
import { providePrograms } from './provide-programs.mjs';
import { jest, printSlowestFiles } from './run-jest.mjs';
import { report, step } from './run.mjs';

const { all, check } = parseArgs({ options: { all: { type: 'boolean' }, check: { type: 'boolean' } } }).values;
const suite = all ? 'all' : 'quick';

const provided = providePrograms({ all });
await ensure();
const checks = check ? await step('check', 'npm', ['run', '--silent', 'check', '--', '--static']) : null;
// Even after a failed check, apt-get must finish before this process exits.
await provided;
if (checks?.ok === false) process.exit(1);

const result = await jest(suite);
printSlowestFiles(suite);
report(result);
process.exitCode = result.ok ? 0 : 1;
