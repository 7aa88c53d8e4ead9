// npm test runs the quick suite, and works in a fresh clone. `--all` adds the other suites, and `--check` adds the static checks.
import { parseArgs } from 'node:util';
import { ensure } from './ensure.mjs';
import { providePrograms } from './provide-programs.mjs';
import { jest, printSlowestFiles } from './run-jest.mjs';
import { report, step } from './run.mjs';
import { SUITES } from './test-suites.mjs';

const { all, check } = parseArgs({ options: { all: { type: 'boolean' }, check: { type: 'boolean' } } }).values;
const runSuite = (name, options) => jest(name, SUITES[name], options);

await Promise.all([ensure(), providePrograms({ all })]);

const results = [];
for (const name of all ? ['quick', 'long', 'e2e-redis'] : ['quick']) results.push(await runSuite(name));
// Installs and compilers run last, because they would starve the services that the end-to-end tests watch.
const last = [];
if (all) last.push(runSuite('install', { quiet: true }));
if (check) last.push(step('check', 'npm', ['run', '--silent', 'check', '--', '--static'], { quiet: true }));
results.push(...(await Promise.all(last)));

for (const { name } of results) if (name in SUITES) printSlowestFiles(name);
for (const result of results) report(result);
process.exitCode = results.every(({ ok }) => ok) ? 0 : 1;
