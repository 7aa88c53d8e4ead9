// Explains why tests were skipped. Jest records no reason, so it is read from their titles.
import { relative } from 'node:path';
import { root } from '../run.mjs';

/** `describeWith` and the fixtures of the servers add this to the title of a suite that they skip. */
const REQUIREMENT = / \(needs (.+)\)$/;
/** The conformance kit lists the capabilities that a case requires. */
const KIT_CONDITIONS = / \[.+ adapters\]$/;

/** Returns a line for each reason in Jest's results, the most frequent first. */
export function skipReasons({ testResults }) {
  const counts = new Map();
  for (const { name, assertionResults } of testResults) {
    for (const test of assertionResults.filter(({ status }) => status !== 'passed' && status !== 'failed')) {
      const reason = reasonFor(test, name);
      counts.set(reason, (counts.get(reason) ?? 0) + 1);
    }
  }
  return [...counts].sort(([, a], [, b]) => b - a).map(([reason, count]) => `${String(count).padStart(7)}  ${reason}`);
}

function reasonFor({ ancestorTitles, title }, file) {
  const missing = ancestorTitles.map((suite) => REQUIREMENT.exec(suite)?.[1]).find(Boolean);
  if (missing) return `The test needs ${missing}.`;
  if (KIT_CONDITIONS.test(title)) return 'The case of the conformance kit does not apply to the storage, such as a restart in memory.';
  return `A condition in ${relative(root, file)} is not met, such as the operating system or an installed program.`;
}
