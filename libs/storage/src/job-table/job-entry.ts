import type { BackoffBounds, JobMeta, JobProgress, JobRecord, JobState, RecordedError } from '../contract/index.js';

/** The settings that many jobs have in common. Those jobs share one object, which keeps a waiting job small. */
export interface JobOptions {
  readonly queue: string;
  readonly type: string;
  readonly priority: number;
  readonly maxAttempts: number;
  readonly maxRequeues: number;
  readonly timeoutMs: number;
  readonly backoff: BackoffBounds;
}

/** What only some jobs have, kept apart so that a waiting job stays small. */
export interface JobKeys {
  readonly dedupeKey: string | null;
  readonly fingerprint: string | null;
  readonly meta?: JobMeta;
}

export function keysOf({ dedupeKey, fingerprint, meta }: JobKeys): JobKeys | null {
  if (meta !== undefined) return { dedupeKey, fingerprint, meta };
  return dedupeKey === null && fingerprint === null ? null : { dedupeKey, fingerprint };
}

export type SettleVerb = 'ack' | 'nack' | 'release' | 'requeue';

/** Identifies the last settle, so that a repeated call is recognized (R4). */
export interface SettleMark {
  readonly epoch: number;
  readonly verb: SettleVerb;
  readonly digest: number;
}

/** The fields that a job has from its first delivery on. */
export interface JobDetail {
  starts: number;
  attempts: number;
  requeues: number;
  releases: number;
  cancelRequested: boolean;
  startedAt: number | null;
  finishedAt: number | null;
  /** When the job finished, on the storage's monotonic clock (see `Now`). Pruning uses it. */
  finishedMono: number;
  progress: JobProgress | null;
  log: readonly string[];
  result: string | null;
  error: RecordedError | null;
  /** The failures before `error`, oldest first, or null if there were none. */
  earlierErrors: readonly RecordedError[] | null;
  mark: SettleMark | null;
}

/** The due time of a delayed job, and its position in the heap. */
export interface JobTimer {
  readonly entry: JobEntry;
  /** On the wall clock for a timestamp (`runAt`), and on the storage's monotonic clock for a delay. */
  dueAt: number;
  readonly isInstant: boolean;
  /** The full length of the delay. After a restart, the remaining time is never longer than this (R9). */
  readonly delayMs: number;
  /** Jobs with the same due time become ready in order of arrival. */
  order: number;
  index: number;
}

/** The size of a waiting job without its strings (measured: 285 bytes), and of the parts that can be added to it. */
const JOB_BYTES = 290;
const DETAIL_BYTES = 272;
const ERROR_BYTES = 60;
const META_ENTRY_BYTES = 32;
/** The detail of a job that was never delivered. */
const NO_DETAIL: Readonly<JobDetail> = {
  starts: 0,
  attempts: 0,
  requeues: 0,
  releases: 0,
  cancelRequested: false,
  startedAt: null,
  finishedAt: null,
  finishedMono: 0,
  progress: null,
  log: Object.freeze([]),
  result: null,
  error: null,
  earlierErrors: null,
  mark: null,
};

/** One job in the table. It is mutable and never exposed: readers get `toRecord()`. */
export class JobEntry {
  state: JobState = 'ready';
  epoch = 0;
  /** The job's position in the ready queue, or 0 if it has never been ready. */
  turn = 0;
  /** Maintained by the journal: the segment and size of the job's latest full record. `segment` is 0 while it is being written. */
  segment = 0;
  recordBytes = 0;
  /** Maintained by `JobStore`: the last result of `measure`, or 0 while the job is not in the table. */
  memoryBytes = 0;
  timer: JobTimer | null = null;
  /** The neighbors in a `JobList`. */
  previous: JobEntry | null = null;
  next: JobEntry | null = null;
  detail: JobDetail | null = null;

  constructor(
    readonly id: string,
    readonly options: JobOptions,
    public payload: string,
    readonly createdAt: number,
    public runAt: number,
    readonly keys: JobKeys | null,
  ) {}

  get queue(): string {
    return this.options.queue;
  }

