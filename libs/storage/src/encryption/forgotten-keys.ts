import type { StorageAdapter } from '../contract/index.js';
import { processWide } from '../contract/process-wide.js';
import { clearTimeout, setTimeout } from '../contract/real-time.js';
import { whileOpen } from '../contract/storage-backend.js';
import type { StorageSettings } from '../settings/storage.settings.js';
import { KEY_RECORDS } from './ciphertext.js';
import { SINCE } from './key-check.js';

/** A read at the start would overlap a producer's first call, and so open a second connection. */
const DELAY_MS = 2000;
const WARNING =
  'this process stores plain text in a storage that has been encrypted. Set encryptionKeys or ORCHD_ENCRYPTION_KEYS to your keys, or to none if this is intended';

/** Adapters that have a key setting or have been checked. The factory sees one twice if its result is passed on as `adapter`. */
const exempt = processWide('checkedForKeys', new WeakSet<StorageAdapter>());

/** Without a key setting, warns shortly after the storage has opened if a process has ever encrypted it. */
export function watchForForgottenKeys(storage: StorageAdapter, hasSetting: boolean, warn: StorageSettings['warn']): void {
  if (hasSetting) exempt.add(storage);
  if (hasSetting || warn === undefined) return;

  const check = async (): Promise<void> => {
    // The keys of a `remote` storage belong to its service. During an outage, a waiting read would keep the process alive.
    if (exempt.has(storage) || ['memory', 'remote'].includes(storage.capabilities.kind) || !storage.health().writable) return;
    exempt.add(storage);
    if ((await storage.listRecords(KEY_RECORDS)).some(({ name }) => name === SINCE)) warn(WARNING, {});
  };
  const startOtherWork = whileOpen.get(storage);
  whileOpen.set(storage, () => {
    const stopOtherWork = startOtherWork?.();
    const timer = setTimeout(() => void check().catch(() => undefined), DELAY_MS).unref();
    return async () => {
      clearTimeout(timer);
      await stopOtherWork?.();
    };
  });
}
