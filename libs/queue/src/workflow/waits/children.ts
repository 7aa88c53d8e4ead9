// The handler's side of children: cutting requests into batches, and reading outcomes. Neither holds more than one page in memory.
import { fatal, invalidArgument, requestJson, strictJson } from '../../handler/context-errors.js';
import type { ChildOutcome, ChildOutcomes } from '../../handler/durable-context.js';
import { applyRules, rulesOf } from '../../handler/payload-rules.js';
import type { JobRequest } from '../../job/job-request.js';
import { countJobs, parseStored } from '../../job/job.js';
import type { OnOmission } from '../../job/json-text.js';
import { withStringKeys } from '../../job/request-keys.js';
import { lossIn } from '../../job/result-text.js';
import type { SavedEntry, SavedList } from '../saved/saved-values.js';
import type { ContextPort } from '../context-port.js';
import type { History } from '../history.js';
import { runningStep } from '../step-frame.js';

export type ChildRequests = Iterable<JobRequest> | AsyncIterable<JobRequest>;

const BATCH_JOBS = 1000;
const BATCH_CHARACTERS = 4 * 1024 * 1024;

/** Yields the JSON of the requests in batches, except for the first `skip` requests. */
export async function* batchesOf(requests: ChildRequests, skip: number, omit?: OnOmission): AsyncGenerator<string[]> {
  if (typeof requests !== 'object' || requests === null || !(Symbol.iterator in requests || Symbol.asyncIterator in requests)) {
    throw invalidArgument('children', 'must be an iterable or async iterable of job requests');
  }
  let batch = { requests: [] as string[], jobs: 0, characters: 0 };
  let index = -1;
  for await (const given of requests) {
    if (++index < skip) continue;
    const request = withStringKeysInTree(given);
    const path = `children[${index}]`;
    let json = requestJson(request ?? null, path, omit);
    const jobs = countJobs(request);
    const prepared = request?.defaults || jobs > 1 ? await prepareTree(request, path) : request;
    if (prepared !== request) json = strictJson(prepared, path);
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

/** JSON has no BigInt. A request that is invalid or contains itself is left for the serialization to reject. */
function withStringKeysInTree(request: JobRequest, above: readonly JobRequest[] = []): JobRequest {
  if (!request || above.includes(request)) return request;
  const own = withStringKeys(request);
  if (!Array.isArray(own.children)) return own;
  return { ...own, children: (own.children as JobRequest[]).map((child) => withStringKeysInTree(child, [...above, request])) };
}

/** Returns undefined unless the requests can be counted synchronously. */
export function countOf(requests: ChildRequests): number | undefined {
  if (Array.isArray(requests)) return requests.length;
  if (typeof requests !== 'object' || requests === null || !(Symbol.iterator in requests)) return undefined;
  let count = 0;
  for (const iterator = requests[Symbol.iterator](); !iterator.next().done;) count++;
  return count;
}

/** A request's schema and group function do not survive JSON, so they are applied here, where the handler runs. */
async function prepareTree(request: JobRequest, path: string): Promise<JobRequest> {
  if (typeof request !== 'object' || request === null) return request;
  const rules = rulesOf(request);
  let prepared = request;
  if (rules.payload ?? rules.group) {
    const payload = parseStored(strictJson(request.payload ?? null, `${path}.payload`));
    const { value: group } = await applyRules(rules, payload, { type: request.type, path: `${path}.`, fail: invalidArgument });
    if (group !== undefined) prepared = { ...request, group };
  }
  if (!Array.isArray(request.children)) return prepared;
  const children: JobRequest[] = [];
  for (const [i, child] of (request.children as JobRequest[]).entries()) children.push(await prepareTree(child, `${path}.children[${i}]`));
  return { ...prepared, children };
}

/**
 * @param name the name of a `ctx.children` call, or null for the children that the job was enqueued with
 * @param hooks.wait is awaited before the outcomes are read
 * @param hooks.hold returns a promise if a page of outcomes has to wait for the steps
 */
export function childOutcomes<R>(
  port: ContextPort,
  history: History,
  name: string | null,
  { wait, hold }: { wait?: () => Promise<void>; hold?: (page: readonly SavedEntry[]) => Promise<void> | undefined },
): ChildOutcomes<R> {
  async function* outcomes(): AsyncGenerator<ChildOutcome<R>> {
    const reading = await history.startReading(name);
    if (!reading.isSettled) await wait?.();
    let held: Promise<void> | undefined;
    for (let cursor: string | null = ''; cursor !== null;) {
      const page: SavedList = await history.read(() => port.call('listChildren', { name, cursor: cursor! }));
      if (!held && !runningStep() && (held = hold?.(page.values))) {
        // The page is read again, because a retried child may have finished in the meantime.
        await held;
        continue;
      }
      for (const entry of page.values) {
        const outcome = reading.see(await outcomeOf(port, history, entry));
        if (outcome.state === 'done' && outcome.omitted) await history.read(() => Promise.reject(lostResult(outcome.id)));
        yield outcome as ChildOutcome<R>;
      }
      cursor = page.nextCursor;
    }
  }

  async function results(): Promise<R[]> {
    const all: R[] = [];
    for await (const { id, state, result, error } of outcomes()) {
      if (state !== 'done') {
        const outcome = state === 'dead' || state === 'cancelled' ? state : `still ${state} at the deadline of the wait`;
        throw fatal(new Error(`child ${id} is ${outcome}${error === null ? '' : `: ${error}`}`));
      }
      const loss = lossIn(result);
      if (loss) throw fatal(new Error(`child ${id} is done, but its result could not be stored, because ${loss}`));
      all.push(result as R);
    }
    return all;
  }

  return { [Symbol.asyncIterator]: outcomes, results };
}

async function outcomeOf(
  port: ContextPort,
  history: History,
  { name: id, state, value, error, omitted }: SavedEntry,
): Promise<ChildOutcome> {
  const outcome = { id, state: state!, result: value, error };
  if (state === 'cancelled' && value !== null) return { ...outcome, result: null, cleanUpResult: value };
  if (!omitted) return outcome;
  const { text } = await history.read(() => port.call('readResult', { id }));
  return text === null ? { ...outcome, omitted } : { ...outcome, result: parseStored(text) };
}

/**
 * The child has succeeded, so this is an error of orchd, like a read that has failed. Releases up to 2.0.0 deleted a child without moving
 * its result, and so may a third-party adapter.
 */
function lostResult(id: string): Error {
  return fatal(new Error(`the result of child ${id} is lost, because it exceeds 64 KiB and the child has been deleted`));
}
