// Explains common mistakes in settings. No message includes any part of a value, which may be a secret.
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
