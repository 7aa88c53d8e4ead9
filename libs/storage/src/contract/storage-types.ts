import type { BackoffBounds, JobError, JobMeta, JobProgress, JobRecord, JobState, Lease } from './job-record.js';

/**
 * What an acknowledged write survives, one vocabulary everywhere (R1): `memory` nothing; `os` kill -9 of the process; `interval` a power
 * cut, but for the last moments; `fsync` a power cut; `replicated` the loss of a machine; `unknown` the storage cannot tell.
 */
export type Durability = 'memory' | 'os' | 'interval' | 'fsync' | 'replicated' | 'unknown';

/** What an adapter can do. `/readyz` shows it, and the conformance kit tests it. */
export interface StorageCapabilities {
  readonly kind: string;
  readonly durability: Durability;
  /** Several processes may open the same storage at once. If false, leases end with the process and are never reaped (R8). */
  readonly shared: boolean;
  /** Jobs are still there after close and open. */
  readonly persistent: boolean;
  /** Claims keep to the `types` that they name. Without it a worker has to give back what it cannot run. */
  readonly types?: boolean;
  /** A delayed job can be made ready before its time. */
  readonly promotes?: boolean;
  /** Lists can begin with the newest jobs. */
  readonly newestFirst?: boolean;
  /** Lists of finished jobs can begin with those that ended last. */
  readonly lastEndedFirst?: boolean;
  /** A job keeps the errors of its last five failures, each with its place. */
  readonly earlierErrors?: boolean;
  /** A job keeps its `meta`. Without it a job that has some is refused. */
  readonly meta?: boolean;
  /** Schedules can be stored. */
  readonly schedules?: boolean;
  /** Jobs can be enqueued and acked in a transaction of the application. */
  readonly transactions?: boolean;
}

/**
 * A connection to the database of the storage on which the application has begun a transaction: a client of `pg`, or a few lines around what an
 * ORM has. Resolves with the rows, or with an object that has them as `rows`.
 */
export interface Transaction {
  query(text: string, values: unknown[]): Promise<unknown>;
}

export interface TransactionOption {
  readonly transaction?: Transaction;
}

export interface NewJob {
  /** Default: a new UUIDv7. */
  readonly id?: string;
  readonly queue: string;
  readonly type: string;
  readonly payload: string;
  readonly priority?: number;
  /** At most one of `delayMs` (a duration by the storage's clock) and `runAt` (an instant, epoch ms; past = now). */
  readonly delayMs?: number;
  readonly runAt?: number;
  readonly maxAttempts?: number;
  readonly maxRequeues?: number;
  readonly timeoutMs?: number;
  readonly backoff?: BackoffBounds;
  /** At most one living job has it; a second enqueue with the same key answers the first job (R11). */
  readonly dedupeKey?: string;
  /** Digest of the request as it was sent. An id or key that is used again is a repetition only if the fingerprints are equal. */
  readonly fingerprint?: string;
  /** At most 16 texts of 512 characters. */
  readonly meta?: JobMeta;
}

/** A {@link NewJob} with every default filled in: what adapters receive. */
export interface CheckedJob extends Required<Omit<NewJob, 'runAt' | 'dedupeKey' | 'fingerprint' | 'meta'>> {
  /** The storage made the id, so no other job can have it. */
  readonly hasNewId: boolean;
  readonly runAt: number | null;
  readonly dedupeKey: string | null;
  readonly fingerprint: string | null;
  /** Never empty, and given only to an adapter with the capability `meta`. */
  readonly meta?: JobMeta;
}

export interface EnqueueOutcome {
  readonly id: string;
  readonly state: JobState;
  readonly queue: string;
  readonly type: string;
  /** False if an equal request had made the job before. */
  readonly created: boolean;
}

/** Limits a queue: all claims with a rate get at most `jobs` in any stretch of `perMs`. */
export interface ClaimRate {
  /** 1..10,000. */
  readonly jobs: number;
  /** 1 ms..1 hour. */
  readonly perMs: number;
}

export interface ClaimRequest {
  readonly queue: string;
  readonly limit: number;
  /** Names the holder of the leases, for people who read them; shared adapters keep it. */
  readonly owner: string;
  readonly leaseMs: number;
  /** Default none. Jobs claimed before a restart of the storage do not count. */
  readonly rate?: ClaimRate | undefined;
  /**
   * Only jobs of these types are handed out, 1 to 1,000 names; default all. The others keep their place and cost nothing. Ignored by an adapter
   * that does not declare the capability `types`.
   */
  readonly types?: readonly string[] | undefined;
  /** How long to wait for a first job; default 0. */
  readonly waitMs?: number;
  readonly signal?: AbortSignal;
}

