import type { JobError, JobRecord, StorageAdapter } from '@orchd/storage';
import type { Delivery } from './delivery.js';
import { stackFrames } from './failure-text.js';
import { POLICY } from './policy.js';
import type { DeliveryOutcome, DeliveryReport, PoolSettings } from './pool-options.js';
import type { PoolCounters } from './pool-snapshot.js';

/** Publishes what happened to a job: log messages, counters, job events and `onDelivered` reports. */
export class Reporter {
  readonly #warnedAtMs = new Map<string, number>();

  constructor(
    private readonly storage: StorageAdapter,
    private readonly settings: PoolSettings,
    private readonly counters: PoolCounters,
  ) {}

  /** Call this after the settle has been sent, so that a listener that throws cannot prevent it. */
  delivered(delivery: Delivery, outcome: DeliveryOutcome, thrown?: unknown): void {
    const { onDelivered, clock } = this.settings;
    // A late delivery was already dealt with when it was abandoned.
    if (onDelivered.length === 0 || delivery.state === 'late') return;
    const ranMs = delivery.ranMs(clock.monoMs());
    if (ranMs === null) return;
    const { job, cancelRequested } = delivery;
    const report: DeliveryReport = {
      id: job.id,
      type: job.type,
      queue: job.queue,
      outcome: cancelRequested ? 'cancelled' : outcome,
      // Retrying a dead job resets `starts` but keeps the error.
      waitedMs: job.starts === 1 && job.error === null ? Math.max(0, job.startedAt! - job.runAt) : null,
      ranMs,
      attempt: job.attempts + 1,
      thrown,
    };
    for (const listener of onDelivered) listener(report);
  }

  done(job: JobRecord): void {
    this.settings.events.emit(['done'], this.storage, job, { state: 'done' });
  }

  /** Call this once the storage has recorded a failed or discarded attempt. */
  failed(job: JobRecord, error: JobError, thrown: unknown): void {
    const { log, clock, events } = this.settings;
    const isDiscarded = error.code === 'discarded';
    const isDead = isDiscarded || isLastAttempt(job);
    const attempts = job.attempts + 1;
    const reason = `${error.code}: ${error.message}`;
    if (isDead) log.warn(withStack(`${label(job)} is dead: ${reason}`, isDiscarded ? undefined : thrown));
    else {
      this.counters.retried++;
      // The first failure is a warning, so that a bug in a new handler is visible long before its job is dead.
      const message = `${label(job)} failed, attempt ${attempts} of ${job.maxAttempts}: ${reason}`;
      if (this.#mayWarn('retry', job)) log.warn(withStack(message, thrown));
      else log.debug(message);
    }
    const change = { state: isDead ? 'dead' : 'delayed', attempts, error: { ...error, at: clock.wallMs() } } as const;
    events.emit(['failed', isDead ? 'dead' : 'retry'], this.storage, job, change, thrown);
  }

  failedDuringShutdown(job: JobRecord, { code, message }: JobError): void {
    this.settings.log.warn(`${label(job)} failed during shutdown and will run again without using an attempt: ${code}: ${message}`);
  }

  requeued(job: JobRecord, message: string): void {
    this.counters.requeued++;
    // The requeue that exceeds `maxRequeues` makes the job dead (R6).
    if (job.requeues < job.maxRequeues) return;
    const error = { code: 'hung', message, at: this.settings.clock.wallMs() } as const;
    this.settings.events.emit(['dead'], this.storage, job, { state: 'dead', error });
  }

  snoozeLoop(job: JobRecord, requestedMs: number): void {
    if (!this.#mayWarn('snooze', job)) return;
    this.settings.log.warn(
      `${label(job)} keeps throwing SnoozeJob(${requestedMs}), so it now runs at most every ${POLICY.snoozeLoop.cycleMs} ms: snooze for longer`,
    );
  }

  /** Logs the parts of a result that could not be stored, both to the log output and to the job's log. */
  resultLosses(delivery: Delivery, losses: readonly string[]): void {
    for (const loss of losses) {
      delivery.progress.log(loss);
      this.settings.log.warn(`${label(delivery.job)} is done, but ${loss}`);
    }
  }

  #mayWarn(topic: string, { type }: JobRecord): boolean {
    const key = `${topic} ${type}`;
    const nowMs = this.settings.clock.monoMs();
    if (nowMs - (this.#warnedAtMs.get(key) ?? -Infinity) < POLICY.settle.warnEveryMs) return false;
    this.#warnedAtMs.set(key, nowMs);
    return true;
  }
}

export function isLastAttempt({ attempts, maxAttempts }: JobRecord): boolean {
  return attempts + 1 >= maxAttempts;
}

function label({ id, type }: JobRecord): string {
  return `job ${id} (${type})`;
}

function withStack(message: string, thrown: unknown): string {
  return [message, ...stackFrames(thrown)].join('\n    ');
}
