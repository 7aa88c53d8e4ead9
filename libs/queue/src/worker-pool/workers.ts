import type { JobRecord, Lease } from '@orchd/storage';
import type { DeliveryEndReason } from '../handler/handler.js';
import type { HandlerRegistry } from '../handler/handler.registry.js';
import type { ClaimTarget } from './claim-loop.js';
import { Delivery } from './delivery.js';
import { silenceLimitMs, timeLimitMs, whyEnded } from './limits.js';
import type { PoolSettings } from './pool-options.js';
import type { PoolCounters } from './pool-snapshot.js';
import { HandlerCrashed, TERMINATED } from './runner.js';
import type { Runners } from './runners.js';
import type { Settler } from './settler.js';

/** A handler whose job is cancelled gets so long to come back by itself. */
const CANCEL_GRACE_MS = 1000;
/** Within that second a thread or process is not only given up but gone, so it is begun with earlier. */
const ENDING_MS = 100;

/** One worker. It does one job at a time. */
export interface Worker {
  readonly id: string;
  readonly queue: string;
  /** Set exactly while a handler runs. */
  delivery: Delivery | null;
  /** Its job was taken away while the handler ran. It never gets another one. */
  isAbandoned: boolean;
}

export type BusyWorker = Worker & { readonly delivery: Delivery };

/**
 * The workers of this process, and the way of a job through them: the claim loop hands it to `begin`, `#work` runs its handler and settles it, and the
 * free worker makes the loop claim the next one. `end` takes a job away from its worker before that.
 *
 * Invariant: each queue has exactly as many workers as configured. One that loses its job is replaced in the same turn.
 */
export class Workers implements ClaimTarget {
  readonly #all: Worker[] = [];
  readonly #idle = new Map<string, Worker[]>();
  #made = 0;
  #isDraining = false;

  constructor(
    private readonly settings: PoolSettings,
    private readonly registry: HandlerRegistry,
    private readonly runners: Runners,
    private readonly settler: Settler,
    private readonly counters: PoolCounters,
    /** Called in the same turn in which a worker of the queue becomes free. */
    private readonly freed: (queue: string) => void,
    /** Called when a delivery is over of which the storage is told nothing. */
    private readonly changed: () => void,
  ) {
    for (const [queue, { workers: length }] of settings.queues) {
      const workers = Array.from({ length }, () => this.#make(queue));
      this.#all.push(...workers);
      this.#idle.set(queue, workers.slice());
    }
  }

  get size(): number {
    return this.#all.length;
  }

  room(queue: string): number {
    return Math.min(this.idle(queue), this.runners.room(queue));
  }

  idle(queue: string): number {
    return this.#idle.get(queue)!.length;
  }

  hasRoomFor(type: string): boolean {
    return this.runners.roomFor(this.registry.get(type)!) > 0;
  }

  busy(): BusyWorker[] {
    return this.#all.filter((worker): worker is BusyWorker => worker.delivery !== null && !worker.isAbandoned);
  }

  begin(job: JobRecord, leaseUntilMs: number): void {
    const { settings } = this;
    const handler = this.registry.get(job.type);
    if (!handler) return this.settler.cannotRun(job);
    const worker = this.#isDraining ? null : this.#idle.get(job.queue)?.pop();
    // It came too late, or without being asked for.
    if (!worker) return this.settler.release(job);
    const limits = { silenceMs: silenceLimitMs(handler, settings), timeMs: timeLimitMs(job, handler, settings) };
    const delivery = new Delivery(job, handler, limits, leaseUntilMs, settings.clock, (reason) => this.end(worker, reason));
    delivery.complete = this.settler.complete;
    void this.#work(worker, delivery);
  }

  /** The handler is entered before this returns, unless it has to wait for a thread or process. */
  async #work(worker: Worker, delivery: Delivery): Promise<void> {
    worker.delivery = delivery;
    let outcome: unknown;
    let hasReturned = false;
    try {
      outcome = await this.runners.run(delivery);
      hasReturned = true;
    } catch (thrown) {
      outcome = legible(thrown);
    }
    worker.delivery = null;
    delivery.close();
    if (worker.isAbandoned) {
      this.counters.zombies--;
      // Mostly because its signal has fired. Its success still counts, if the job was not handed out again.
      if (!hasReturned) return void (delivery.cancelRequested || this.counters.staleRejected++);
    } else if (outcome instanceof HandlerCrashed) this.#replace(worker);
    else this.#free(worker);
    if (outcome === TERMINATED) return;
    if (hasReturned) this.settler.succeed(delivery, outcome);
    else this.settler.fail(delivery, outcome);
  }

  /** Takes the job away from its worker. The handler's signal fires first. */
  end(worker: Worker, reason: DeliveryEndReason): void {
    const { delivery } = worker;
    if (!delivery || worker.isAbandoned) return;
    worker.isAbandoned = true;
    this.counters.zombies++;
    delivery.close();
    delivery.send(reason);
    this.runners.terminate(delivery);
    if (reason !== 'shutdown') this.#replace(worker);
    this.#settle(worker, delivery, reason);
  }

  /** The signal fires; a handler that does not come back is ended a second later. Later calls change nothing. */
  cancel({ id, epoch }: Lease): void {
    for (const { delivery } of this.busy()) {
      if (delivery.job.id !== id || delivery.job.epoch !== epoch || delivery.cancelRequested) continue;
      delivery.cancelRequested = true;
      delivery.endIn(delivery.handler.runIn === 'inline' ? CANCEL_GRACE_MS : CANCEL_GRACE_MS - ENDING_MS, 'cancelled');
      delivery.send('cancelled');
    }
  }

  /** A shutdown has begun: no job is begun any more, and handlers are told, and go on. */
  drain(): void {
    this.#isDraining = true;
    for (const { delivery } of this.busy()) delivery.send('draining');
  }

  #settle({ id }: Worker, delivery: Delivery, reason: DeliveryEndReason): void {
    const why = whyEnded(delivery, reason, this.settings);
    if (reason !== 'cancelled' && reason !== 'shutdown') {
      this.settings.log.warn(`job ${delivery.job.id} (${delivery.job.type}) is taken from worker ${id}: ${why}`);
    }
    switch (reason) {
      case 'hung':
        return this.settler.requeue(delivery, why);
      case 'timeout':
        return this.settler.timeOut(delivery, why);
      case 'cancelled':
        return this.settler.cancel(delivery);
      case 'shutdown':
        delivery.enteredAtMs = NaN;
        return this.settler.release(delivery.job);
      case 'lease_lost':
        delivery.enteredAtMs = NaN;
        return this.changed(); // Another process has it, and the storage is told nothing.
    }
  }

  #make(queue: string): Worker {
    return { id: `${queue}-${++this.#made}`, queue, delivery: null, isAbandoned: false };
  }

  #replace(worker: Worker): void {
    this.counters.replaced++;
    const replacement = this.#make(worker.queue);
    this.#all[this.#all.indexOf(worker)] = replacement;
    this.#free(replacement);
  }

  /**
   * Before the settle, not after it: both are put off to the end of the turn, and a storage that writes what it has by then should have
   * the next claim already. Otherwise that claim waits for a whole flush.
   */
  #free(worker: Worker): void {
    this.#idle.get(worker.queue)!.push(worker);
    this.freed(worker.queue);
  }
}

/** A revoked proxy, as Immer leaves its drafts, cannot even be asked for its class. */
function legible(thrown: unknown): unknown {
  try {
    void (thrown instanceof Error);
    return thrown;
  } catch (error) {
    return error;
  }
}
