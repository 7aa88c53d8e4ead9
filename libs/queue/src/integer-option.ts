import { inspect } from 'node:util';
import { InvalidArgumentError, LIMITS } from '@orchd/storage';

/** Returns the value, or throws `invalid_argument` for the field if it is not an integer in the range. */
export function integerOption(field: string, value: number, min: number, max: number = LIMITS.durationMs): number {
  if (Number.isSafeInteger(value) && value >= min && value <= max) return value;
  throw new InvalidArgumentError(field, `must be an integer ${min}..${max}, not ${inspect(value)}`);
}
