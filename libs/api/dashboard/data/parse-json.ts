import { findRoundedInteger } from '@orchd/api/display';
import { ApiError } from './api.js';

/** Parses the text of a field, or throws an error that the form shows next to it. */
export function parseJson(name: string, text: string): unknown {
  const invalid = (problem: string): ApiError => new ApiError(400, 'invalid_argument', problem, { [name]: problem });
  let value: unknown;
  try {
    value = JSON.parse(text, finite);
  } catch (error) {
    throw invalid(`This is not valid JSON: ${(error as Error).message}`);
  }
  const rounded = findRoundedInteger(text);
  if (rounded) throw invalid(`${rounded.literal.slice(0, 40)} would be rounded. Write it as a string.`);
  return value;
}

/** Rejects numbers that overflow, because they would be sent as null. */
function finite(name: string, value: unknown): unknown {
  if (value === Infinity || value === -Infinity) throw new Error(`the number ${name} is too large`);
  return value;
}
