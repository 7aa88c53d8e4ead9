import { nameDistance } from './name-distance.js';
import { bareName, environmentText } from './environment.js';

/** Kubernetes sets these variables in every pod for Services with names such as `orchd` or `orchd-redis`. */
const SERVICE_LINK = /^ORCHD_(.+_)?(SERVICE_HOST|SERVICE_PORT(_.+)?|PORT_\d+_(TCP|UDP|SCTP)(_(PROTO|PORT|ADDR))?)$/;
const PREFIX = 'ORCHD_';
const MAX_EDITS = 2;
/** Two edits turn a name of this length into another word, such as `ORCHD_HOST` into `ORCHD_HOME`. */
const SHORT_NAME = PREFIX.length + 5;
const PORT_ADVICE = 'is not an orchd setting. Put the port in ORCHD_REDIS_URL, as in redis://localhost:6380';

export interface KnownVariable {
  readonly name: string;
  /** The variable also has a `_FILE` form. */
  readonly secret?: boolean;
  /** A flag or an option sets the value. */
  readonly isGiven: boolean;
}

/** Also matches `ORCHD_PORT=tcp://...`, which a Service named orchd causes unless the pod sets the variable itself. */
export function isServiceLink(name: string, text: string): boolean {
  return SERVICE_LINK.test(name) || (name.endsWith('_PORT') && /^(tcp|udp|sctp):\/\//.test(text));
}

/**
 * Finds the non-empty variables that resemble a setting that is not set, whose default would then apply unnoticed. Other unknown variables
 * may belong to handlers or to the platform.
 */
export function misspelledVariables(env: NodeJS.ProcessEnv, known: readonly KnownVariable[]): { name: string; problem: string }[] {
  return Object.getOwnPropertyNames(env).flatMap((written) => {
    const name = bareName(written);
    const normalized = name.toUpperCase().replaceAll('-', '_');
    // An environment can have thousands of variables, so most of them are ruled out by their first letters.
    if (!isWithin(MAX_EDITS, normalized.slice(0, PREFIX.length), PREFIX)) return [];
    if (known.some((setting) => namesOf(setting).includes(name)) || !env[written] || isServiceLink(name, env[written])) return [];
    const [meant] = known
      .filter((setting) => resembles(normalized, setting.name) && !isSet(setting, env))
      .sort((a, b) => nameDistance(normalized, a.name) - nameDistance(normalized, b.name));
    if (meant === undefined) return [];
    return [{ name, problem: normalized === 'ORCHD_REDIS_PORT' ? PORT_ADVICE : misspellingOf(meant.name) }];
  });
}

export function misspellingOf(setting: string): string {
  return `is not an orchd setting. Correct or remove it, because it resembles ${setting}, which is not set`;
}

export function namesOf({ name, secret }: KnownVariable): string[] {
  return secret ? [name, `${name}_FILE`] : [name];
}

export function isSet(setting: KnownVariable, env: NodeJS.ProcessEnv): boolean {
  return setting.isGiven || namesOf(setting).some((name) => environmentText(env, name));
}

/** A name without the prefix gets one edit less, because `TORCH_THREADS` and `ORCHID_HOST` belong to other programs. */
function resembles(name: string, setting: string): boolean {
  const isShort = setting.length <= SHORT_NAME;
  const maxEdits = (isShort ? 1 : MAX_EDITS) - (name.startsWith(PREFIX) ? 0 : 1);
  return (isShort ? [setting] : [setting, `${setting}_FILE`]).some((candidate) => isWithin(maxEdits, name, candidate));
}

/** Comparing the lengths first keeps a very long name cheap. */
function isWithin(maxEdits: number, a: string, b: string): boolean {
  return Math.abs(a.length - b.length) <= maxEdits && nameDistance(a, b) <= maxEdits;
}
