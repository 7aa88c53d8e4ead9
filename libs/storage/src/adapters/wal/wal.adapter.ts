import { LocalStorageAdapter } from '../../local/index.js';
import { FolderJournal, type WalStorageOptions } from './journal.js';

/**
 * Stores jobs in a write-ahead log in a local directory. `docs/storage.md` explains what each fsync mode guarantees.
 *
 * `open` rejects with:
 * - `storage_locked` if another process is using the directory
 * - `storage_damaged` if acknowledged data cannot be read, in which case nothing was changed
 * - `storage_migrated` if the jobs were moved to another storage
 * - `storage_unavailable` if the directory is not writable or the disk is failing
 */
export class WalStorageAdapter extends LocalStorageAdapter {
  constructor(options: WalStorageOptions) {
    super(new FolderJournal(options), options);
  }
}
