import type { JobDto } from '@orchd/api';
import { describeJob } from './job-text.js';

const JOB = { id: 'j1', state: 'dead', queue: 'default', type: 'payout', payload: null, error: null, progress: null };
const LISTS = { earlier_errors: [], meta: {}, log: [] };
const TIMES = { created_at: 0, run_at: 0, started_at: 0, finished_at: 0 };

it.each([
  ["Ann's $fee", `"Ann's $fee". Command: orchd jobs retry j1 --from-step 'Ann'\\''s $fee'`],
  ['--fee', '"--fee". Command: orchd jobs retry j1 --from-step=--fee'],
  ['get /?token=hunter2', '"get /?token=[secret]".'],
  ['a\nb', '"a\\nb".'],
])('shows the command of a repair only if it can quote the step exactly (%j)', (from, line) => {
  const repairs = [{ action: 'retry', from, repeats: [], message: `${JSON.stringify(from)}.` }] as const;
  expect(describeJob({ ...JOB, ...LISTS, ...TIMES } as unknown as JobDto, { entries: [], repairs })).toContain(`\nrepair    ${line}\n`);
});

it('indents the further lines of an error, and escapes their control characters', () => {
  const error = { code: 'failed', message: 'closed\r\nstate     done\u001b[2J\n', at: 0 };
  const text = describeJob({ ...JOB, ...LISTS, ...TIMES, error } as unknown as JobDto);
  expect(text).toMatch(/\nerror {5}failed: closed, 1970.*\n {10}state {5}done\\u\{1b\}\[2J\npayload/);
});
