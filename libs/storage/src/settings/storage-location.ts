import { resolve } from 'node:path';
import { describeStorage } from '../moving/storage-site.js';
import { resolveStorageSettings, type StorageSettings } from './storage.settings.js';

/** Returns the storage's directory or address for log output, without secrets. The memory storage and custom adapters have none. */
export function storageLocation(settings: StorageSettings): string | null {
  const { adapter, lockWaitMs, force, clock, warn, onReplay, ...place } = settings;
  if (adapter !== undefined) return null;
  const resolved = resolveStorageSettings(place);
  switch (resolved.storage) {
    case 'memory':
      return null;
    case 'wal':
      return resolve(resolved.dataDir);
    case 'remote':
      return resolved.remoteUrl; // The adapter rejects a URL that has credentials or a query.
    case 'redis':
    case 'postgres':
      return describeStorage({ ...resolved, redisUrl: addressOf(resolved.redisUrl), postgresUrl: addressOf(resolved.postgresUrl) });
  }
}

/** Any query parameter can be a secret. The credentials are removed first, because a Redis password can contain a question mark. */
function addressOf(url: string): string {
  return url.replace(/^([^/]*\/\/)[^/]*@/, '$1').replace(/\?.*/s, '');
}
