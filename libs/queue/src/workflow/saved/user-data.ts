// Locates the application's data in what is stored with a job, so that the API can mask it.
import { CLEAN_UP_RESULT_SIGNAL, RESERVED_SIGNALS } from '@orchd/storage/internal';
import { isReserved, RESERVED, RESERVED_PREFIXES } from './reserved.js';
import { readStep, type StoredKind } from './step-format.js';

const OWN_KINDS: readonly StoredKind[] = ['sleep', 'children', 'failure', 'attempts', 'version'];
const OWN_VALUES: readonly string[] = Object.values(RESERVED);
const OWN_PREFIXES: readonly string[] = Object.values(RESERVED_PREFIXES);

/**
 * @internal Returns the text of a saved value or a signal with `mask` applied to the application's data. The kind `signal` stands for the
 * state of a wait, which wraps the data, and `own` for orchd's own values, which can quote errors. An unknown reserved name gets an empty
 * text, because a newer version may have put data anywhere in it.
 */
export function maskUserData(
  storedAs: 'value' | 'signal',
  name: string,
  text: string,
  mask: (json: string, kind: 'step' | 'signal' | 'own') => string,
): string {
  if (storedAs === 'signal') {
    if (!isReserved(name) || RESERVED_SIGNALS.get(name)?.hasUserData) return mask(text, 'step');
    return RESERVED_SIGNALS.has(name) ? text : '';
  }
  if (name.startsWith(`${CLEAN_UP_RESULT_SIGNAL}:`)) return mask(text, 'step');
  if (isReserved(name)) return OWN_VALUES.includes(name) || OWN_PREFIXES.some((prefix) => name.startsWith(prefix)) ? mask(text, 'own') : '';
  const { kind, json } = readStep(name, text);
  return text.slice(0, text.length - json.length) + mask(json, OWN_KINDS.includes(kind) ? 'own' : kind === 'signal' ? kind : 'step');
}
