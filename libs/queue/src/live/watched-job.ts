import { isDeepStrictEqual } from 'node:util';
import type { ChildCounts, JobProgress, JobState } from '@orchd/storage/core';
import type { Job } from '../job/job.js';
import { clearTimeout, setTimeout } from '../real-timers.js';
import { FINAL_STATES, type LiveEvent, type LiveListener, type WorkerEvent } from './live-event.js';

/** How long a read waits for the events that it has overtaken. They may have been lost, or never sent. */
const OVERTAKEN_MS = 500;

interface Seen extends Pick<Job, 'id' | 'queue' | 'type' | 'epoch'> {
  readonly state: JobState | 'deleted';
}

/** Combines the workers' events about one job with reads of the job, so that its listeners see each change once and never an older state. */
export class WatchedJob {
  readonly listeners = new Set<LiveListener>();
  /** The listeners that have not received their first event. */
  readonly #newcomers = new Set<LiveListener>();
  /** Events wait for a read that is in progress, so that the two can be ordered. */
  #work: Promise<unknown> = Promise.resolve();
  /** The events that are waiting for their turn. */
  readonly #events: WorkerEvent[] = [];
  #onEvent: ((event: WorkerEvent) => void) | null = null;
  #nextRead: Promise<void> | null = null;
  #seen: Seen | null = null;
  #progress: JobProgress | null = null;
  #childCounts: ChildCounts | undefined;
  /** Stored progress lags behind events, so it is ignored during a delivery that sends them. */
  #liveProgressEpoch = -1;

  constructor(
    private readonly get: () => Promise<Job | null>,
    private readonly receivesEvents: () => boolean,
  ) {}

  get isUnused(): boolean {
    return this.listeners.size + this.#newcomers.size === 0;
  }

  /** Resolves with true after the listener has received the current state, or with false if the job does not exist. */
  async add(listener: LiveListener): Promise<boolean> {
    this.#newcomers.add(listener);
    try {
      await this.read();
      return this.listeners.has(listener);
    } finally {
      this.#newcomers.delete(listener);
    }
  }

