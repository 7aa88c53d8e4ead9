// Reads the values of settings from environment variables, and from the files that those name.
import { readFileSync, statSync } from 'node:fs';
import { InvalidArgumentError } from '../contract/index.js';
import { bareText, type SettingDefinition } from './setting-text.js';

export function environmentName(flag: string): string {
  return `ORCHD_${flag.toUpperCase().replaceAll('-', '_')}`;
}

/** Returns the value that the environment gives a setting, or undefined if there is none. */
export function readVariable(env: NodeJS.ProcessEnv, { flag, secret, file, strict }: SettingDefinition<unknown>): string | undefined {
  const name = environmentName(flag);
  return file ? environmentFile(env, name) : (environmentText(env, name, secret) ?? (strict && lookUp(env, `${name}_FILE`)));
}

/**
 * Returns the value of an environment variable, or undefined if it is not set.
 *
 * @param secret Also accepts `NAME_FILE`, the path of a file that holds the value, which is how Docker and Kubernetes provide secrets.
 */
export function environmentText(env: NodeJS.ProcessEnv, name: string, secret = false): string | undefined {
  const file = secret ? fileOf(env, name) : undefined;
  return file ? readSecretFile(bareText(file), `${name}_FILE`) : lookUp(env, name);
}

/** Returns the value of a variable, or the path in `NAME_FILE`. The file is not read here, because it may be replaced while orchd runs. */
export function environmentFile(env: NodeJS.ProcessEnv, name: string): string | undefined {
  return fileOf(env, name) ?? lookUp(env, name);
}

/**
 * Returns a warning if a URL's variable is used because its file does not exist, as when a Kubernetes overlay replaces an optional Secret.
 * Tokens and keys have no such fallback.
 */
export function missingUrlFileWarning(env: NodeJS.ProcessEnv, name: string): string | undefined {
  const file = name.endsWith('_URL') ? lookUp(env, `${name}_FILE`) : undefined;
  if (!file || !lookUp(env, name) || !isMissing(bareText(file))) return undefined;
  return `${name}_FILE has no effect, because its file does not exist. ${name} is used instead`;
}

/** Unlike `existsSync`, this does not mistake a file in a directory that cannot be read for a missing one. */
function isMissing(file: string): boolean {
  try {
    return statSync(file, { throwIfNoEntry: false }) === undefined;
  } catch {
    return false;
  }
}

function fileOf(env: NodeJS.ProcessEnv, name: string): string | undefined {
  const file = lookUp(env, `${name}_FILE`);
  if (!file || missingUrlFileWarning(env, name) !== undefined) return undefined;
  if (lookUp(env, name)) throw new InvalidArgumentError(`${name}_FILE`, `cannot be combined with ${name}`);
  return file;
}

/**
 * Returns a copy of the environment with the names that were meant. Node's `--env-file` can leave a byte order mark, `export`, `set` or
 * `$env:` in front of a name. A variable with the exact name takes precedence.
 */
export function withBareNames(env: NodeJS.ProcessEnv): NodeJS.ProcessEnv {
  const bare: NodeJS.ProcessEnv = {};
  for (const [name, value] of Object.entries(env)) {
    const meant = bareName(name);
    if (meant === name || !(meant in bare)) bare[meant] = value;
  }
  return bare;
}

export function bareName(name: string): string {
  return name.trim().replace(/^(export\s+|set\s+|\$env:)/i, '');
}

function lookUp(env: NodeJS.ProcessEnv, name: string): string | undefined {
  const exact = env[name];
  if (exact !== undefined) return exact;
  // Each read of `process.env` scans the environment, which can have thousands of variables. Even `Object.keys` does that for every name.
  const match = Object.getOwnPropertyNames(env).find((written) => written.includes(name) && bareName(written) === name);
  return match === undefined ? undefined : env[match];
}

/** Errors omit the path, because it may be the secret itself, put in the wrong variable. */
function readSecretFile(file: string, variable: string): string {
  let text: string;
  try {
    text = readFileSync(file, 'utf8');
  } catch (error) {
    const { code } = error as NodeJS.ErrnoException;
    throw new InvalidArgumentError(variable, `must name a file that can be read (${code})`);
  }
  checkUtf8(text, variable);
  if (bareText(text) === '') throw new InvalidArgumentError(variable, 'names an empty file');
  // A URL parser would join the lines, and so connect to another database. Only lists of tokens and keys can have several lines.
  if (/_(URL|PASSWORD)_FILE$/.test(variable) && /[\r\n]/.test(bareText(text)))
    throw new InvalidArgumentError(variable, 'names a file with several lines. Keep only the value');
  return text;
}

/** A file that is read as UTF-8 has U+FFFD in place of invalid bytes, and NUL characters if it is UTF-16. */
export function checkUtf8(text: string, setting: string): void {
  if (/[\0\ufffd]/.test(text))
    throw new InvalidArgumentError(setting, 'names a file in another encoding, such as UTF-16. Save it as UTF-8');
}
