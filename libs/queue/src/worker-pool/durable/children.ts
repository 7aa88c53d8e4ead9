// The handler's side of children: cutting requests into batches, and reading outcomes. Neither holds more than one page in memory.
import type { ChildOutcome, ChildOutcomes } from '../../handler/durable-context.js';
import type { JobRequest } from '../../job/job-request.js';
import { countJobs, parseStored } from '../../job/job.js';
import type { SavedEntry, SavedList } from '../../saved/saved-values.js';
import { schemaOf, validate } from '../../job/schema.js';
import type { ContextPort } from '../run/context-port.js';
import { fatal, invalidArgument, strictJson } from './errors.js';

export type ChildRequests = Iterable<JobRequest> | AsyncIterable<JobRequest>;

const BATCH_JOBS = 1000;
const BATCH_CHARACTERS = 4 * 1024 * 1024;

/** Yields the JSON of the requests in batches, except for the first `skip` requests. */
export async function* batchesOf(requests: ChildRequests, skip: number): AsyncGenerator<string[]> {
  if (typeof requests !== 'object' || requests === null || !(Symbol.iterator in requests || Symbol.asyncIterator in requests)) {
    throw invalidArgument('children', 'must be an iterable or async iterable of job requests');
  }
  let batch = { requests: [] as string[], jobs: 0, characters: 0 };
  let index = -1;
  for await (const request of requests) {
    if (++index < skip) continue;
    const json = strictJson(request ?? null, `children[${index}]`);
    const jobs = countJobs(request);
    if (request?.defaults || jobs > 1) await validateTree(request, `children[${index}]`);
    if (batch.jobs > 0 && (batch.jobs + jobs > BATCH_JOBS || batch.characters + json.length > BATCH_CHARACTERS)) {
      yield batch.requests;
      batch = { requests: [], jobs: 0, characters: 0 };
    }
    batch.requests.push(json);
    batch.jobs += jobs;
    batch.characters += json.length;
  }
  if (batch.jobs > 0) yield batch.requests;
}

/** Returns undefined unless the requests can be counted synchronously. */
export function countOf(requests: ChildRequests): number | undefined {
  if (Array.isArray(requests)) return requests.length;
  if (typeof requests !== 'object' || requests === null || !(Symbol.iterator in requests)) return undefined;
  let count = 0;
  for (const iterator = requests[Symbol.iterator](); !iterator.next().done;) count++;
  return count;
}

/** A request's schema does not survive JSON, so it is applied here, where the handler runs. */
async function validateTree(request: JobRequest | null, path: string): Promise<void> {
  const schema = request && schemaOf(request);
  const root = `${path}.payload`;
  if (schema) await validate(schema, parseStored(strictJson(request.payload ?? null, root)), root, invalidArgument);
  if (!Array.isArray(request?.children)) return;
  for (const [i, child] of (request.children as JobRequest[]).entries()) await validateTree(child, `${path}.children[${i}]`);
}

/**
 * @param name the name of a `ctx.children` call, or null for the children that the job was enqueued with
 * @param wait is awaited before the outcomes are read
 */
export function childOutcomes<R>(port: ContextPort, name: string | null, wait?: () => Promise<void>): ChildOutcomes<R> {
  async function* outcomes(): AsyncGenerator<ChildOutcome<R>> {
    await wait?.();
    for (let cursor: string | null = ''; cursor !== null;) {
      const page: SavedList = await port.call('listChildren', { name, cursor });
      for (const entry of page.values) yield (await outcomeOf(port, entry)) as ChildOutcome<R>;
      cursor = page.nextCursor;
    }
  }

  async function results(): Promise<R[]> {
    const all: R[] = [];
    for await (const { id, state, result, error, omitted } of outcomes()) {
      if (state !== 'done') throw fatal(new Error(`child ${id} is ${state}${error === null ? '' : `: ${error}`}`));
      if (omitted) throw fatal(new Error(`the result of child ${id} is lost, because it exceeds 64 KiB and the child has been deleted`));
      all.push(result as R);
    }
    return all;
  }

  return { [Symbol.asyncIterator]: outcomes, results };
}

async function outcomeOf(port: ContextPort, { name: id, state, value, error, omitted }: SavedEntry): Promise<ChildOutcome> {
  const outcome = { id, state: state!, result: value, error };
  if (!omitted) return outcome;
  const { text } = await port.call('readResult', { id });
  return text === null ? { ...outcome, omitted } : { ...outcome, result: parseStored(text) };
}
