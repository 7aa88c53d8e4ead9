import { HIDDEN } from '../logging/error-values.js';

/** Only the end of a name counts, because `token_type` and `passwordPolicy` hold no credential. */
const SECRET_NAME =
  /(secret|passw(or)?d|passphrase|pwd|token|jwt|authorization|cookie|credential|(api|access|private|secret|signing)[-_ ]?key)s?([-_]?(hash|confirmation))?$/i;
/** Below a secret name, these fields hold the credential itself, as in `tokens.access`. */
const PART_NAME = /^(access|refresh|key)$/;
/** Matches one word, an authorization header, a list of cookies or a PEM key. Chinese has no spaces, so uncased letters indicate a sentence. */
const SECRET_VALUE = /^((bearer|basic|token|bot) )?[^\s\p{Lo}]+$|^[^\s=]+=[^\s;]*;|^-----BEGIN /iu;
/** How many characters decide whether a value is a credential. A few megabytes would exhaust the stack of the pattern. */
const MAX_EXAMINED = 100_000;
/** A code consists of words, whereas a generated credential has digits, is longer or keeps changing its case. */
const CODE = /^(?=[\p{L}._:! -]{1,48}$)(?!.*([a-z][A-Z]+){3})/u;
const NUMBERED_CODE = /^(E|ERR|[A-Z]{1,6}[-_])\d{1,5}$/;
/** An object with such a name maps fields to their problems. */
const PROBLEM_HOLDER = /errors|messages?|constraints|validation|violations|issues|problems|reasons/i;
const PROBLEM_WORD =
  /required|missing|empty|blank|invalid|incorrect|wrong|mismatch|malformed|expired|revoked|weak|declined|denied|failed|rejected|insufficient|unknown|unauthorized|length|^bad.*token$|^too.?(short|long|common|simple|similar|old|many)|^not[_A-Z]*(found|set|configured|allowed|valid)/i;
/** These words also occur in passwords, so they count only as the whole last word. */
const LAST_PROBLEM_WORD =
  /(^|[_. -])(forbidden|(re)?used|(un)?(registered|verified|supported)|exceeded|exhausted|pending|compromised|breached|disabled|inactive|suspended|locked)$/i;
/** A token can also be a currency, and `max_tokens` is an amount. */
const SYMBOL_OR_AMOUNT = /^([a-z]{0,3}\d?[A-Z]{2,6}(\.e)?|[a-z]{2,4}|\d{1,5})$/;

/**
 * Hides the value of a response's field if it looks like a credential. A code that describes the field's problem is kept.
 *
 * @param holder the name of the object that has the field
 */
export function withoutSecret(holder: string, name: string, value: string): string {
  if (!SECRET_NAME.test(PART_NAME.test(name) ? holder : name) || !SECRET_VALUE.test(value.slice(0, MAX_EXAMINED))) return value;
  if (PROBLEM_HOLDER.test(holder) && (CODE.test(value) || NUMBERED_CODE.test(value))) return value;
  const isCode = CODE.test(value) && (PROBLEM_WORD.test(value) || LAST_PROBLEM_WORD.test(value.replaceAll(/(?<=[a-z])(?=[A-Z])/g, ' ')));
  return isCode || (/tokens?$/i.test(name) && SYMBOL_OR_AMOUNT.test(value)) ? value : HIDDEN;
}
