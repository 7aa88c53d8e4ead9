const COMMENT = /^(#|;|(\/\/|--)\s)/;
/** A heading such as `Production:`, `[shop]` or `API tokens`, or a name that is too short for a token. */
const HEADING = /:$|^\[.*\]$|^[\p{L}\s]*\s[\p{L}\s]*$|^[\p{L}\d_.-]{1,15}$/u;
/** A word in any usual case style with an optional number, or an abbreviation such as `k8s`. A random token is almost never made of these. */
const WORD = /^([a-z]*([A-Z]+[a-z]{2,})*\d*|[A-Z]+\d*|\w{1,3})$/;
const MAX_LABEL_LENGTH = 100;

/**
 * Describes the first line of a token list that is a comment or a label, or returns null. A label would otherwise become a token with every
 * scope that anyone can guess. The line itself is never shown, because it may be a secret.
 */
export function labelProblem(text: string): string | null {
  // The only line of a file is its token, however it is spelled.
  const hasSeveralLines = /[\r\n]/.test(text.trim());
  let number = 0;
  for (const [, line = ''] of text.matchAll(/([^\r\n]*)\r?\n?/g)) {
    number++;
    if (COMMENT.test(line.trim())) return `must list only tokens, but line ${number} is a comment`;
    if (hasSeveralLines && line.split(',', MAX_LABEL_LENGTH).some((entry) => isLabel(entry.trim()))) {
      return `must list only tokens, but line ${number} looks like a label. Remove the label, or write a token as NAME:SCOPE+SCOPE:TOKEN`;
    }
  }
  return null;
}

function isLabel(entry: string): boolean {
  if (entry === '' || entry.length > MAX_LABEL_LENGTH) return false;
  return HEADING.test(entry) || entry.split(/[._~+/=-]/).every((part) => WORD.test(part));
}
