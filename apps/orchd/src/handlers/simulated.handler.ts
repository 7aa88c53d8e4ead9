import { Inject } from '@nestjs/common';
import { JobHandler, type Handler, type WorkflowContext, type HandlerOptions, type HandlerOptionsFactory, type Job } from '@orchd/queue';
import type { Clock } from '@orchd/storage';
import type { Settings } from '../config/settings.js';
import { HeartbeatTicker } from './heartbeat-ticker.js';

/** The built-in job type that the short form of a request creates. */
export const SIMULATED = 'simulated';

export interface SimulatedPayload {
  readonly work_ms?: number;
  readonly fail_prob?: number;
  readonly hang_prob?: number;
}

const PROBABILITY = { type: 'number', minimum: 0, maximum: 1, default: 0 };

export const SIMULATED_PAYLOAD = {
  type: 'object',
  additionalProperties: false,
  properties: {
    work_ms: { type: 'number', minimum: 0, maximum: 86_400_000, default: 0 },
    fail_prob: PROBABILITY,
    hang_prob: PROBABILITY,
  },
};

export const SIMULATION_CLOCK = Symbol('SIMULATION_CLOCK');
/** Provides random numbers that are uniform in [0, 1). */
export const SIMULATION_RANDOM = Symbol('SIMULATION_RANDOM');
export const SIMULATION_OPTIONS = Symbol('SIMULATION_OPTIONS');

const BEAT_MS = 10;
const UNWATCHED_BEATS = 2;

type SimulationSettings = Pick<Settings, 'maxAttempts' | 'retryBaseMs' | 'retryCapMs' | 'hbTimeoutMs'>;

/** Simulated jobs last milliseconds, so they are retried and declared hung much sooner than real jobs. */
export function simulationOptions({ maxAttempts, retryBaseMs, retryCapMs, hbTimeoutMs }: SimulationSettings): HandlerOptions {
  return {
    maxAttempts: maxAttempts ?? 5,
    backoff: { baseMs: retryBaseMs ?? 10, capMs: retryCapMs ?? 60_000 },
    heartbeatTimeoutMs: hbTimeoutMs,
  };
}

/** Simulates I/O-bound work: waits for `work_ms`, and fails or hangs with the given probabilities. */
@JobHandler(SIMULATED)
export class SimulatedHandler implements Handler<SimulatedPayload | null>, HandlerOptionsFactory {
  readonly #ticker: HeartbeatTicker;

  constructor(
    @Inject(SIMULATION_CLOCK) private readonly clock: Clock,
    @Inject(SIMULATION_RANDOM) private readonly random: () => number,
    @Inject(SIMULATION_OPTIONS) private readonly options: HandlerOptions,
  ) {
    this.#ticker = new HeartbeatTicker(clock, BEAT_MS);
  }

  createHandlerOptions(): HandlerOptions {
    return this.options;
  }

  handle({ payload }: Job<SimulatedPayload | null>, ctx: WorkflowContext): Promise<void> | void {
    const { work_ms = 0, fail_prob = 0, hang_prob = 0 } = payload ?? {};
    if (this.random() < hang_prob) return hang();
    const fails = this.random() < fail_prob;
    if (work_ms > 0) return this.#work(work_ms, ctx, fails);
    if (fails) throw simulatedFailure();
  }

  /**
   * Uses one timer for the exact duration. Cancellation is checked on each heartbeat except the first two, because `ctx.signal` is
   * created on first use, and a short job is not worth that cost.
   */
  #work(ms: number, ctx: WorkflowContext, fails: boolean): Promise<void> {
    return new Promise((resolve, reject) => {
      let beats = 0;
      const stopBeating = this.#ticker.subscribe(() => {
        ctx.heartbeat();
        if (++beats <= UNWATCHED_BEATS || !ctx.signal.aborted) return;
        stopBeating();
        cancelTimer();
        reject(ctx.signal.reason as Error);
      });
      const cancelTimer = this.clock.setTimer(ms, () => {
        stopBeating();
        if (fails) reject(simulatedFailure());
        else resolve();
      });
    });
  }
}

function simulatedFailure(): Error {
  return new Error('simulated failure');
}

/** Imitates a stuck worker: it never settles, sends no heartbeats and ignores the abort signal. */
function hang(): Promise<never> {
  return new Promise(() => undefined);
}