  /** Callers share a read that has not started yet. */
  read(): Promise<void> {
    this.#nextRead ??= this.#inTurn(async () => {
      this.#nextRead = null;
      const newcomers = [...this.#newcomers];
      const job = await this.get();
      if (this.#isAheadOfEvents(job)) await this.#applyEventsBefore(job);
      if (job === null) return this.#seen ? this.#setState({ ...this.#seen, state: 'deleted' }) : undefined;
      this.#applyRead(job);
      for (const listener of newcomers) {
        this.#newcomers.delete(listener);
        this.listeners.add(listener);
        listener({ ...this.#subject(), kind: 'state', state: job.state, job });
        if (job.childCounts) listener({ ...this.#subject(), kind: 'children', childCounts: job.childCounts });
      }
    });
    return this.#nextRead;
  }

  receive(event: WorkerEvent): void {
    this.#events.push(event);
    this.#onEvent?.(event);
    void this.#inTurn(async () => {
      // A read may have applied the event in the meantime.
      if (this.#events[0] === event) await this.#applyEvent(this.#events.shift()!);
    });
  }

  /** Whether a read shows that a delivery has started or finished, although no event has reported that yet. */
  #isAheadOfEvents(job: Job | null): boolean {
    const seen = this.#seen;
    if (seen === null || !this.receivesEvents()) return false;
    if (job === null) return seen.state !== 'deleted' && !FINAL_STATES.includes(seen.state);
    return job.epoch > seen.epoch || (seen.state === 'active' && job.state !== 'active');
  }

  /** Workers send events in batches, so a read can overtake them. Listeners stop at a final state, and would miss the last messages. */
  async #applyEventsBefore(job: Job | null): Promise<void> {
    const isDue = (event: WorkerEvent): boolean => catchesUp(event, job);
    if (!this.#events.some(isDue)) {
      let timer: NodeJS.Timeout | undefined;
      await new Promise<void>((resolve) => {
        timer = setTimeout(resolve, OVERTAKEN_MS).unref();
        this.#onEvent = (event) => (isDue(event) ? resolve() : undefined);
      });
      clearTimeout(timer);
      this.#onEvent = null;
    }
    // If the job has been removed, only the last event shows how it finished.
    while (this.#events[0] && (job === null || !isDue(this.#events[0]))) await this.#applyEvent(this.#events.shift()!);
  }

  async #applyEvent(event: WorkerEvent): Promise<void> {
    const seen = this.#seen;
    if (seen === null || event.epoch < seen.epoch) return;
    // The start of this delivery was missed.
    if (event.kind !== 'state' && event.epoch > seen.epoch) this.#setState({ ...event, state: 'active' });
    if (event.kind === 'message') return this.#emit({ ...this.#subject(), kind: 'message', message: event.message });
    const isSettled = event.epoch === seen.epoch && seen.state !== 'active';
    if (event.kind === 'progress') {
      this.#liveProgressEpoch = event.epoch;
      if (!isSettled) this.#setProgress(event.progress);
    } else if (FINAL_STATES.includes(event.state)) {
      const job = await this.get().catch(() => null);
      // The event can be ahead of the storage, but a job in any other state has changed since the event.
      if (job === null || job.state === 'active') this.#setState(event);
      else this.#applyRead(job);
    } else if (!isSettled) this.#setState(event);
  }

  #applyRead(job: Job): void {
    const { state, epoch, progress } = job;
    const hasFinished = this.#seen?.epoch === epoch && FINAL_STATES.includes(this.#seen.state);
    // After a delivery, the stored progress is its last report, which was made before the state changed.
    if (progress && state !== 'active' && !hasFinished) this.#setProgress(progress);
    this.#setState(job, job);
    if (progress && state === 'active' && epoch !== this.#liveProgressEpoch) this.#setProgress(progress);
  }

  #inTurn(action: () => Promise<void>): Promise<void> {
    const result = this.#work.then(action);
    this.#work = result.catch(() => undefined);
    return result;
  }

  #setState({ id, queue, type, epoch, state }: Seen, job?: Job): void {
    const before = this.#seen;
    // A job that was removed when it finished has not also been deleted.
    if (state === 'deleted' && FINAL_STATES.includes(before!.state)) return;
    this.#seen = { id, queue, type, epoch, state };
    // The counts come first, because listeners stop at a final state.
    if (job?.childCounts) this.#setChildCounts(job.childCounts);
    const isRestarted = state === 'active' && epoch !== before?.epoch;
    if (state !== before?.state || isRestarted) this.#emit({ ...this.#subject(), kind: 'state', state, ...(job && { job }) });
  }

  #setProgress(progress: JobProgress): void {
    if (isDeepStrictEqual({ ...progress }, this.#progress)) return;
    this.#progress = { ...progress };
    if (this.#seen) this.#emit({ ...this.#subject(), kind: 'progress', progress });
  }

  #setChildCounts(childCounts: ChildCounts): void {
    if (isDeepStrictEqual({ ...childCounts }, this.#childCounts)) return;
    this.#childCounts = { ...childCounts };
    this.#emit({ ...this.#subject(), kind: 'children', childCounts });
  }

  #subject(): Pick<Job, 'id' | 'queue' | 'type'> {
    const { id, queue, type } = this.#seen!;
    return { id, queue, type };
  }

  #emit(event: LiveEvent): void {
    for (const listener of this.listeners) listener(event);
  }
}

/** Whether an event is at least as recent as a read. `job` is null if the read found no job. */
function catchesUp(event: WorkerEvent, job: Job | null): boolean {
  if (job === null) return event.kind === 'state' && FINAL_STATES.includes(event.state);
  if (event.epoch !== job.epoch) return event.epoch > job.epoch;
  return job.state === 'active' || (event.kind === 'state' && event.state !== 'active');
}
