import { expect, it } from '@jest/globals';
import { execFileSync } from 'node:child_process';
import { join } from 'node:path';
import { caseTitle } from '../../libs/storage/src/testing/kit-case.js';

const ROOT = join(import.meta.dirname, '../..');
const SCRIPT = `
  import { skipReasons } from './scripts/jest/skip-reasons.mjs';
  console.log(skipReasons(JSON.parse(process.argv[1])).join('\\n'));`;

it('counts each skipped test once, and prefers a missing program to the conditions of a kit case', () => {
  const title = caseTitle({ title: 'survives a crash', only: ['persistent'], run: () => Promise.resolve() });
  const skipped = { status: 'pending', ancestorTitles: ['Memory'], title };
  const withoutRedis = { ...skipped, ancestorTitles: ['Redis (needs redis-server)', 'crashes'] };
  const others = [{ ...skipped, title: 'reads a pipe' }, ...['passed', 'failed'].map((status) => ({ ...skipped, status }))];
  const assertionResults = [...others, skipped, skipped, withoutRedis, withoutRedis, withoutRedis];
  const results = JSON.stringify({ testResults: [{ name: join(ROOT, 'a.spec.ts'), assertionResults }] });
  const output = execFileSync(process.execPath, ['--input-type=module', '--eval', SCRIPT, results], { cwd: ROOT, encoding: 'utf8' });
  expect(output.trimEnd().split('\n')).toEqual([
    '      3  The test needs redis-server.',
    expect.stringMatching(/^ +2 +The case of the conformance kit does not apply/),
    expect.stringMatching(/^ +1 +A condition in a\.spec\.ts/),
  ]);
});
