// What a caller without the scope `operate` sees of errors, logs and progress.
import { MASK, maskText, maskValue } from './masking.js';

/** Punctuation at the end belongs to the sentence, and a backslash there escapes a quote. */
const URL_WITH_PATH = /((?:http|ws)s?:\\?\/\\?\/[^\s/\\"']*)\\?\/[^\s"']*[^\s"'\\:;,.)]/gi;
/** The error of an `http` job quotes the response, in which a server can repeat the path alone, as in `Cannot POST /hooks/a1`. */
const QUOTED_RESPONSE = /\bthe response was \d+: .*/g;
const BARE_PATH = /(?<![\w<:/])\/[^\s"'<>]+/g;

/** The path of a webhook or a bot's API is its credential, and nothing distinguishes it from an ordinary path. */
export function withoutPaths(text: string, mask = MASK): string {
  return text.replace(URL_WITH_PATH, `$1/${mask}`);
}

export function maskMessage(text: string): string {
  return withoutPaths(maskText(text)).replace(QUOTED_RESPONSE, (line) => line.replace(BARE_PATH, `/${MASK}`));
}

/** Every string below these members is a message, in whichever response or record they appear. */
const MESSAGES = new Set([
  ...['error', 'errors', 'earlier_errors', 'earlierErrors', 'undoneError', 'failure', 'failing', 'retrying', 'scattered'],
  ...['log', 'message', 'progress', 'blanks'],
  // The audit trail records the filters of bulk actions, which quote errors.
  'input',
]);
/** These members hold the application's data, to which `Redaction` applies other rules. */
const DATA = new Set(['payload', 'result', 'value']);
/** Clients look up jobs, groups and steps by these members, so they stay whole inside a message too. */
const KEYS = new Set(['id', 'key', 'group', 'groups', 'queue', 'type', 'cause', 'step']);

/** Returns a copy of a response or a record without the credentials in its messages and in `meta`. */
export function maskMessages<T>(value: T, isMessage = false): T {
  if (typeof value === 'string') return (isMessage ? maskMessage(value) : value) as T;
  if (typeof value !== 'object' || value === null) return value;
  if (Array.isArray(value)) return value.map((item: unknown) => maskMessages(item, isMessage)) as T;
  const copy = { ...value } as Record<string, unknown>;
  for (const name of Object.keys(copy)) {
    if (DATA.has(name) || KEYS.has(name)) continue;
    copy[name] = name === 'meta' ? maskValue(copy[name]) : maskMessages(copy[name], isMessage || MESSAGES.has(name));
  }
  return copy as T;
}
