import { InvalidArgumentError, LIMITS } from '@orchd/storage/core';
import type { JobMeta, JobRecord, Lease, SavedValue, StorageAdapter } from '@orchd/storage/core';
import { fatal } from '../../handler/context-errors.js';
import type { WaitForJobs } from '../../handler/handler-outcome.js';
import { childId, idPrefix } from '../../workflow/saved/child-ids.js';
import { withCleanUpResults } from '../../workflow/saved/clean-up-results.js';
import type { BatchEntry, JobRequest } from '../../job/job-request.js';
import { ownMeta, parsePayload } from '../../job/job.js';
import { firstSaved, savedNames, toSavedEntry, type SavedList, savedPage } from '../../workflow/saved/saved-values.js';
import { RETRIED_CHILDREN, type ChildBatch } from '../../workflow/context-port.js';
import { assertDecrypted } from '../../job/unreadable.js';

/** A page of the largest outcomes takes 16 MiB. */
const PAGE_SIZE = 250;
/** Only the record of a child has its time, and a record can be large. */
const RECORDS_AT_A_TIME = 8;

export interface ChildEnqueuer {
  batch(entries: readonly BatchEntry[], options: { readonly lease: Lease }): Promise<unknown>;
}

/** The pool's side of children. Every method can safely be repeated. */
export class ChildStore {
  /** `QueueService` provides this, because it knows the defaults of jobs. */
  enqueuer: ChildEnqueuer | null = null;

  constructor(private readonly storage: StorageAdapter) {}

  async add(parent: JobRecord, { name, start, requests, inheritMeta }: ChildBatch): Promise<void> {
    if (this.enqueuer === null) throw new InvalidArgumentError('children', 'require a QueueService in this process. Import QueueModule');
    const prefix = idPrefix(parent, name);
    const meta = inheritMeta ? ownMeta(parent) : undefined;
    const entries = requests.map((json, i) => childEntry(parent, prefix, start + i, parsePayload(json) as JobRequest, meta));
    // The id of a child is free again once the child is deleted, so a repeated request would not be recognized. In this order, a child that
    // finishes between the two reads appears in both instead of in neither.
    const existing = new Set<string>();
    const cursor = start === 0 ? '' : childId(prefix, start - 1);
    for (const kind of ['open', 'outcomes'] as const) {
      for await (const ids of savedNames(this.storage, parent.id, { of: kind, prefix, cursor })) for (const id of ids) existing.add(id);
    }
    const missing = entries.filter(({ request }) => !existing.has(request.id!));
    if (missing.length > 0) await this.enqueuer.batch(missing, { lease: parent });
  }

  async hasOpen(parent: JobRecord, name: string): Promise<boolean> {
    if (name === RETRIED_CHILDREN) return this.hasRetried(parent);
    return (await firstSaved(this.storage, parent.id, { of: 'open', prefix: idPrefix(parent, name) })) !== undefined;
  }

  /**
   * Decides how a parent waits for room in the storage. The jobs that can make room may need its slot (R19), so it keeps the slot only if
   * the limit or the order of its group depends on that.
   */
  async waitForRoom({ id, queue, group }: JobRecord): Promise<WaitForJobs> {
    if (!group?.keepSlot && group?.limit !== 1) return {};
    const open = await firstSaved(this.storage, id, { of: 'open' });
    if (group.keepSlot) return { forChildren: open !== undefined };
    if (!open) return { forOthers: true };
    const child = await this.storage.get(open.name);
    return { forChildren: child?.queue === queue && child.group?.key === group.key };
  }

  /** When the last child of a call has finished. It is undefined if the call has no children or more than `limit`, or if one has been deleted. */
  async finishedAt(parent: JobRecord, name: string, limit: number): Promise<number | undefined> {
    let last: number | undefined;
    let count = 0;
    for await (const ids of savedNames(this.storage, parent.id, { of: 'outcomes', prefix: idPrefix(parent, name), limit: PAGE_SIZE })) {
      count += ids.length;
      if (count > limit) return undefined;
      while (ids.length > 0) {
        for (const child of await Promise.all(ids.splice(0, RECORDS_AT_A_TIME).map((id) => this.storage.get(id)))) {
          if (!child?.finishedAt) return undefined;
          last = Math.max(last ?? 0, child.finishedAt);
        }
      }
    }
    return last;
  }

