// Rejects the settings with which a process would otherwise store its jobs in the wrong place, or in plain text.
import { InvalidArgumentError } from '../contract/errors.js';
import { misspelledVariables } from './misspelled-variables.js';
import { environmentName, environmentText } from './setting-text.js';
import { STORAGE_SETTINGS, type StorageFlags, type StorageSettings } from './storage.settings.js';

const SERVERS = ['redis', 'postgres', 'remote'] as const;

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

/**
 * Throws `invalid_argument` if a server's URL is set but no storage is selected. The storage is not inferred from the URL, because that would
 * strand the jobs in an existing data directory.
 */
export function requireStorageChoice(settings: StorageSettings, env: NodeJS.ProcessEnv = process.env): void {
  if (settings.adapter !== undefined || settings.storage != null || environmentText(env, 'ORCHD_STORAGE') !== undefined) return;
  for (const kind of SERVERS) {
    const option = `${kind}Url` as const;
    if (settings[option] && isSwappable(settings, env)) continue;
    const variable = environmentName(`${kind}-url`);
    const source = settings[option] ? option : [variable, `${variable}_FILE`].find((name) => environmentText(env, name));
    if (source === undefined) continue;
    const remedy = `Set storage: '${kind}' or ORCHD_STORAGE=${kind}, or select wal to keep the jobs in the data directory`;
    throw new InvalidArgumentError(source, `is set, but no storage is selected. ${remedy}`);
  }
}

/** Whether the code passes the locations of several storages on purpose. With only two, it may have forgotten to select one. */
export function isSwappable(settings: StorageSettings, env: NodeJS.ProcessEnv): boolean {
  const locations = ['dataDir', 'redisUrl', 'postgresUrl', 'remoteUrl'].filter((option) => option in settings);
  const selects = 'storage' in settings || Boolean(environmentText(env, 'ORCHD_STORAGE'));
  return settings.adapter === undefined && locations.length >= (selects ? 2 : 3);
}
