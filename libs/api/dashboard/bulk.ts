import type { JobDto, JobPageDto } from '@orchd/api';
import { call, Refusal } from './api.js';
import type { Verb } from './states.js';

const PAGE = 500;
const PATIENCE_MS = 1000;
/** Requests on their way at once: browsers send no more to one server. */
const AT_ONCE = 6;
/** What others have done meanwhile is done. */
const OVER = new Set(['not_found', 'not_dead', 'not_finished', 'already_finished']);

/** Jobs by their ids, or all that a list would show. */
export type Chosen =
  | { readonly ids: readonly string[] }
  | {
      readonly query: Readonly<Record<string, string | undefined>>;
      /** Of these only jobs whose error it takes. */
      readonly isMeant?: (error: string) => boolean;
    };

export interface Limits {
  /** At most so many in all. */
  readonly most?: number;
  readonly perSecond?: number;
  readonly signal: AbortSignal;
  readonly onProgress: (done: number) => void;
}

const ROUTES = { retry: 'redrive', run: 'run', delete: 'forget' } as const;

export function actOn(verb: Verb, id: string): Promise<JobDto> {
  const path = `jobs/${encodeURIComponent(id)}`;
  if (verb === 'cancel') return call('DELETE', path);
  return call('POST', `${path}/${ROUTES[verb]}`);
}

/** Does it page by page, and resolves with how many it was done to: what it has done stands, also after an abort or a failure. */
export async function actOnAll(
  verb: Verb,
  chosen: Chosen,
  { most = Infinity, perSecond = Infinity, signal, onProgress }: Limits,
): Promise<number> {
  const begun = performance.now();
  let tried = 0;
  let done = 0;
  const one = async (id: string) => {
    try {
      await actOn(verb, id);
      done++;
    } catch (error) {
      if (!(error instanceof Refusal && OVER.has(error.code))) throw error;
    }
    onProgress(done);
  };
  for await (const page of idsOf(chosen)) {
    let next = 0;
    const work = async () => {
      while (next < page.length && tried < most && !signal.aborted) {
        const id = page[next++]!;
        const dueMs = begun + (tried++ * 1000) / perSecond;
        if (dueMs > performance.now()) await new Promise((resolve) => setTimeout(resolve, dueMs - performance.now()));
        if (!signal.aborted) await one(id);
      }
    };
    await Promise.all(Array.from({ length: AT_ONCE }, work));
    if (tried >= most || signal.aborted) break;
  }
  return done;
}

async function* idsOf(chosen: Chosen): AsyncGenerator<readonly string[]> {
  if ('ids' in chosen) return void (yield chosen.ids);
  let cursor: string | undefined;
  do {
    // The oldest first: what fails again meanwhile is the same job, and stays behind the cursor.
    const page: JobPageDto = await call('GET', 'jobs', { ...chosen.query, order: 'oldest', cursor, limit: PAGE, patience_ms: PATIENCE_MS });
    yield page.jobs.filter(({ error }) => chosen.isMeant?.(error?.message ?? '') ?? true).map(({ id }) => id);
    cursor = page.next_cursor ?? undefined;
  } while (cursor);
}