  /** A retried child still has its old outcome. If a child is open without one, the parent's wait has timed out or was stopped. */
  async hasRetried({ id }: JobRecord): Promise<boolean> {
    const { values } = await this.storage.saved(id, { of: 'open' });
    const outcomes = await Promise.all(
      values.map(({ name }) => firstSaved(this.storage, id, { of: 'outcomes', prefix: name, brief: true })),
    );
    return values.length > 0 && values.every(({ name }, i) => outcomes[i]?.name === name);
  }

  /** Merges the open and the finished children into one page. */
  async list(parent: JobRecord, name: string | null, cursor: string): Promise<SavedList> {
    const query = { prefix: name === null ? '' : idPrefix(parent, name), cursor, limit: PAGE_SIZE };
    // In this order, a child that finishes between the two reads appears in both instead of in neither.
    const open = await this.storage.saved(parent.id, { of: 'open', ...query });
    const outcomes = await savedPage(this.storage, parent.id, { of: 'outcomes', ...query });
    const [nextCursor = null] = [open.nextCursor, outcomes.nextCursor].filter((next) => next !== null).sort();
    // A child that is being retried still has its old outcome, so the open entry takes precedence.
    const byId = new Map<string, SavedValue>([...outcomes.values, ...open.values].map((value) => [value.name, value]));
    const fromHandler = idPrefix(parent, null);
    const ids = [...byId.keys()].filter(
      (id) => (nextCursor === null || id <= nextCursor) && (name !== null || !id.startsWith(fromHandler)),
    );
    const children = ids.sort().map((id) => toSavedEntry(byId.get(id)!));
    return { values: await withCleanUpResults(this.storage, parent, children), nextCursor };
  }

  /** Reads a result that was omitted from an outcome. Resolves with null if it is lost. */
  async result(parent: JobRecord, id: string): Promise<string | null> {
    const child = await this.storage.get(id);
    if (child?.parent !== parent.id) {
      // The child has been deleted since its outcome was read, which has moved the result there (R23).
      const outcome = await firstSaved(this.storage, parent.id, { of: 'outcomes', prefix: id });
      return outcome?.name === id ? outcome.text : null;
    }
    assertDecrypted(`the result of job ${id}`, child.result);
    return child.result;
  }
}

function childEntry(parent: JobRecord, prefix: string, index: number, request: JobRequest, meta: JobMeta | undefined): BatchEntry {
  const path = `children[${index}]`;
  if (typeof request !== 'object' || request === null) throw new InvalidArgumentError(path, 'must be a job request');
  // Every attempt would make the same request.
  const identity = (['id', 'dedupeKey', 'unique', 'debounce'] as const).find((field) => request[field] !== undefined);
  if (identity)
    throw fatal(new InvalidArgumentError(`${path}.${identity}`, 'cannot be used in ctx.children, which identifies children by position'));
  const complete = meta === undefined ? request : inheriting(request, meta, path);
  // A constant `sentAs` makes every repeat match, even if its payload contains the current time.
  return { request: { ...complete, id: childId(prefix, index) }, sentAs: null, path: `${path}.`, parent: parent.id };
}

/** Adds the parent's metadata to a request and its descendants. An invalid request is left as it is, for `enqueue` to reject. */
function inheriting(request: JobRequest, inherited: JobMeta, path: string): JobRequest {
  if (!isObject(request) || (request.meta !== undefined && !isObject(request.meta))) return request;
  const meta = { ...inherited, ...request.meta };
  const size = Object.keys(meta).length;
  if (size > LIMITS.metaEntries)
    throw new InvalidArgumentError(`${path}.meta`, `has ${size} entries with the inherited ones, but the limit is ${LIMITS.metaEntries}`);
  if (!Array.isArray(request.children)) return { ...request, meta };
  return { ...request, meta, children: request.children.map((child: JobRequest, i) => inheriting(child, meta, `${path}.children[${i}]`)) };
}

function isObject(value: unknown): boolean {
  return typeof value === 'object' && value !== null && !Array.isArray(value);
}
