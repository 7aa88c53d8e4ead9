import type { Job, QueueService } from '@orchd/queue';
import type { ListQuery } from '@orchd/storage';

const PAGE = 1000;
/** One answer looks through as many jobs as it can meanwhile, and the next one goes on from there. */
const PATIENCE_MS = 250;

/** Whether the text is in type, id or error of a job; `…` stands for anything. */
export function textFilter(text: string): (job: Pick<Job, 'type' | 'id' | 'error'>) => boolean {
  const parts = text.toLowerCase().split('…');
  return ({ type, id, error }) => {
    const said = `${type}\n${id}\n${error?.message ?? ''}`.toLowerCase();
    let from = 0;
    for (const part of parts) {
      const at = said.indexOf(part, from);
      if (at < 0) return false;
      from = at + part.length;
    }
    return true;
  };
}

/** A page of the jobs that the text is in. It may be short, even empty, with more to come: no storage keeps an index of texts. */
export async function searchJobs(
  queue: Pick<QueueService, 'list'>,
  query: ListQuery,
  text: string,
): Promise<{ jobs: Job[]; nextCursor: string | null }> {
  const isMeant = textFilter(text);
  const { limit = 100, patienceMs = PATIENCE_MS } = query;
  const jobs: Job[] = [];
  const begun = performance.now();
  let cursor = query.cursor;
  for (;;) {
    const page = await queue.list({ ...query, ...(cursor !== undefined && { cursor }), limit: PAGE, patienceMs, brief: true });
    for (const job of page.jobs) {
      if (!isMeant(job)) continue;
      jobs.push(job);
      if (jobs.length === limit) return { jobs, nextCursor: job.id };
    }
    if (page.nextCursor === null || performance.now() - begun >= patienceMs) return { jobs, nextCursor: page.nextCursor };
    cursor = page.nextCursor;
  }
}
