// Runs Jest as a step, and reads the results that it writes to reports/<name>.json.
import { existsSync, mkdirSync, readFileSync, rmSync } from 'node:fs';
import { join, relative } from 'node:path';
import { root, step } from '../run.mjs';
import { skipReasons } from './skip-reasons.mjs';
import { SUITES } from './test-suites.mjs';

const SLOWEST_FILES = 20;

const resultFile = (name) => join(root, 'reports', `${name}.json`);

export function jest(name, options) {
  mkdirSync(join(root, 'reports'), { recursive: true });
  // If Jest crashes, the results of an earlier run must not be counted.
  rmSync(resultFile(name), { force: true });
  return step(name, 'npm', ['run', '--silent', 'jest', '--', ...SUITES[name], '--json', `--outputFile=${resultFile(name)}`], options);
}

/** Returns Jest's results for a suite, or null if the suite did not finish. */
export function readResults(name) {
  return existsSync(resultFile(name)) ? JSON.parse(readFileSync(resultFile(name), 'utf8')) : null;
}

export function printSlowestFiles(suite) {
  const files = (readResults(suite)?.testResults ?? []).map(({ name, startTime, endTime }) => ({ name, ms: endTime - startTime }));
  console.log(`Slowest files of the ${suite} suite:`);
  for (const { name, ms } of files.sort((a, b) => b.ms - a.ms).slice(0, SLOWEST_FILES)) {
    console.log(`${(ms / 1000).toFixed(1).padStart(7)} s  ${relative(root, name)}`);
  }
}

/** Repeats Jest's totals, which the list of slow files has pushed out of view, and explains the skipped tests. */
export function printTotals(suite) {
  const results = readResults(suite);
  if (results === null) return;
  const reasons = skipReasons(results);
  const skipped = results.numPendingTests + results.numTodoTests;
  console.log(`${results.numPassedTests} of ${results.numTotalTests} tests passed${skipped > 0 ? `, and ${skipped} were skipped:` : '.'}`);
  for (const line of reasons) console.log(line);
}
