export interface Statement {
  /** It is prepared once on each connection, under this name. Without name and values, the text may be several statements: one transaction. */
  readonly name?: string;
  readonly text: string;
}

/** What a job's record is read from, see row-codec.ts. */
export const JOB_COLUMNS = `job.id, job.epoch, job.queue, job.type, job.payload, job.state, job.priority, job.dedupe_key, job.starts, job.attempts,
  job.max_attempts, job.requeues, job.max_requeues, job.releases, job.timeout_ms, job.backoff_base, job.backoff_cap, job.cancel_requested,
  job.created_at, job.run_at, job.started_at, job.finished_at, job.progress, job.log, job.result, job.error_code, job.error_message, job.error_at,
  job.error_place, job.earlier_errors, job.meta`;

/** Wakes the processes that wait for jobs of these queues. It does so only where it is read: `(SELECT count(*) FROM told)`. */
export function tellWaiting(queues: string): string {
  return `told AS (
  SELECT pg_notify('orchd.jobs', 'queue ' || queue) FROM (SELECT DISTINCT queue FROM ${queues}) AS news
  WHERE EXISTS (SELECT FROM orchd.idle WHERE idle.queue = news.queue AND until > (SELECT date_part('epoch', clock_timestamp()) * 1000))
)`;
}
