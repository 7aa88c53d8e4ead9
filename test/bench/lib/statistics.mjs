// Statistics for a small number of repeated measurements.

/** t(0.975) for 1 to 30 degrees of freedom, which is the factor of a two-sided 95% interval. */
const T_975 = [
  12.706, 4.303, 3.182, 2.776, 2.571, 2.447, 2.365, 2.306, 2.262, 2.228, 2.201, 2.179, 2.16, 2.145, 2.131, 2.12, 2.11, 2.101, 2.093, 2.086,
  2.08, 2.074, 2.069, 2.064, 2.06, 2.056, 2.052, 2.048, 2.045, 2.042,
];
const Z_975 = 1.959964;

/** Returns Student's t for a two-sided 95% interval. Beyond the table, it uses the expansion in Abramowitz & Stegun 26.7.5. */
export function studentT(degreesOfFreedom) {
  const n = degreesOfFreedom;
  if (!Number.isInteger(n) || n < 1) throw new RangeError(`degrees of freedom must be a positive integer, not ${n}`);
  const z = Z_975;
  return T_975[n - 1] ?? z + (z ** 3 + z) / (4 * n) + (5 * z ** 5 + 16 * z ** 3 + 3 * z) / (96 * n ** 2);
}

export function mean(values) {
  assertSome(values);
  return values.reduce((sum, value) => sum + value, 0) / values.length;
}

/** Returns half the width of the 95% confidence interval of the mean, or null for a single value. */
export function halfWidth95(values) {
  assertSome(values);
  const n = values.length;
  if (n === 1) return null;
  const center = mean(values);
  const variance = values.reduce((sum, value) => sum + (value - center) ** 2, 0) / (n - 1);
  return studentT(n - 1) * Math.sqrt(variance / n);
}

export function median(values) {
  return percentile(values, 50);
}

/** Interpolates linearly between the two nearest ranks. */
export function percentile(values, percent) {
  assertSome(values);
  const sorted = [...values].sort((a, b) => a - b);
  const rank = ((sorted.length - 1) * percent) / 100;
  const below = sorted[Math.floor(rank)];
  const above = sorted[Math.ceil(rank)];
  return below + (above - below) * (rank - Math.floor(rank));
}

/**
 * Compares two series that were measured in turns. Returns the two values of the turn with the median ratio, so that their quotient is that
 * ratio, and the quartiles of all ratios. An even number of turns gives the lower of the two middle ratios.
 */
export function compareTurns(values, others) {
  assertSome(values);
  const turns = values.map((value, i) => ({ value, other: others[i], ratio: value / others[i] })).sort((a, b) => a.ratio - b.ratio);
  const ratios = turns.map(({ ratio }) => ratio);
  return { ...turns[Math.floor((turns.length - 1) / 2)], low: percentile(ratios, 25), high: percentile(ratios, 75) };
}

function assertSome(values) {
  if (values.length === 0) throw new RangeError('there are no values');
}
