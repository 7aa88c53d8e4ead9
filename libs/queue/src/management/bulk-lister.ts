import type { JobPage, ListQuery, StorageAdapter } from '@orchd/storage/core';

/** Other calls wait behind a page, so this trades the speed of an action against the latency of enqueueing. */
const PAGE_SIZE = 500;
/** How long the storage may scan for one page. It bounds the time between progress reports. */
const PAGE_PATIENCE_MS = 250;
/** A page that was requested longer ago is read again, because its jobs have had time to change. */
const MAX_AGE_MS = 500;

/** Lists the pages of a bulk action. It can read one page ahead, so that the storage and this process work at the same time. */
export class BulkLister {
  #ahead: { readonly cursor: string; readonly sinceMs: number; readonly page: Promise<JobPage> } | null = null;

  constructor(
    private readonly storage: StorageAdapter,
    private readonly query: ListQuery,
  ) {}

  /** @param cursor is empty for the first page */
  read(cursor: string): Promise<JobPage> {
    const ahead = this.#ahead;
    this.discard();
    if (ahead?.cursor === cursor && performance.now() - ahead.sinceMs < MAX_AGE_MS) return ahead.page;
    return this.storage.list({ ...this.query, cursor: cursor || undefined, limit: PAGE_SIZE, patienceMs: PAGE_PATIENCE_MS });
  }

  readAhead(cursor: string): void {
    this.#ahead = { cursor, sinceMs: performance.now(), page: this.read(cursor) };
    // The action may stop before it needs the page.
    this.#ahead.page.catch(() => undefined);
  }

  discard(): void {
    this.#ahead = null;
  }
}
