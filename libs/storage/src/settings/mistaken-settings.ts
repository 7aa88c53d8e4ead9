// Rejects the settings with which a process would otherwise store its jobs in the wrong place, or in plain text.
import { InvalidArgumentError } from '../contract/errors.js';
import { misspelledVariables } from './misspelled-variables.js';
import { environmentName, environmentText } from './environment.js';
import { STORAGE_SETTINGS, type StorageFlags, type StorageSettings } from './storage.settings.js';

const SERVERS = ['redis', 'postgres', 'remote'] as const;
type Server = (typeof SERVERS)[number];

/** Throws `invalid_argument` for a variable that resembles a storage setting that is not set. */
export function refuseMisspelledVariables(settings: StorageSettings, env: NodeJS.ProcessEnv = process.env): void {
  const known = (Object.keys(STORAGE_SETTINGS) as (keyof StorageFlags)[]).map((option) => {
    const { flag, secret } = STORAGE_SETTINGS[option];
    // The library reads no variable for `force`, and a custom adapter replaces every setting except the keys.
    const isIgnored = option === 'force' || (settings.adapter !== undefined && option !== 'encryptionKeys');
    return { name: environmentName(flag), secret, isGiven: isIgnored || String(settings[option] ?? '') !== '' };
  });
  const [misspelled] = misspelledVariables(env, known);
  if (misspelled) throw new InvalidArgumentError(misspelled.name, misspelled.problem);
}

/** Throws `invalid_argument` if a server's URL is set but no storage is selected. */
export function requireStorageChoice(settings: StorageSettings, env: NodeJS.ProcessEnv = process.env): void {
  if (settings.adapter !== undefined || settings.storage != null || environmentText(env, 'ORCHD_STORAGE') !== undefined) return;
  const sourceOf = (kind: Server): string | undefined => {
    if (settings[`${kind}Url`]) return isSwappable(settings, env) ? undefined : `${kind}Url`;
    const variable = environmentName(`${kind}-url`);
    return [variable, `${variable}_FILE`].find((name) => environmentText(env, name));
  };
  const [error] = unselectedStorageErrors(sourceOf, (kind) => `storage: '${kind}' or ORCHD_STORAGE=${kind}`);
  if (error) throw error;
}

/**
 * Returns an error for each server whose URL is set although no storage is selected. The storage is not inferred from the URL, because that
 * would strand the jobs in an existing data directory.
 *
 * @param sourceOf returns the option, flag or variable that sets the server's URL, if there is one
 * @param choiceOf returns the setting that would select the server
 */
export function unselectedStorageErrors(
  sourceOf: (kind: Server) => string | undefined,
  choiceOf: (kind: Server) => string,
): InvalidArgumentError[] {
  return SERVERS.flatMap((kind) => {
    const source = sourceOf(kind);
    const remedy = `Set ${choiceOf(kind)}, or select wal to keep the jobs in the data directory`;
    return source === undefined ? [] : new InvalidArgumentError(source, `is set, but no storage is selected. ${remedy}`);
  });
}

/** Whether the code passes the locations of several storages on purpose. With only two, it may have forgotten to select one. */
export function isSwappable(settings: StorageSettings, env: NodeJS.ProcessEnv): boolean {
  const locations = ['dataDir', 'redisUrl', 'postgresUrl', 'remoteUrl'].filter((option) => option in settings);
  const selects = 'storage' in settings || Boolean(environmentText(env, 'ORCHD_STORAGE'));
  return settings.adapter === undefined && locations.length >= (selects ? 2 : 3);
}
