import { Inject, Injectable, Optional } from '@nestjs/common';
import { RemoteWorkers, WorkerPool } from '@orchd/queue';
import { Counter, Histogram, Registry } from 'prom-client';

const MS_PER_S = 1000;
/** The buckets range from a job that writes one line to a job that runs for an hour. */
const BUCKETS_S = [0.001, 0.005, 0.025, 0.1, 0.5, 1, 5, 10, 30, 60, 300, 900, 3600];

/** Records each delivery of this process in the registry that `/metrics` serves. */
@Injectable()
export class DeliveryMetrics {
  readonly registry = new Registry();
  readonly #waited = new Histogram({
    name: 'orchd_job_wait_seconds',
    help: 'Time from when a job became due until it first started.',
    labelNames: ['queue'],
    buckets: BUCKETS_S,
    registers: [this.registry],
  });
  readonly #ran = new Histogram({
    name: 'orchd_job_duration_seconds',
    help: 'Handler run time, by job type and outcome.',
    labelNames: ['type', 'outcome'],
    buckets: BUCKETS_S,
    registers: [this.registry],
  });
  readonly #died = new Counter({
    name: 'orchd_jobs_died_total',
    help: 'Jobs that died in this process.',
    labelNames: ['queue', 'type'],
    registers: [this.registry],
  });
  readonly #expired = new Counter({
    name: 'orchd_jobs_expired_total',
    help: 'Jobs that this process cancelled because they had waited longer than expireAfterMs.',
    labelNames: ['queue', 'type'],
    registers: [this.registry],
  });
  readonly #rateLimited = new Counter({
    name: 'orchd_rate_limited_seconds_total',
    help: 'Sum of the waits that handlers of this process requested with RateLimited, by scope: queue or group.',
    labelNames: ['queue', 'scope'],
    registers: [this.registry],
  });

  constructor(@Optional() @Inject(WorkerPool) pool: WorkerPool | null, remote: RemoteWorkers) {
    for (const source of [pool, remote]) {
      source?.deliveryEvents.subscribe((event) => {
        const { queue, type } = event.job;
        if (event.state === 'dead') this.#died.inc({ queue, type });
        if (event.kind === 'expired') this.#expired.inc({ queue, type });
        if (event.kind === 'rateLimited') this.#rateLimited.inc({ queue, scope: event.scope }, event.forMs / MS_PER_S);
        if (event.kind !== 'delivered') return;
        const { outcome, waitedMs, ranMs } = event.report;
        if (waitedMs !== null) this.#waited.observe({ queue }, waitedMs / MS_PER_S);
        this.#ran.observe({ type, outcome }, ranMs / MS_PER_S);
      });
    }
  }
}
