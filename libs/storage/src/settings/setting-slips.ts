// Explains common mistakes in settings. No message includes any part of a value, which may be a secret.
import { existsSync } from 'node:fs';
import { isAbsolute } from 'node:path';
import { InvalidArgumentError, rephrased } from '../contract/errors.js';

/** Matches `${NAME}`, the `$(NAME)` of Kubernetes, and `$NAME` as a whole part of a URL. */
const VARIABLE = /\$(\{[^}]{1,200}\}|\(\w+\))|(^|[:/@])\$[A-Z_]\w*($|[:/@])/;
/**
 * Matches a path up to the end of its last part that a shell would expand: a leading `~`, `$NAME`, `${NAME}`, `$(NAME)` or `%NAME%`. It does
 * not match percent-encoding, such as `%C3%BC`.
 */
const UNEXPANDED_PATH = /^(?:.*(?:\$[{(]?[A-Za-z_]|%[A-Za-z_][\w()]+%(?![\dA-F]{2}))|~)[^/\\]*/s;

/** Throws `invalid_argument` for a path that no shell has expanded. An existing directory is accepted, because it may hold jobs. */
export function checkExpanded(field: string, path: string): void {
  const [unexpanded] = UNEXPANDED_PATH.exec(path) ?? [];
  // An absolute path may lead through a directory that really has such a name.
  if (unexpanded === undefined || existsSync(isAbsolute(path) ? unexpanded : path)) return;
  const remedy = 'Write the full path, or create the directory if that is really its name';
  throw new InvalidArgumentError(field, `contains a ~ or a variable that was not expanded. ${remedy}`);
}

/** Parses a URL. If the URL is rejected and contains a variable, the error reports that. A valid URL may have such a password. */
export function parseUrl<T>(url: string, parse: (url: string) => T): T {
  if (!VARIABLE.test(url)) return parse(url);
  const cause = 'It contains a variable such as ${NAME} that was not expanded, so write its value instead';
  return rephrased(
    () => parse(url),
    (field, problem) => new InvalidArgumentError(field, `${problem}. ${cause}`),
  );
}