  get type(): string {
    return this.options.type;
  }

  get priority(): number {
    return this.options.priority;
  }

  get backoff(): BackoffBounds {
    return this.options.backoff;
  }

  /** Every delayed job needs a timer. */
  setTimer(dueAt: number, delayMs: number, isInstant: boolean): void {
    this.timer = { entry: this, dueAt, isInstant, delayMs, order: 0, index: 0 };
  }

  ensureDetail(): JobDetail {
    return (this.detail ??= { ...NO_DETAIL });
  }

  /** Estimates the job's memory use, in bytes. */
  measure(): number {
    const { payload, keys, detail } = this;
    let bytes = JOB_BYTES + sizeOf(payload);
    if (keys?.meta) for (const value of Object.values(keys.meta)) bytes += META_ENTRY_BYTES + sizeOf(value);
    if (detail === null) return bytes;
    bytes +=
      DETAIL_BYTES + sizeOf(detail.result) + sizeOf(detail.error?.message) + sizeOf(detail.error?.place) + sizeOf(detail.progress?.note);
    for (const line of detail.log) bytes += sizeOf(line);
    for (const { message, place } of detail.earlierErrors ?? []) bytes += ERROR_BYTES + sizeOf(message) + sizeOf(place);
    return bytes;
  }

  toRecord(): JobRecord {
    const { id, epoch, payload, state, createdAt, runAt, keys } = this;
    const { queue, type, priority, maxAttempts, maxRequeues, timeoutMs, backoff } = this.options;
    const detail = this.detail ?? NO_DETAIL;
    const { starts, attempts, requeues, releases, cancelRequested, startedAt, finishedAt, progress, log, result, error } = detail;
    let record: JobRecord = {
      id,
      epoch,
      queue,
      type,
      payload,
      state,
      priority,
      dedupeKey: keys === null ? null : keys.dedupeKey,
      starts,
      attempts,
      maxAttempts,
      requeues,
      maxRequeues,
      releases,
      timeoutMs,
      backoff,
      cancelRequested,
      createdAt,
      runAt,
      startedAt,
      finishedAt,
      progress,
      log,
      result,
      error,
    };
    if (keys?.meta) record = { ...record, meta: keys.meta };
    return detail.earlierErrors !== null ? { ...record, earlierErrors: detail.earlierErrors } : record;
  }
}

/** V8 uses two bytes per character if a string has any character outside Latin-1. */
function sizeOf(text: string | null | undefined): number {
  if (text == null) return 0;
  return /[^\0-\xff]/.test(text) ? 2 * text.length : text.length;
}

/** Indexed by priority. */
type LastOptions = (JobOptions | undefined)[];

const MOST_TYPES = 1000;

/**
 * Caches the latest options of each queue, type and priority, so that the next job with equal options can share them. A lookup by a single
 * string key would make large enqueues and replays a fifth slower.
 */
export class KnownOptions {
  readonly #queues = new Map<string, Map<string, LastOptions>>();
  #types = 0;

  of({ queue, type, priority, maxAttempts, maxRequeues, timeoutMs, backoff }: JobOptions): JobOptions {
    const known = this.#queues.get(queue)?.get(type) ?? this.#remember(queue, type);
    const last = known[priority];
    if (
      last?.maxAttempts === maxAttempts &&
      last.maxRequeues === maxRequeues &&
      last.timeoutMs === timeoutMs &&
      last.backoff.baseMs === backoff.baseMs &&
      last.backoff.capMs === backoff.capMs
    ) {
      return last;
    }
    return (known[priority] = { queue, type, priority, maxAttempts, maxRequeues, timeoutMs, backoff });
  }

  #remember(queue: string, type: string): LastOptions {
    if (this.#types++ === MOST_TYPES) {
      this.#queues.clear();
      this.#types = 1;
    }
    const options: LastOptions = new Array<JobOptions | undefined>(10);
    const types = this.#queues.get(queue) ?? new Map<string, LastOptions>();
    this.#queues.set(queue, types.set(type, options));
    return options;
  }
}
