import { expect, it } from '@jest/globals';
import { aligned } from './job-poller.js';

it.each([20, 300, 1000])('gives the polls that start within %d ms a few common times, and never delays one', (delayMs) => {
  const starts = Array.from({ length: delayMs }, (_, i) => 12_345 + i);
  const delays = starts.map((nowMs) => aligned(delayMs, nowMs));
  expect(new Set(starts.map((nowMs, i) => nowMs + delays[i]!)).size).toBeLessThanOrEqual(5);
  expect(Math.min(...delays)).toBeGreaterThanOrEqual(delayMs / 2);
  expect(Math.max(...delays)).toBeLessThanOrEqual(delayMs);
});
