import { processWide } from './process-wide.js';

it('returns the first value to every later caller', () => {
  const first = new Map();
  expect(processWide('test', first)).toBe(first);
  expect(processWide('test', new Map())).toBe(first);
});
