// Threads and processes load this file, so it must import nothing.
// A value is matched with `xx*`, because `x+` can exhaust the stack on a few megabytes.

export const HIDDEN = '[value]';

/** Receives the text from the opening delimiter of a value up to the next value of its kind, and returns it without the value. */
type Mask = (text: string) => string;

/**
 * Each pattern captures what a library writes before a value. Libraries do not escape the value, and applications join several messages and
 * add their own words, so the mask has to find where the value ends. Nothing may take more than linear time, because a message can have megabytes.
 */
const QUOTED_VALUES: readonly (readonly [before: RegExp, mask: Mask, onlyIf?: RegExp])[] = [
  // Drizzle appends the parameters, and nothing marks their end.
  [/((?:^|\n)Failed query: )/, (text) => text.replace(/\nparams: [^]*/, ''), /^Failed query: /],
  // Prisma prints the source code and the arguments of an invalid call, between the name of the call and the reason.
  [/((?:^|\n{1,3})Invalid `[^`]{1,200}` invocation)/, (text) => text.replace(/^([^\n]*\n)[^]*\n\n/, '$1\n'), /^\n?Invalid `/],
  // PostgreSQL quotes a value that it cannot convert, and describes the row that violates a constraint.
  [/(invalid input (?:syntax|value) for [^:]{1,100}: |malformed \w{1,20} literal: )(?=\\?")/, (text) => HIDDEN + afterQuotes(text)],
  [
    /((?:Key|conflicts with (?:existing )?key) \([^=]{1,200}\)=|Failing row contains )(?=\()/,
    (text) => `(${HIDDEN})${afterParentheses(text)}`,
  ],
  // MySQL quotes a duplicate or invalid value, and Joi and Yup quote the input.
  [/(Duplicate entry |Incorrect \w{1,20} value: )(?=')/, (text) => text.replace(/^(?:[^]*'(?= for (?:key|column|function))|[^]*)/, HIDDEN)],
  [/( with value )(?=\\?")/, (text) => text.replace(/^[^]*"(?= fails to match)/, HIDDEN)],
  [/(but the final value was: |\(cast from the value )(?=`)/, (text) => HIDDEN + afterQuotes(text).replace(/^\.$/, '')],
];

/** Returns what follows a quoted value. The value reaches to the last quote that does not belong to a later pair, as in `column "name"`. */
function afterQuotes(text: string): string {
  const quote = text.slice(0, text.startsWith('\\') ? 2 : 1);
  const parts = text.split(quote);
  const canFollowValue = (i: number): boolean => i >= 2 && !/^[\p{L}\p{N}]/u.test(parts[i]!);
  const isQuotedName = (i: number): boolean => /[\s(=.`]/.test(parts[i - 1]!.slice(-1)) && /^[^\s,:}\])][^\n]*$/.test(parts[i]!);
  let end = parts.length - 1;
  // With an odd number of quotes, the pairs are uncertain.
  while (end % 2 === 0 && canFollowValue(end - 2) && isQuotedName(end - 1)) end -= 2;
  return canFollowValue(end) ? parts.slice(end).join(quote) : '';
}

/** Returns what follows a list of values. The list reaches to the last parenthesis that PostgreSQL's sentence can continue from. */
function afterParentheses(text: string): string {
  let end = text.lastIndexOf(')');
  let depth = -1;
  for (const { 0: found, index } of text.matchAll(/\(|\)(?:\.| $| already exists| is (?:not present|still referenced|duplicated))?/g)) {
    if (found.startsWith(') ') || (found === ').' && depth === 0)) end = index;
    depth = found === '(' ? depth + 1 : Math.max(0, depth - 1);
  }
  return end === -1 ? '' : text.slice(end + 1);
}

/** got and node-fetch quote the URL of the request. */
function withoutCredentials(message: string): string {
  return message
    .replaceAll(/([?&][\w-]{0,30}(?:key|token|secret|password|signature|sig|auth|credential|appid)=)[^&\s"'][^&\s"']*/gi, `$1${HIDDEN}`)
    .replaceAll(/(:\/\/[^\s/:@]{0,200}:)[^\s/@]{1,200}@/g, `$1${HIDDEN}@`);
}

const STATEMENT_START =
  /^select\s|\b(?:select\s[^]{1,200}?\sfrom|into\s[^\s(]{1,200}\s*(?:\(|values\b)|update\s+\S{1,200}\s+set\b|from\s+\S{1,200}\s+where\b)/i;

/** Knex fills the values into the statement, which it puts before the driver's message. */
function withoutLiterals(message: string): string {
  const end = message.lastIndexOf(' - ');
  const start = end === -1 ? -1 : message.slice(0, Math.min(end, 10_000)).search(STATEMENT_START);
  if (start === -1) return message;
  let isInLiteral = false;
  // The reasons between joined statements can have apostrophes, as in "doesn't".
  const statement = message.slice(start, end).replaceAll(/\\[^]|''|(?<=\w\w)'[st] |'|[^\\'][^\\']*/g, (token) => {
    if (token !== "'") return isInLiteral ? '' : token;
    isInLiteral = !isInLiteral;
    return isInLiteral ? HIDDEN : '';
  });
  return message.slice(0, start) + statement + message.slice(end);
}

/** Removes the credentials of a URL and the values of a rejected statement from an error's message, which is stored and logged where `redact` cannot find them. */
export function withoutValues(message: string): string {
  let text = withoutLiterals(message);
  for (const [before, mask, onlyIf] of QUOTED_VALUES) {
    if (onlyIf && !onlyIf.test(text)) continue;
    // The captured text is at the odd positions.
    text = text
      .split(before)
      .map((part, i) => (i > 0 && i % 2 === 0 ? mask(part) : part))
      .join('');
  }
  return withoutCredentials(text);
}
