import { endCursorText, readEndCursor, type JobState, type Lease, type ListQuery } from '../contract/index.js';
import { IdIndex } from './id-index.js';
import { IdempotencyIndex } from './idempotency.js';
import type { JobEntry } from './job-entry.js';
import type { EventOfJob, JobEvent } from './job-event.js';
import { ScheduleTable } from './schedule-table.js';
import { StateIndex } from './state-index.js';
import { applyCancel, applyProgress, applyRedrive, applySettle, applyStart, isFinal } from './transitions.js';

/** Holds all jobs, indexed by id, state and request. It applies both new and replayed events. JobTable decides what the events are. */
export class JobStore {
  readonly states = new StateIndex();
  readonly requests = new IdempotencyIndex((id) => this.get(id));
  readonly schedules = new ScheduleTable();
  /** No jobs are claimed from these queues. */
  readonly paused = new Set<string>();
  /** Called for every job that is removed. */
  onForget: (entry: JobEntry) => void = () => undefined;
  readonly #ids = new IdIndex();
  #memoryBytes = 0;
  #finishedBytes = 0;
  #wasPaused = false;
  #epochFloor = 0;
  #latestMono = 0;

  /** The approximate memory that the jobs use. */
  get memoryBytes(): number {
    return this.#memoryBytes;
  }

  /** The part of `memoryBytes` that could be freed by deleting done and cancelled jobs. */
  get finishedBytes(): number {
    return this.#finishedBytes;
  }

  /** The latest monotonic time in any event. The storage clock continues from it after a replay. */
  get latestMono(): number {
    return this.#latestMono;
  }

  /** A value above every epoch of every deleted job. */
  get epochFloor(): number {
    return this.#epochFloor;
  }

  raiseEpochFloor(floor: number): void {
    this.#epochFloor = Math.max(this.#epochFloor, floor);
  }

  /** Returns the clock and the counters that belong to no job. */
  clock(mono: number): JobEvent {
    return { kind: 'clock', mono, turn: this.states.lastTurn, floor: this.#epochFloor };
  }

  /** Returns the state that belongs to no job, for the start of a segment. Pauses are left out until used, for older versions. */
  preamble(mono: number): JobEvent[] {
    return this.#wasPaused ? [this.clock(mono), { kind: 'pause', queues: [...this.paused] }] : [this.clock(mono)];
  }

  get(id: string): JobEntry | undefined {
    return this.#ids.get(id);
  }

  /** Returns all jobs, in no particular order. */
  all(): JobEntry[] {
    return this.#ids.all();
  }

  /** Visits the jobs after the id `after` (or all, if it is null) by id, until `visit` returns false. It must not add or remove jobs. */
  walk(after: string | null, visit: (entry: JobEntry) => boolean): void {
    this.#ids.walk(after, visit);
  }

  /** Examines up to `budget` jobs after `cursor` to find up to `limit` matches. `rest` is the next cursor, or null at the end. */
  scan(query: ListQuery, cursor: string | null, limit: number, budget: number): { matches: JobEntry[]; rest: string | null } {
    const matches: JobEntry[] = [];
    let rest: string | null = null;
    let seen = 0;
    const visit = (entry: JobEntry): boolean => {
      if (matchesQuery(entry, query)) matches.push(entry);
      if (matches.length < limit && ++seen < budget) return true;
      rest = query.order === 'ended' ? endCursorText({ position: endPosition(entry), id: entry.id }) : entry.id;
      return false;
    };
    if (query.order === 'ended') {
      let entry = this.#endedBefore(query.state!, cursor);
      while (entry !== null && visit(entry)) entry = entry.previous;
      return { matches, rest };
    }
    // A dashboard lists the active jobs every two seconds, possibly among a million others. See `npm run bench -- dashboard`.
    const few = this.states.few(query.state, budget);
    if (few !== null) afterCursor(few, cursor, query.order === 'newest').every(visit);
    else if (query.order === 'newest') this.#ids.walkDown(cursor, visit);
    else this.#ids.walk(cursor, visit);
    return { matches, rest };
  }

  insert(entry: JobEntry): void {
    this.#ids.add(entry);
    this.states.add(entry);
    this.#remeasure(entry);
  }

  /** Deletes a job. It raises the epoch floor, so that a new job with the same id never repeats an epoch. */
  forget(entry: JobEntry): void {
    this.#remove(entry);
    this.raiseEpochFloor(entry.epoch + 1);
  }

  /** Applies an event that was just decided for this job, and returns it. */
  decided<T extends EventOfJob>(entry: JobEntry, event: T): T {
    this.#applyTo(entry, event);
    return event;
  }

  /**
   * Applies a replayed event. Events of missing jobs are ignored, because compaction may have removed the record of a job that was pruned
   * or copied. Events that are older than the job's record are ignored too, because a copy can overtake them on a full disk.
   */
  apply(event: JobEvent): void {
    switch (event.kind) {
      case 'put':
        return this.#restore(event.entry);
      case 'claim':
        for (const lease of event.leases) this.#replayStart(lease, event.at);
        return;
      case 'promote':
        event.leases.forEach((lease, i) => this.#replayPromote(lease, event.turn + i));
        return;
      case 'prune':
        for (const id of event.ids) {
          const entry = this.get(id);
          if (entry !== undefined) this.forget(entry);
        }
        return;
      case 'pause':
        this.#wasPaused = true;
        this.paused.clear();
        for (const queue of event.queues) this.paused.add(queue);
        return;
      case 'schedule':
        return this.schedules.apply(event);
      case 'clock':
        this.states.sawTurn(event.turn);
        this.raiseEpochFloor(event.floor);
        return this.#advanceMono(event.mono);
      default: {
        if ('turn' in event) this.states.sawTurn(event.turn);
        const entry = this.get(event.id);
        if (entry?.epoch === event.epoch) this.#applyTo(entry, event);
      }
    }
  }

  /** Returns the job at which a list in the order `ended` continues. */
  #endedBefore(state: JobState, cursor: string | null): JobEntry | null {
    let entry = this.states.lastEnded(state);
    if (cursor === null) return entry;
    const { position, id } = readEndCursor(cursor);
    const last = this.get(id);
    const isInPlace =
      last !== undefined && isFinal(last.state) && isPrunable(last) === (state !== 'dead') && endPosition(last) === position;
    if (isInPlace) return last.previous;
    while (entry !== null && endPosition(entry) >= position) entry = entry.previous;
    return entry;
  }

  #applyTo(entry: JobEntry, event: EventOfJob): void {
    if ('mono' in event) this.#advanceMono(event.mono);
    switch (event.kind) {
      case 'settle':
        if (entry.state !== 'active') return;
        applySettle(entry, event);
        this.states.move(entry, event.to, event.turn);
        break;
      case 'cancel':
        if (isFinal(entry.state)) return;
        applyCancel(entry, event);
        if (entry.state !== 'active') this.states.move(entry, 'cancelled');
        break;
      case 'redrive':
        if (entry.state !== 'dead') return;
        applyRedrive(entry);
        entry.runAt = event.at;
        return this.states.move(entry, 'ready', event.turn);
      case 'progress':
        if (isFinal(entry.state)) return;
        applyProgress(entry, event);
    }
    this.#remeasure(entry);
  }

