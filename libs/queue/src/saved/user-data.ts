// Locates the application's data in what is stored with a job, so that the API can mask it. Names and error messages do not count as such data.
import { CLEAN_UP_RESULT_SIGNAL } from './clean-up-results.js';
import { NO_RETRY_SIGNAL } from './no-retry.js';
import { isReserved, RESERVED, RESERVED_PREFIXES } from './reserved.js';
import { RETRY_FROM_SIGNAL } from './retry-from.js';
import { readStep, type StoredKind } from './step-format.js';
import { WAIT_CHANGE_SIGNAL } from './wait-changes.js';

const OWN_KINDS: readonly StoredKind[] = ['sleep', 'children', 'failure', 'attempts', 'version'];
const OWN_VALUES: readonly string[] = Object.values(RESERVED);
const OWN_PREFIXES: readonly string[] = Object.values(RESERVED_PREFIXES);
const OWN_SIGNALS: readonly string[] = [NO_RETRY_SIGNAL, RETRY_FROM_SIGNAL, WAIT_CHANGE_SIGNAL];

/**
 * @internal Returns the text of a saved value or a signal with `mask` applied to the application's data. The kind `signal` stands for the
 * state of a wait, which wraps the data. An unknown reserved name gets an empty text, because a newer version may have put data anywhere in it.
 */
export function maskUserData(
  storedAs: 'value' | 'signal',
  name: string,
  text: string,
  mask: (json: string, kind: 'step' | 'signal') => string,
): string {
  if (storedAs === 'signal') {
    if (!isReserved(name) || name === CLEAN_UP_RESULT_SIGNAL) return mask(text, 'step');
    return OWN_SIGNALS.includes(name) ? text : '';
  }
  if (name.startsWith(`${CLEAN_UP_RESULT_SIGNAL}:`)) return mask(text, 'step');
  if (isReserved(name)) return OWN_VALUES.includes(name) || OWN_PREFIXES.some((prefix) => name.startsWith(prefix)) ? text : '';
  const { kind, json } = readStep(name, text);
  if (OWN_KINDS.includes(kind)) return text;
  return text.slice(0, text.length - json.length) + mask(json, kind === 'signal' ? kind : 'step');
}
