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
