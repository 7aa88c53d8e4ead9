import { endCursorText, readEndCursor, type JobState, type Lease, type ListQuery } from '../contract/index.js';
import { IdIndex } from './id-index.js';
import { IdempotencyIndex } from './idempotency.js';
import type { JobEntry } from './job-entry.js';
import type { EventOfJob, JobEvent } from './job-event.js';
import { ScheduleTable } from './schedule-table.js';
import { StateIndex } from './state-index.js';
import { applyCancel, applyProgress, applyRedrive, applySettle, applyStart, isFinal } from './transitions.js';

/** All jobs, by id, state and request. Applies events, new ones and those of a replay; JobTable decides them. */
export class JobStore {
  readonly states = new StateIndex();
  readonly requests = new IdempotencyIndex((id) => this.get(id));
  readonly schedules = new ScheduleTable();
  /** Queues of which no job is claimed. */
  readonly paused = new Set<string>();
  /** Called for every job that is removed. */
  onForget: (entry: JobEntry) => void = () => undefined;
  readonly #ids = new IdIndex();
  #memoryBytes = 0;
  #finishedBytes = 0;
  #wasPaused = false;
  #epochFloor = 0;
  #latestMono = 0;

  /** About what the jobs take in memory. */
  get memoryBytes(): number {
    return this.#memoryBytes;
  }

  /** The part of it that could be freed: done and cancelled jobs. */
  get finishedBytes(): number {
    return this.#finishedBytes;
  }

  /** The latest monotonic time in any event: the storage clock goes on from it after a replay. */
  get latestMono(): number {
    return this.#latestMono;
  }

  /** Above every epoch of a forgotten job. */
  get epochFloor(): number {
    return this.#epochFloor;
  }

  raiseEpochFloor(floor: number): void {
    this.#epochFloor = Math.max(this.#epochFloor, floor);
  }

  /** The clocks and counters that belong to no job. */
  clock(mono: number): JobEvent {
    return { kind: 'clock', mono, turn: this.states.lastTurn, floor: this.#epochFloor };
  }

  /** All that belongs to no job, for a log whose beginning is removed. Without pauses, which an older orchd cannot read, until there was one. */
  preamble(mono: number): JobEvent[] {
    return this.#wasPaused ? [this.clock(mono), { kind: 'pause', queues: [...this.paused] }] : [this.clock(mono)];
  }

  get(id: string): JobEntry | undefined {
    return this.#ids.get(id);
  }

  /** All jobs, in no order. */
  all(): JobEntry[] {
    return this.#ids.all();
  }

  /** Visits jobs whose id is greater than `after` (all, for null), by id, until `visit` returns false. It must not insert or remove any. */
  walk(after: string | null, visit: (entry: JobEntry) => boolean): void {
    this.#ids.walk(after, visit);
  }

  /** Looks at up to `budget` jobs behind `cursor` for up to `limit` matches; `rest` is the next cursor, null at the end. */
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
    // A dashboard asks for the running jobs every two seconds, among a million others: `npm run bench -- dashboard`.
    const few = this.states.few(query.state, budget);
    if (few !== null) behind(few, cursor, query.order === 'newest').every(visit);
    else if (query.order === 'newest') this.#ids.walkDown(cursor, visit);
    else this.#ids.walk(cursor, visit);
    return { matches, rest };
  }

  insert(entry: JobEntry): void {
    this.#ids.add(entry);
    this.states.add(entry);
    this.#weigh(entry);
  }

  /** Raises the epoch floor, so that a new job with the same id repeats no epoch. */
  forget(entry: JobEntry): void {
    this.#remove(entry);
    this.raiseEpochFloor(entry.epoch + 1);
  }

  /** Applies an event that was decided on a job as it is now, and returns it. */
  decided<T extends EventOfJob>(entry: JobEntry, event: T): T {
    this.#applyTo(entry, event);
    return event;
  }

  /**
   * Applies an event of a replay. Ignores events of missing jobs: compaction may have removed the job's record, after the job was pruned or
   * copied to a later place. Ignores events that are older than the job's record too: on a full disk the copy may overtake them.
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
        return this.#sawMono(event.mono);
      default: {
        if ('turn' in event) this.states.sawTurn(event.turn);
        const entry = this.get(event.id);
        if (entry?.epoch === event.epoch) this.#applyTo(entry, event);
      }
    }
  }

  /** Where a list in the order `ended` goes on. */
  #endedBefore(state: JobState, cursor: string | null): JobEntry | null {
    let entry = this.states.lastEnded(state);
    if (cursor === null) return entry;
    const { position, id } = readEndCursor(cursor);
    const last = this.get(id);
    const isInPlace =
      last !== undefined && isFinal(last.state) && isForgettable(last) === (state !== 'dead') && endPosition(last) === position;
    if (isInPlace) return last.previous;
    while (entry !== null && endPosition(entry) >= position) entry = entry.previous;
    return entry;
  }

  #applyTo(entry: JobEntry, event: EventOfJob): void {
    if ('mono' in event) this.#sawMono(event.mono);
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
    this.#weigh(entry);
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
    if (entry.detail !== null) this.#sawMono(entry.detail.finishedMono);
    this.insert(entry);
  }

  #remove(entry: JobEntry): void {
    this.#ids.remove(entry);
    this.states.remove(entry);
    this.requests.release(entry);
    this.#memoryBytes -= entry.memoryBytes;
    if (isForgettable(entry)) this.#finishedBytes -= entry.memoryBytes;
    this.onForget(entry);
  }

  /** To be called when texts of a job have changed, and once when it has ended. */
  #weigh(entry: JobEntry): void {
    const bytes = entry.measure();
    this.#memoryBytes += bytes - entry.memoryBytes;
    entry.memoryBytes = bytes;
    if (isForgettable(entry)) this.#finishedBytes += bytes;
  }

  #sawMono(mono: number): void {
    if (mono > this.#latestMono) this.#latestMono = mono;
  }
}

/** Those that follow the cursor, in the order of a list. */
function behind(entries: readonly JobEntry[], cursor: string | null, isDown: boolean): JobEntry[] {
  const follows = (id: string, other: string): boolean => (isDown ? id < other : id > other);
  return entries.filter(({ id }) => cursor === null || follows(id, cursor)).sort((a, b) => (follows(a.id, b.id) ? 1 : -1));
}

function endPosition({ detail }: JobEntry): number {
  return Math.floor(detail!.finishedMono);
}

function isForgettable({ state }: JobEntry): boolean {
  return state === 'done' || state === 'cancelled';
}

function matchesQuery(entry: JobEntry, query: ListQuery): boolean {
  return (
    (query.state === undefined || entry.state === query.state) &&
    (query.queue === undefined || entry.queue === query.queue) &&
    (query.type === undefined || entry.type === query.type)
  );
}
