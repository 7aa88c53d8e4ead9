import type { JobRecord, SavedPage, StorageAdapter } from '@orchd/storage/core';
import { RESERVED } from '../workflow/saved/reserved.js';
import { savedPage } from '../workflow/saved/saved-values.js';

/** The version of a handler without the option `version`, and of a job that has saved none. */
export const FIRST_VERSION = 1;

/** Reads the saved values of one delivery. The pages that reveal the job's version are kept, so that its handler need not read them again. */
export class StepPages {
  /** The job's version, according to the pages that have been read. */
  version = FIRST_VERSION;
  /** By cursor. */
  readonly #kept = new Map<string, SavedPage>();

  constructor(
    private readonly storage: StorageAdapter,
    private readonly job: JobRecord,
  ) {}

  /** Call this before the handler starts, because older code may call no step at all. */
  async readAhead(): Promise<void> {
    for (let cursor: string | null = ''; cursor !== null && this.version === FIRST_VERSION;) {
      const page = await this.#read(cursor);
      this.#kept.set(cursor, page);
      cursor = page.nextCursor;
    }
  }

  /** Each kept page is returned only once. A caller that asks again has changed the values, so all kept pages are then out of date. */
  async next(cursor: string): Promise<SavedPage> {
    const page = this.#kept.get(cursor);
    if (!this.#kept.delete(cursor)) this.#kept.clear();
    return page ?? this.#read(cursor);
  }

  async #read(cursor: string): Promise<SavedPage> {
    const page = await savedPage(this.storage, this.job.id, { of: 'steps', cursor });
    this.version = Number(page.values.find(({ name }) => name === RESERVED.version)?.text ?? this.version);
    return page;
  }
}
