import { OrchdError } from 'orchd/storage';
import type { JobFile } from './job-file.js';

/** Groups all writes of one event loop turn into a single transaction. */
export class Transactions {
  /** Resolves when this turn's writes are committed. */
  #commit: Promise<void> | null = null;
  readonly #afterwards: (() => void)[] = [];

  constructor(
    private readonly file: JobFile,
    private readonly path: string,
  ) {}

  /** Runs the action atomically, and resolves after the commit. If the action throws, its changes are rolled back. */
  async write<T>(action: () => T): Promise<T> {
    this.#commit ??= this.#begin();
    const commit = this.#commit;
    try {
      return this.file.atomic(action);
    } catch (error) {
      throw this.#toOrchdError(error);
    } finally {
      await commit;
    }
  }

  /** Waits for the pending commit, so that a reader never sees uncommitted data (R14). */
  async read<T>(action: () => T): Promise<T> {
    const value = action();
    await this.#commit;
    return value;
  }

  /** Call this inside `write` to defer a notification until the commit. */
  afterwards(notify: () => void): void {
    this.#afterwards.push(notify);
  }

  /** Resolves when no transaction is open. It waits a turn first, because a call that has just resolved may write again. */
  async end(): Promise<void> {
    do await nextTurn();
    while (this.#commit !== null);
  }

  #begin(): Promise<void> {
    this.file.begin();
    const commit = nextTurn().then(() => this.#end());
    commit.catch(() => undefined); // Each writer receives the error from its own await.
    return commit;
  }

  #end(): void {
    const afterwards = this.#afterwards.splice(0);
    this.#commit = null;
    try {
      this.file.commit();
    } catch (error) {
      this.file.rollback();
      throw this.#toOrchdError(error);
    }
    for (const notify of afterwards) notify();
  }

  #toOrchdError(error: unknown): OrchdError {
    if (error instanceof OrchdError) return error;
    const text = error instanceof Error ? error.message : String(error);
    return new OrchdError(text.includes('disk is full') ? 'storage_full' : 'storage_unavailable', `${this.path}: ${text}`, {
      cause: error,
    });
  }
}

function nextTurn(): Promise<void> {
  return new Promise((resolve) => setImmediate(resolve));
}