export interface ExtendRequest {
  readonly lease: Lease;
  readonly progress?: JobProgress;
  /** Lines to add to the job's log. */
  readonly log?: readonly string[];
}
export type ExtendOutcome = 'held' | 'lost' | 'cancel_requested';

/** What becomes of a failed delivery: another attempt after `retryInMs` (unless it was the last), or dead at once. */
export type NackDisposition = { readonly retryInMs: number } | { readonly dead: true };
export type RequeueReason = 'hung' | 'lease_expired';

export interface ListQuery {
  readonly state?: JobState;
  readonly queue?: string;
  readonly type?: string;
  /** Default 100, at most 1000. */
  readonly limit?: number;
  /** `nextCursor` of the page before. */
  readonly cursor?: string;
  /**
   * `oldest`, the default, and `newest` go by id, which rises with time if the storage made it; `newest` needs the capability `newestFirst`.
   * `ended`, for a `state` that is final, begins with the job that ended last; without the capability `lastEndedFirst` it means `newest`.
   */
  readonly order?: 'oldest' | 'newest' | 'ended';
  /** True: payloads and results are not needed. An adapter that would have to fetch them may show `''` and `null`. */
  readonly brief?: boolean;
  /** After so long an adapter may stop looking for matches: the page is then short, even empty, and its cursor leads on. Default: never. */
  readonly patienceMs?: number;
}
export interface JobPage {
  /** In the `order` of the query. */
  readonly jobs: readonly JobRecord[];
  readonly nextCursor: string | null;
}

export type JobCounts = Readonly<Record<JobState, number>>;

export interface QueueCounts {
  readonly queue: string;
  /** None of its jobs is handed out. */
  readonly paused: boolean;
  readonly ready: number;
  readonly active: number;
}

/** A schedule as a storage keeps it. The rules are those of the queue package. */
export interface ScheduleRecord {
  /** Looks like the name of a queue. */
  readonly name: string;
  /** Opaque and not empty; a storage only compares it. */
  readonly text: string;
  /** Its next run, epoch ms; null for none. */
  readonly dueAt: number | null;
}

/** Both parts may be left out. */
export interface ScheduleQuery {
  readonly name?: string;
  /** Only those that are due at this instant or before. */
  readonly dueBy?: number;
}

/** Replaces, creates or deletes one schedule. */
export interface ScheduleChange {
  readonly name: string;
  /** The text that is stored now, as far as the caller knows; null for none. */
  readonly expected: string | null;
  /** Null deletes it. */
  readonly next: Omit<ScheduleRecord, 'name'> | null;
}

/** 0 = no limit, everywhere. */
export interface PrunePolicy {
  /** Delete done and cancelled jobs that are older than this; time while the storage is closed does not count. */
  readonly keepFinishedMs: number;
  /** Keep at most so many done and cancelled jobs. */
  readonly keepFinished: number;
  readonly keepDeadMs: number;
}

export type StorageState = 'closed' | 'opening' | 'open' | 'full' | 'failed' | 'closing';

/** A cheap snapshot; reading it never waits and never touches the backend. */
export interface StorageHealth {
  readonly state: StorageState;
  /** An enqueue would be accepted now. */
  readonly writable: boolean;
  /** Why not, in a sentence. */
  readonly reason: string | null;
  /** While opening: how much of the log is replayed, in bytes. */
  readonly replay: { readonly done: number; readonly total: number } | null;
  readonly figures: StorageFigures;
}

/** In bytes and milliseconds; each adapter gives those that it has. */
export interface StorageFigures {
  readonly segments?: number;
  readonly bytes?: number;
  readonly liveBytes?: number;
  readonly liveRatio?: number;
  readonly lastFsyncMs?: number;
  readonly fsyncP50Ms?: number;
  readonly fsyncP99Ms?: number;
  /** On the disk of the jobs, for this process, when it was last looked at. */
  readonly diskFreeBytes?: number;
}

/** Hints that save waiting; they may be missed, the calls always tell the state. */
export type StorageEvent =
  | { readonly type: 'cancel_requested'; readonly lease: Lease }
  /** The job may be over: a delivery ended, or it was cancelled or deleted, through this adapter. */
  | { readonly type: 'ended'; readonly id: string }
  /** The storage will not take another write until it is opened again. */
  | { readonly type: 'failed'; readonly error: Error };

export type { JobError };
