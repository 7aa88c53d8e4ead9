import type { JobDto, JobPageDto } from '@orchd/api';
import { call, ApiError, type Query } from './api.js';
import type { Verb } from './states.js';

const PAGE = 500;
const PATIENCE_MS = 1000;
/** Browsers send at most this many concurrent requests to one server. */
const CONCURRENCY = 6;
/** These errors mean that someone else has already dealt with the job. */
const ALREADY_HANDLED = new Set(['not_found', 'not_dead', 'not_finished', 'already_finished']);

/** Specific jobs, or all jobs that match a query. */
export type Targets =
  | { readonly ids: readonly string[] }
  | {
      readonly query: Readonly<Record<string, string | undefined>>;
      /** Narrows the query to jobs with a matching error. */
      readonly matches?: (error: string) => boolean;
    };

export interface Limits {
  /** The maximum number of jobs to act on. */
  readonly limit?: number;
  readonly perSecond?: number;
  readonly signal: AbortSignal;
  readonly onProgress: (done: number) => void;
}

export function actOn(verb: Verb, id: string, query: Query = {}): Promise<JobDto> {
  return call('POST', `jobs/${encodeURIComponent(id)}/${verb}`, query);
}

export interface Outcome {
  readonly done: number;
  /** How many jobs "run now" did not start, because they wait for a slot or for their children. */
  readonly waiting: number;
}

/** Applies an action page by page. An abort or a failure does not undo earlier changes. */
export async function actOnAll(
  verb: Verb,
  targets: Targets,
  { limit = Infinity, perSecond = Infinity, signal, onProgress }: Limits,
): Promise<Outcome> {
  const startedAt = performance.now();
  let tried = 0;
  let done = 0;
  let waiting = 0;
  const actOnOne = async (id: string) => {
    try {
      const job = await actOn(verb, id, verb === 'run' ? { keep_waiting: 'true' } : {});
      if (verb === 'run' && job.waits_for !== undefined) waiting++;
      else done++;
    } catch (error) {
      if (!(error instanceof ApiError && ALREADY_HANDLED.has(error.code))) throw error;
    }
    onProgress(done);
  };
  for await (const page of idsOf(targets)) {
    let next = 0;
    const work = async () => {
      while (next < page.length && tried < limit && !signal.aborted) {
        const id = page[next++]!;
        const dueMs = startedAt + (tried++ * 1000) / perSecond;
        if (dueMs > performance.now()) await new Promise((resolve) => setTimeout(resolve, dueMs - performance.now()));
        if (!signal.aborted) await actOnOne(id);
      }
    };
    await Promise.all(Array.from({ length: CONCURRENCY }, work));
    if (tried >= limit || signal.aborted) break;
  }
  return { done, waiting };
}

async function* idsOf(targets: Targets): AsyncGenerator<readonly string[]> {
  if ('ids' in targets) {
    yield targets.ids;
    return;
  }
  let cursor: string | undefined;
  do {
    // Going oldest first keeps a job that fails again behind the cursor, so it is not retried twice.
    const page: JobPageDto = await call('GET', 'jobs', {
      ...targets.query,
      order: 'oldest',
      cursor,
      limit: PAGE,
      patience_ms: PATIENCE_MS,
    });
    yield page.jobs.filter(({ error }) => targets.matches?.(error?.message ?? '') ?? true).map(({ id }) => id);
    cursor = page.next_cursor ?? undefined;
  } while (cursor);
}
