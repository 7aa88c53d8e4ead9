// The syntax that all records share: a JSON array, which a job's payload may follow.
import { OrchdError } from '../../contract/index.js';

/** Separates a job's array from its payload. JSON always escapes tabs, so the array contains none. */
export const PAYLOAD_SEPARATOR = '\t';
/** The array holds one of these in place of the payload. The payload follows unchanged, or as JSON if it contains a line feed. */
export const PLAIN = 0;
export const IN_JSON = 1;
export const PAYLOAD_AT = 4;
/** The position of the text in a `v` record. */
export const SAVED_TEXT_AT = 5;

/** Parses a record into its array, with the payload in place. Throws `storage_damaged`. */
export function fieldsOf(line: string): unknown[] {
  const end = line.indexOf(PAYLOAD_SEPARATOR);
  const fields = parse(end === -1 ? line : line.slice(0, end));
  if (!Array.isArray(fields)) throw unreadable('it is not an array');
  if (end !== -1) fields[PAYLOAD_AT] = fields[PAYLOAD_AT] === PLAIN ? copied(line.slice(end + 1)) : parse(line.slice(end + 1));
  return fields;
}

function parse(text: string): unknown {
  try {
    return JSON.parse(text);
  } catch (error) {
    throw unreadable('it is not JSON', error);
  }
}

/** Copies a string, because a slice would keep the whole batch in memory. V8 implements a join as a copy, unlike a concatenation. */
export function copied(text: string): string {
  return [text.charAt(0), text.slice(1)].join('');
}

/** The message does not quote the record, because payloads and keys are private and error messages get shared. */
export function unreadable(problem: string, cause?: unknown): OrchdError {
  return new OrchdError('storage_damaged', `a record cannot be read: ${problem}`, { cause });
}
