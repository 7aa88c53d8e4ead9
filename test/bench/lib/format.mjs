import { halfWidth95, mean } from './statistics.mjs';

/** Formats a number, as in `12,345.6 jobs/s`. */
export function shown(value, digits, unit = '') {
  const number = value.toLocaleString('en-US', { minimumFractionDigits: digits, maximumFractionDigits: digits });
  return unit === '' ? number : `${number} ${unit}`;
}

/** Formats the mean and half of its 95% confidence interval, as in `754.4 ± 6.0`. A single value has no interval. */
export function withInterval(values, digits) {
  const half = halfWidth95(values);
  return half === null ? shown(mean(values), digits) : `${shown(mean(values), digits)} ± ${shown(half, digits)}`;
}

/**
 * Formats the ratio of two series that were measured in turns, as in `0.80 (0.75-0.85)`, unless its 95% confidence interval includes 1. The
 * mean is geometric, so that the verdict does not depend on which series is the divisor.
 */
export function ratioBeyondNoise(values, others) {
  const logs = values.map((value, i) => Math.log(value / others[i]));
  const [center, half] = [mean(logs), halfWidth95(logs)];
  if (half === null || Math.abs(center) <= half) return 'within noise';
  const [ratio, low, high] = [center, center - half, center + half].map((log) => shown(Math.exp(log), 2));
  return `${ratio} (${low}-${high})`;
}
