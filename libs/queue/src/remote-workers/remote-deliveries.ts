import { createHash } from 'node:crypto';
import { backoffDelayMs, hasCode, LIMITS } from '@orchd/storage/core';
import type { ExtendOutcome, JobError, JobRecord, Lease, StorageAdapter } from '@orchd/storage/core';
import { getPaced } from '../job/paced-reads.js';
import { shorten } from '../handler/failure-text.js';
import { isLastAttempt } from '../job/job.js';
import { percentOf } from '../job/progress.js';
import { resultText } from '../job/result-text.js';
import { rejectTimestamp } from '../mistakes/timestamps.js';
import type { OutcomePublisher } from '../results/outcome-publisher.js';
import type { DeliveryEvents, DeliveryOutcome } from '../worker-pool/delivery-events.js';
import type { PoolSettings } from '../worker-pool/pool-options.js';
import { ProgressBuffer } from '../workflow/progress-buffer.js';
import type { PoolCounters } from '../worker-pool/pool-snapshot.js';
import type { RemoteRoster } from './remote-roster.js';

/** A remote worker's heartbeat. Its reports are converted like those of `ctx.progress` and `ctx.log`, so they cannot make it fail. */
export interface RemoteHeartbeat {
  readonly lease: Lease;
  /** Without a numeric `percent`, the job keeps its last percentage. */
  readonly progress?: { readonly percent?: unknown; readonly note?: unknown } | undefined;
  readonly log?: readonly unknown[] | undefined;
}

/** A failure that a remote worker reports. */
export interface RemoteFailure {
  readonly message: string;
  /** The delay before the next attempt, in milliseconds. Defaults to the job's backoff. */
  readonly retryInMs?: number | undefined;
  /** Makes the job dead, even if it has attempts left. */
  readonly dead?: boolean | undefined;
}

/**
 * Records the progress and the outcomes that remote workers report. It keeps no state about a delivery, so any process can take any call,
 * also after a restart. Every call can be repeated (R4), and a settle with a stale epoch rejects with `lease_lost`.
 */
export class RemoteDeliveries {
  readonly #events: DeliveryEvents;

  /** @internal */
  constructor(
    private readonly storage: StorageAdapter,
    private readonly settings: PoolSettings,
    private readonly counters: PoolCounters,
    private readonly roster: RemoteRoster,
    private readonly outcomes: OutcomePublisher,
  ) {
    this.#events = settings.deliveryEvents;
  }

  /** Returns the time limit of one attempt in milliseconds, or 0 if there is none. */
  timeoutOf(job: Pick<JobRecord, 'timeoutMs'>): number {
    return job.timeoutMs || this.settings.timeoutMs;
  }

  /** Restarts a lease. If the job has exceeded its time limit, the attempt fails and the outcome is `lost`. */
  async extend({ lease, progress, log = [] }: RemoteHeartbeat, leaseMs: number): Promise<ExtendOutcome> {
    const losses: string[] = [];
    const reports = new ProgressBuffer(LIMITS, (loss) => losses.push(loss));
    if (progress) reports.progress(await this.#percentOf(lease, progress.percent), progress.note);
    for (const line of log.slice(-LIMITS.logLines)) reports.log(line);
    const request = { lease, ...reports.take() };
    const [outcome] = await this.storage.extend([request], leaseMs);
    if (outcome === 'lost') return outcome;
    // A slow read must not cost the worker its job, and the next heartbeat checks the time limit again.
    const job = await getPaced(this.storage, request.lease.id).catch(() => null);
    if (job === null || !isHeld(job, request.lease)) return outcome!;
    this.roster.holds(job.owner, job, leaseMs);
    for (const loss of losses) this.#events.emitLoss(job, loss);
    if (request.progress) this.#events.emit({ kind: 'progress', job, progress: request.progress });
    const timeoutMs = this.timeoutOf(job);
    if (timeoutMs === 0 || this.#ranMs(job) <= timeoutMs) return outcome!;
    const error: JobError = { code: 'timeout', message: `the attempt took longer than its time limit of ${timeoutMs} ms` };
    await this.#fail(job, request.lease, error, {}).catch((problem: unknown) => {
      if (!hasCode(problem, 'lease_lost')) throw problem;
    });
    return 'lost';
  }

