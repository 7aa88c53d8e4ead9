import { findJsonLoss } from '@orchd/api/display';
import { ApiError } from './api.js';

/** What the API and the dashboard show in place of a hidden value. */
const MASKS = ['[redacted]', '[secret]'];

/**
 * Parses the text of a field, or throws an error that the form shows next to it.
 *
 * @param stored The value that is being edited. A mask that it does not contain was pasted from a masked view, and is rejected.
 */
export function parseJson(name: string, text: string, stored: unknown = null): unknown {
  const invalid = (problem: string): ApiError => new ApiError(400, 'invalid_argument', problem, { [name]: problem });
  let value: unknown;
  let json: string;
  try {
    value = JSON.parse(text);
    json = JSON.stringify(value);
  } catch (error) {
    throw invalid(`This is not valid JSON: ${(error as Error).message}`);
  }
  const loss = findJsonLoss(text);
  if (loss) throw invalid(`A value would be lost, because ${loss}.`);
  const pasted = MASKS.find((mask) => json.split(mask).length > JSON.stringify(stored).split(mask).length);
  if (pasted) throw invalid(`${pasted} stands for a hidden value. Replace it with the real value.`);
  return value;
}
