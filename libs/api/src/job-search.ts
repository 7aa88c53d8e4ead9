import type { Job, QueueService } from '@orchd/queue';
import type { ListQuery } from '@orchd/storage';

const PAGE = 1000;
/** How long one request searches by default. The next request continues from its cursor. */
const PATIENCE_MS = 250;

/** Matches jobs whose type, id or error contains the text. `…` is a wildcard. */
export function textFilter(text: string): (job: Pick<Job, 'type' | 'id' | 'error'>) => boolean {
  const parts = text.toLowerCase().split('…');
  return ({ type, id, error }) => {
    const haystack = `${type}\n${id}\n${error?.message ?? ''}`.toLowerCase();
    let from = 0;
    for (const part of parts) {
      const at = haystack.indexOf(part, from);
      if (at < 0) return false;
      from = at + part.length;
    }
    return true;
  };
}

/** Returns a page of matching jobs. No storage has a text index, so the page may be short or empty even if more matches follow. */
export async function searchJobs(
  queue: Pick<QueueService, 'list'>,
  query: ListQuery,
  text: string,
): Promise<{ jobs: Job[]; nextCursor: string | null }> {
  const matches = textFilter(text);
  const { limit = 100, patienceMs = PATIENCE_MS } = query;
  const jobs: Job[] = [];
  const startMs = performance.now();
  let cursor = query.cursor;
  for (;;) {
    const page = await queue.list({ ...query, ...(cursor !== undefined && { cursor }), limit: PAGE, patienceMs, brief: true });
    for (const job of page.jobs) {
      if (!matches(job)) continue;
      jobs.push(job);
      if (jobs.length === limit) return { jobs, nextCursor: job.id };
    }
    if (page.nextCursor === null || performance.now() - startMs >= patienceMs) return { jobs, nextCursor: page.nextCursor };
    cursor = page.nextCursor;
  }
}
