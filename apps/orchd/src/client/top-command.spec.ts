import { ratesSince } from './top-command.js';

const hour = (from: number, done: number[], process = 'one') => ({ process, from, done, died: [0, 0, 1], longest_wait_ms: [] });

it('counts what ended since the last look, also over the end of a minute, and nothing of another process', () => {
  const before = hour(0, [500, 20, 30]);
  expect(ratesSince(before, hour(0, [500, 20, 37]))).toMatch(/^7 done and 0 dead/);
  expect(ratesSince(before, { ...hour(60_000, [20, 33, 4]), died: [0, 1, 2] })).toMatch(/^7 done and 2 dead/);
  expect(ratesSince(before, hour(0, [0, 0, 1], 'another'))).toBe('');
});
