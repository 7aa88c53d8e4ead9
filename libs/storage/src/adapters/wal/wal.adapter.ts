import { LocalStorageAdapter } from '../../in-process/index.js';
import { checkExpanded } from '../../settings/setting-slips.js';
import type { DeletionHistory } from '../../remote-protocol/repeated-enqueue.js';
import { FolderJournal, type WalStorageOptions } from './journal.js';

/**
 * Stores jobs in a write-ahead log in a local directory. `docs/storages/choosing.md` explains what each fsync mode guarantees.
 *
 * `open` rejects with:
 * - `storage_locked` if another process is using the directory
 * - `storage_damaged` if acknowledged data cannot be read, in which case nothing was changed
 * - `storage_migrated` if the jobs were moved to another storage
 * - `storage_unavailable` if the directory is not writable or the disk is failing
 */
export class WalStorageAdapter extends LocalStorageAdapter {
  readonly #journal: FolderJournal;

  constructor(options: WalStorageOptions) {
    checkExpanded('dir', options.dir);
    const journal = new FolderJournal(options);
    super(journal, options);
    this.#journal = journal;
  }

  /** @internal Lets a server recognize a repeated enqueue whose jobs have been deleted. */
  get deletions(): DeletionHistory | undefined {
    return this.#journal.deletions;
  }
}