  #replayStart(lease: Lease, at: number): void {
    const entry = this.get(lease.id);
    if (!entry || lease.epoch <= entry.epoch) return;
    this.states.move(entry, 'active');
    applyStart(entry, lease.epoch, at);
  }

  #replayPromote(lease: Lease, turn: number): void {
    const entry = this.get(lease.id);
    this.states.sawTurn(turn);
    if (entry?.state === 'delayed' && entry.epoch === lease.epoch) this.states.move(entry, 'ready', turn);
  }

  #restore(entry: JobEntry): void {
    const older = this.get(entry.id);
    if (older !== undefined) this.#remove(older);
    this.requests.addKey(entry);
    if (entry.detail !== null) this.#advanceMono(entry.detail.finishedMono);
    this.insert(entry);
  }

  #remove(entry: JobEntry): void {
    this.#ids.remove(entry);
    this.states.remove(entry);
    this.requests.release(entry);
    this.#memoryBytes -= entry.memoryBytes;
    if (isPrunable(entry)) this.#finishedBytes -= entry.memoryBytes;
    this.onForget(entry);
  }

  /** Call this whenever the strings of a job change, and exactly once when the job has finished. */
  #remeasure(entry: JobEntry): void {
    const bytes = entry.measure();
    this.#memoryBytes += bytes - entry.memoryBytes;
    entry.memoryBytes = bytes;
    if (isPrunable(entry)) this.#finishedBytes += bytes;
  }

  #advanceMono(mono: number): void {
    if (mono > this.#latestMono) this.#latestMono = mono;
  }
}

/** Returns the entries after the cursor, in list order. */
function afterCursor(entries: readonly JobEntry[], cursor: string | null, isDown: boolean): JobEntry[] {
  const follows = (id: string, other: string): boolean => (isDown ? id < other : id > other);
  return entries.filter(({ id }) => cursor === null || follows(id, cursor)).sort((a, b) => (follows(a.id, b.id) ? 1 : -1));
}

function endPosition({ detail }: JobEntry): number {
  return Math.floor(detail!.finishedMono);
}

function isPrunable({ state }: JobEntry): boolean {
  return state === 'done' || state === 'cancelled';
}

function matchesQuery(entry: JobEntry, query: ListQuery): boolean {
  return (
    (query.state === undefined || entry.state === query.state) &&
    (query.queue === undefined || entry.queue === query.queue) &&
    (query.type === undefined || entry.type === query.type)
  );
}
