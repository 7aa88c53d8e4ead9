import { jest } from '@jest/globals';
import { withoutValues } from './error-values.js';

jest.setTimeout(300_000);

it('never throws, and takes linear time, whatever a message repeats', () => {
  const parts = [
    'Failed query: ',
    '\nparams',
    "insert into '",
    "''",
    '\\',
    ' - ',
    'Invalid `a` invocation\n',
    '\n',
    ' ',
    'Key (',
    ')=(',
    'malformed a',
    'malformed array literal: "',
    ' "a"',
    'Failing row contains (',
    '?a',
    'http://a:',
    'select ',
    ' with value "',
    "Duplicate entry '",
  ];
  const starts = process.env.ORCHD_TEST_TIER === 'full' ? parts : [parts[Number(process.env.ORCHD_TEST_SEED) % parts.length]!];
  for (const start of starts) for (const part of parts) expect(withoutValues(start + part.repeat(200_000)).length).toBeGreaterThan(0);
});
