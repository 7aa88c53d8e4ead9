// Keeps a process that lacks the key setting from storing plain text in an encrypted storage.
import { InvalidArgumentError, OrchdError, type StorageAdapter } from '../contract/index.js';
import { processWide } from '../runtime/process-wide.js';
import { KEY_RECORDS, NO_KEY } from './ciphertext.js';
import { SINCE } from './key-check.js';

/** The adapters whose key setting is `none`. The factory sees one again, without that setting, if its result is passed on as `adapter`. */
const plainOnPurpose = processWide('plainOnPurpose', new WeakSet<StorageAdapter>());

/** Lets an adapter that has a key setting open an encrypted storage. */
export function allowEncrypted(storage: StorageAdapter, keys: readonly string[]): void {
  if (keys.length === 0) plainOnPurpose.add(storage);
  storage.setOpenCheck(undefined);
}

/** Makes `open` reject if a process has ever encrypted the storage. An adapter that is already open is checked at once. */
export async function rejectEncrypted(storage: StorageAdapter): Promise<void> {
  const { kind, encryptionKeyIds } = storage.capabilities;
  // The keys of a `remote` storage belong to its service.
  if (kind === 'memory' || kind === 'remote' || encryptionKeyIds || plainOnPurpose.has(storage)) return;
  if (['open', 'full'].includes(storage.health().state)) await assertNeverEncrypted(storage);
  storage.setOpenCheck(() => assertNeverEncrypted(storage));
}

async function assertNeverEncrypted(storage: StorageAdapter): Promise<void> {
  if (!(await storage.listRecords(KEY_RECORDS)).some(({ name }) => name === SINCE)) return;
  const problem = 'the storage has been encrypted, but this process has no keys and would store plain text';
  const advice = `Set encryptionKeys or ORCHD_ENCRYPTION_KEYS to your keys, or to ${NO_KEY} if plain text is intended`;
  throw new OrchdError('storage_unavailable', `${problem}. ${advice}`, { cause: new InvalidArgumentError('encryptionKeys', problem) });
}
