// Prints the last line of a CI run, which counts the tests.
// The argument is 1 if the run failed. A failure that no test accounts for, such as a lint error, counts as one failed test.
import { readResults } from './run-jest.mjs';

const results = readResults('all') ?? readResults('ci');
if (results === null) console.log('The tests did not start, or did not finish.');
const { numPassedTests = 0, numFailedTests = 0, numRuntimeErrorTestSuites = 0, numPendingTests = 0, numTodoTests = 0 } = results ?? {};
const runFailed = process.argv[2] === '1' || results === null;
const failed = Math.max(numFailedTests + numRuntimeErrorTestSuites, Number(runFailed));
console.log(`${numPassedTests} passed, ${failed} failed, ${numPendingTests + numTodoTests} skipped`);
process.exit(failed === 0 ? 0 : 1);
