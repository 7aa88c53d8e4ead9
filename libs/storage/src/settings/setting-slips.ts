// Explains common mistakes in settings. No message includes any part of a value, which may be a secret.
import { statSync } from 'node:fs';
import { InvalidArgumentError, rephrased } from '../contract/errors.js';

/** Matches `${NAME}`, the `$(NAME)` of Kubernetes, and `$NAME` as a whole part of a URL. */
const VARIABLE = /\$(\{[^}]{1,200}\}|\(\w+\))|(^|[:/@])\$[A-Z_]\w*($|[:/@])/;

/** Parses a URL. If the URL is rejected and contains a variable, the error reports that. A valid URL may have such a password. */
export function parseUrl<T>(url: string, parse: (url: string) => T): T {
  if (!VARIABLE.test(url)) return parse(url);
  const cause = 'It contains a variable such as ${NAME} that was not expanded, so write its value instead';
  return rephrased(
    () => parse(url),
    (field, problem) => new InvalidArgumentError(field, `${problem}. ${cause}`),
  );
}

/** Returns the rest of a warning that starts with a setting's name, or null unless the token is the path of a file. */
export function tokenPathWarning(token: string, variable?: string): string | null {
  const remedy = variable === undefined ? 'Pass the content of the file' : `To read the file, set ${variable}_FILE`;
  try {
    return statSync(token).isFile() ? `is the path of a file, and that path is used as the token. ${remedy} instead` : null;
  } catch {
    return null;
  }
}
