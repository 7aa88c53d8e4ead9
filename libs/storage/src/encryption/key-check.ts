import { hasCode, InvalidArgumentError, OrchdError, type StorageAdapter } from '../contract/index.js';
import type { Cipher } from './cipher.js';
import { KEY_RECORDS, NO_KEY } from './ciphertext.js';

/** The name of the record with the time at which a process first encrypted. */
export const SINCE = 'since';

/** Keeps a process with unrelated keys from starting, because it would write values that no other process can read. */
export class KeyCheck {
  hasPassed = false;
  /** When encryption was first switched on, by the storage's clock. It is Infinity if this process does not encrypt. */
  encryptedSince = Infinity;
  #running: Promise<void> | null = null;

  constructor(
    private readonly adapter: StorageAdapter,
    private readonly cipher: Cipher,
    private readonly warn: (message: string) => void,
  ) {}

  /** The storage must be open. Rejects with `storage_unavailable` if it has seen keys, but none of these. */
  run(): Promise<void> {
    return (this.#running ??= this.#check().catch((error: unknown) => {
      this.#running = null;
      throw error;
    }));
  }

  /** Like `run`, but it ignores the failure of a check that an early call started before the storage was open. */
  async runAfresh(): Promise<void> {
    await this.#running?.catch(() => undefined);
    return this.run();
  }

  async #check(): Promise<void> {
    const { adapter, cipher } = this;
    const stored = new Map((await adapter.listRecords(KEY_RECORDS)).map(({ name, text }) => [name, text]));
    const seen = [...stored.keys()].filter((name) => name !== SINCE);
    const own = cipher.keyIds.filter((id) => id !== NO_KEY);
    if (cipher.encrypts && seen.length > 0 && !own.some((id) => stored.has(id))) {
      const problem = `the storage has been used with the keys ${seen.join(', ')}, but encryptionKeys has only ${own.join(', ')}`;
      const advice = `Add one of those keys to ORCHD_ENCRYPTION_KEYS or the option. If they are lost, start once with ${NO_KEY} before the new key`;
      throw new OrchdError('storage_unavailable', `${problem}. ${advice}`, { cause: new InvalidArgumentError('encryptionKeys', problem) });
    }
    for (const id of own) if (!stored.has(id)) await this.#record(id, '');
    if (cipher.encrypts) {
      this.encryptedSince = Number(stored.get(SINCE) ?? (await adapter.wallTime()));
      if (!stored.has(SINCE)) await this.#record(SINCE, String(this.encryptedSince));
    }
    this.hasPassed = true;
  }

  /** A full storage needs its workers to make room, so they must be able to start. */
  async #record(name: string, text: string): Promise<void> {
    try {
      await this.adapter.changeRecord({ kind: KEY_RECORDS, name, text, expected: null, durable: true });
    } catch (error) {
      if (!hasCode(error, 'storage_full')) throw error;
      this.warn(`the storage is full, so the record ${KEY_RECORDS} ${name} is written at the next start`);
    }
  }
}
