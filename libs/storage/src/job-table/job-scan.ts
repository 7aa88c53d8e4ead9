import { endCursorText, hasFilters, matchesFilters, readEndCursor, type JobState, type ListQuery } from '../contract/index.js';
import { isListedState, listedStates } from '../contract/job-management.js';
import type { JobEntry } from './job-entry.js';
import type { JobStore } from './job-store.js';
import { isFinal, isPrunable } from './transitions.js';

/** Examines up to `budget` jobs after `cursor` to find up to `limit` matches. `rest` is the next cursor, or null at the end. */
export function scanJobs(
  jobs: JobStore,
  query: ListQuery,
  cursor: string | null,
  limit: number,
  budget: number,
): { matches: JobEntry[]; rest: string | null } {
  const isFiltered = hasFilters(query);
  const isMatch = (entry: JobEntry): boolean => matchesQuery(entry, query) && (!isFiltered || passesFilters(entry, query));
  if (query.dedupeKey !== undefined && cursor === null) {
    const entry = jobs.requests.byKey(query.dedupeKey);
    // A job that is still being written has its key, but is not visible yet.
    return { matches: entry !== undefined && jobs.get(entry.id) === entry && isMatch(entry) ? [entry] : [], rest: null };
  }
  const matches: JobEntry[] = [];
  let rest: string | null = null;
  let seen = 0;
  const visit = (entry: JobEntry): boolean => {
    if (query.beforeId !== undefined && entry.id >= query.beforeId) return false;
    if (isMatch(entry)) matches.push(entry);
    if (matches.length < limit && ++seen < budget) return true;
    rest = query.order === 'ended' ? endCursorText({ position: endPosition(entry), id: entry.id }) : entry.id;
    return false;
  };
  if (query.order === 'ended') {
    let entry = endedBefore(jobs, query.state!, cursor);
    while (entry !== null && visit(entry)) entry = entry.previous;
    return { matches, rest };
  }
  // A dashboard lists the active jobs every two seconds, possibly among a million others.
  const few = listedStates(query)?.map((state) => jobs.states.few(state, budget));
  if (few?.every((entries) => entries !== null)) afterCursor(few.flat(), cursor, query.order === 'newest').every(visit);
  else if (query.order === 'newest') jobs.walkDown(cursor, visit);
  else jobs.walk(cursor, visit);
  return { matches, rest };
}

/** Returns the job at which a list in the order `ended` continues. */
function endedBefore(jobs: JobStore, state: JobState, cursor: string | null): JobEntry | null {
  let entry = jobs.states.lastEnded(state);
  if (cursor === null) return entry;
  const { position, id } = readEndCursor(cursor);
  const last = jobs.get(id);
  const isInPlace = last !== undefined && isFinal(last.state) && isPrunable(last) === (state !== 'dead') && endPosition(last) === position;
  if (isInPlace) return last.previous;
  while (entry !== null && endPosition(entry) >= position) entry = entry.previous;
  return entry;
}

/** Returns the entries after the cursor, in list order. */
function afterCursor(entries: readonly JobEntry[], cursor: string | null, isDown: boolean): JobEntry[] {
  const follows = (id: string, other: string): boolean => (isDown ? id < other : id > other);
  return entries.filter(({ id }) => cursor === null || follows(id, cursor)).sort((a, b) => (follows(a.id, b.id) ? 1 : -1));
}

function endPosition({ detail }: JobEntry): number {
  return Math.floor(detail!.finishedMono);
}

function passesFilters({ keys, createdAt }: JobEntry, query: ListQuery): boolean {
  const job = { meta: keys?.meta, group: keys?.group, unique: keys?.unique, dedupeKey: keys?.dedupeKey ?? null, createdAt };
  return matchesFilters(job, query);
}

function matchesQuery(entry: JobEntry, query: ListQuery): boolean {
  const { queue = entry.queue, type = entry.type } = query;
  return isListedState(entry.state, query) && queue === entry.queue && type === entry.type;
}
