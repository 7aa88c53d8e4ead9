import { withTraceContext } from './trace-context.js';

const entries = (count: number): string[] => Array.from({ length: count }, (_, i) => `v${i}=`.padEnd(50, 'x'));

it.each([
  ['tracestate', entries(20).join(' ,\t'), entries(10).join()],
  ['tracestate', ['a=1', 'long='.padEnd(200, 'x'), ...entries(8)].join(), ['a=1', ...entries(8)].join()],
  ['baggage', entries(20).join(), entries(10).join()],
  ['baggage', 'one='.padEnd(600, 'x'), undefined],
  ['other', entries(20).join(), undefined],
])('a long %s header keeps only whole entries (%#)', (name, value, kept) => {
  expect(withTraceContext({}, { [name]: value })![name]).toBe(kept);
});
