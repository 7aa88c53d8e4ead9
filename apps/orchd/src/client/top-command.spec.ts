import { ratesSince } from './top-command.js';

const hour = (from: number, done: number[], process = 'one') => ({ process, from, done, died: [0, 0, 1], longest_wait_ms: [] });

it('counts the jobs that finished since the last poll, even across a minute boundary, but not those of another process', () => {
  const before = hour(0, [500, 20, 30]);
  expect(ratesSince(before, hour(0, [500, 20, 37]))).toMatch(/^7 done and 0 dead/);
  expect(ratesSince(before, { ...hour(60_000, [20, 33, 4]), died: [0, 1, 2] })).toMatch(/^7 done and 2 dead/);
  expect(ratesSince(before, hour(0, [0, 0, 1], 'another'))).toBe('');
});