  /** Marks the job as done. It also succeeds if the job no longer exists, because the first ack may have removed it. */
  async ack(lease: Lease, result: unknown = null): Promise<void> {
    await this.#fenced(this.#unlessRemoved(lease, (job) => this.#succeed(job, lease, result)));
  }

  /** Records a failed attempt. Like `ack`, it also succeeds if the job no longer exists. */
  async nack(lease: Lease, failure: RemoteFailure): Promise<void> {
    rejectTimestamp('retryInMs', failure.retryInMs);
    const error: JobError = { code: failure.dead ? 'discarded' : 'failed', message: shorten(failure.message, LIMITS.errorMessage) };
    await this.#fenced(this.#unlessRemoved(lease, (job) => this.#fail(job, lease, error, failure)));
  }

  /** Returns the job to its queue after `inMs`, without using an attempt. */
  async release(lease: Lease, inMs = 0): Promise<void> {
    rejectTimestamp('inMs', inMs);
    const job = await getPaced(this.storage, lease.id);
    await this.#fenced(this.storage.release(lease, { inMs }));
    if (job === null || !isHeld(job, lease)) return;
    this.#delivered(job, 'snoozed');
  }

  async #percentOf({ id }: Lease, reported: unknown): Promise<number> {
    const job = typeof reported === 'number' ? null : await getPaced(this.storage, id).catch(() => null);
    return percentOf(reported, job?.progress?.percent ?? 0);
  }

  /** The job can also be removed between the read and the settle. */
  async #unlessRemoved({ id }: Lease, settle: (job: JobRecord) => Promise<void>): Promise<void> {
    const job = await getPaced(this.storage, id);
    try {
      if (job !== null) await settle(job);
    } catch (error) {
      if (!hasCode(error, 'lease_lost') || (await getPaced(this.storage, id)) !== null) throw error;
    }
  }

  async #succeed(job: JobRecord, lease: Lease, result: unknown): Promise<void> {
    const { text, losses } = resultText(result ?? undefined, LIMITS.text);
    if (!isHeld(job, lease)) return this.storage.ack(lease, text, { remove: job.removeOnDone });
    await this.outcomes.ack({ job }, text);
    this.#events.emitResultLosses(job, losses);
    this.#events.emit({ kind: 'done', job, state: 'done' });
    this.#delivered(job, 'done');
  }

  async #fail(job: JobRecord, lease: Lease, error: JobError, { dead, retryInMs }: Partial<RemoteFailure>): Promise<void> {
    const disposition = dead ? { dead } : { retryInMs: retryInMs ?? repeatableBackoffMs(job, lease) };
    if (!isHeld(job, lease)) return this.storage.nack(lease, error, disposition, { remove: job.removeOnDead });
    await this.outcomes.nack({ job }, error, disposition);
    const state = dead === true || isLastAttempt(job) ? 'dead' : 'delayed';
    if (!job.cancelRequested) this.#events.emit({ kind: 'failed', job, state, error, isDeliberate: dead === true && !job.cleanUp });
    this.#delivered(job, error.code);
  }

  async #fenced(settle: Promise<void>): Promise<void> {
    try {
      await settle;
    } catch (error) {
      if (hasCode(error, 'lease_lost')) this.counters.staleRejected++;
      throw error;
    }
  }

  #delivered(job: JobRecord, outcome: DeliveryOutcome): void {
    this.roster.settled(job.owner, job.id);
    this.#events.emitDelivered(job, job.cancelRequested ? 'cancelled' : outcome, this.#ranMs(job));
  }

  #ranMs(job: JobRecord): number {
    return Math.max(0, this.settings.clock.wallMs() - job.startedAt!);
  }
}

/** Distinguishes the first settle of a delivery from a repeat, which must not be counted again. */
function isHeld(job: JobRecord, { epoch }: Lease): boolean {
  return job.state === 'active' && job.epoch === epoch;
}

/** The storage accepts a repeated nack only with the same delay, so the jitter is derived from the lease instead of being random. */
function repeatableBackoffMs(job: JobRecord, lease: Lease): number {
  // A cancelled job is not retried, and its failure is not counted.
  if (job.cancelRequested || job.state === 'cancelled') return 0;
  const attempt = isHeld(job, lease) ? job.attempts + 1 : job.attempts;
  const jitter = (): number => createHash('sha256').update(`${lease.id} ${lease.epoch}`).digest().readUInt32BE() / 2 ** 32;
  return backoffDelayMs(job.backoff, attempt, jitter);
}
