import { isSwappable } from './mistaken-settings.js';
import { environmentName, environmentText, missingUrlFileWarning } from './environment.js';
import { keysInCode, resolveLockWait, resolveSetting, STORAGE_SETTINGS } from './storage.settings.js';
import type { StorageFlags, StorageKind, StorageSettings } from './storage.settings.js';

type Option = keyof StorageFlags | 'postgresPassword' | 'credentials';

const SCOPES: Readonly<Record<Option, { readonly storage?: StorageKind; readonly flag?: string }>> = {
  ...STORAGE_SETTINGS,
  // The library reads no variable for these three.
  force: { storage: 'wal' },
  postgresPassword: { storage: 'postgres' },
  credentials: {},
};

/** Returns a warning for each option or variable that is set but has no effect. Warnings never include a value, which may be a secret. */
export function unusedSettingWarnings(settings: StorageSettings, env: NodeJS.ProcessEnv = process.env): string[] {
  return (Object.keys(SCOPES) as Option[]).flatMap((option) => {
    const { flag } = SCOPES[option];
    const isInCode = Boolean(settings[option]);
    const variables =
      flag === undefined ? [] : [environmentName(flag), `${environmentName(flag)}_FILE`].filter((name) => environmentText(env, name));
    const reason = whyUnused(option, settings, env);
    if (reason !== null && isInCode && isSwappable(settings, env)) return [];
    if (reason !== null)
      return [...(isInCode ? [`The option ${option}`] : []), ...variables].map((name) => `${name} has no effect: ${reason}`);
    const [variable] = variables;
    if (variable === undefined) return [];
    if (!isOverridden(option, settings, env)) return missingUrlFileWarning(env, variable) ?? [];
    return [`${variable} has no effect: the option ${option} is set in code and takes precedence`];
  });
}

function whyUnused(option: Option, settings: StorageSettings, env: NodeJS.ProcessEnv): string | null {
  if (option === 'encryptionKeys') return null;
  // StorageModule also waits for the lock of a custom adapter.
  if (settings.adapter !== undefined) return option === 'lockWaitMs' ? null : 'the option adapter replaces the built-in storages';
  const { storage } = SCOPES[option];
  const selected = resolveSetting('storage', settings, env);
  const hasServer = selected === 'wal' ? resolveSetting('shareDataDir', settings, env) : selected !== 'memory';
  if (option === 'outageWaitMs' && !hasServer) return `the ${selected} storage has no server to wait for`;
  if (option === 'credentials' && selected !== 'redis' && selected !== 'postgres') return 'it applies only to Redis and PostgreSQL';
  if (storage === undefined || storage === selected) return null;
  const remedy = settings.storage === undefined ? `ORCHD_STORAGE=${storage}` : `storage: '${storage}'`;
  return `the storage is ${selected}. To use ${storage}, set ${remedy}`;
}

/** An option that only repeats its variable, as one taken from `ConfigService` does, overrides nothing. */
function isOverridden(option: Option, settings: StorageSettings, env: NodeJS.ProcessEnv): boolean {
  if (settings[option] === undefined || option === 'postgresPassword' || option === 'credentials') return false;
  if (option === 'encryptionKeys' && keysInCode(settings) === undefined) return false;
  try {
    if (option === 'lockWaitMs') return resolveLockWait(undefined, 0, env) !== settings.lockWaitMs;
    return String(resolveSetting(option, {}, env)) !== String(resolveSetting(option, settings, env));
  } catch {
    return true; // The variable is invalid, so the option cannot be a copy of it.
  }
}
