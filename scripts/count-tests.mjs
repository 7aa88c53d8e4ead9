// Prints the last line of a CI run: the test counts of all suites.
// The argument is 1 if the run failed. A failure that no test accounts for, such as a lint error, counts as one failed test.
import { readResults } from './run-jest.mjs';
import { SUITES } from './test-suites.mjs';

const runFailed = process.argv[2] === '1';
const total = { passed: 0, failed: 0, skipped: 0 };

for (const suite of Object.keys(SUITES)) {
  const results = readResults(suite);
  if (results === null) {
    console.log(`The ${suite} suite did not finish.`);
    total.failed += 1;
    continue;
  }
  total.passed += results.numPassedTests;
  total.failed += results.numFailedTests + results.numRuntimeErrorTestSuites;
  total.skipped += results.numPendingTests + results.numTodoTests;
}
if (runFailed && total.failed === 0) total.failed = 1;
console.log(`${total.passed} passed, ${total.failed} failed, ${total.skipped} skipped`);
process.exit(total.failed === 0 ? 0 : 1);
