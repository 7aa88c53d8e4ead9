import type { RegisteredHandler } from '../../handler/handler.registry.js';
import { SnoozeJob } from '../../handler/thrown-outcomes.js';
import { HANDLER_OUTCOME } from '../../handler/handler-outcome.js';
import { jobWith } from '../../job/job.js';
import { ResultText } from '../../job/result-text.js';
import type { DeliverySignal } from '../delivery-signals.js';
import type { Delivery } from '../delivery.js';
import { HandlerCrashed, TERMINATED } from '../runner.js';
import type { HandlerReply } from './child-side/protocol.js';
import { SandboxPool, type SandboxPoolSettings } from './sandbox-pool.js';
import type { Sandbox } from './sandbox.js';

/** A handler whose job was taken away gets so long to hear its signal. */
const ABORT_GRACE_MS = 50;

/** How a delivery that waits for a sandbox is answered. */
interface Answer {
  readonly resolve: (outcome: unknown) => void;
  readonly reject: (error: Error) => void;
}

/** Runs handlers in threads, or in processes. A job that finds no room waits; its lease is prolonged like any other. */
export class SandboxRunner {
  readonly #pool: SandboxPool;
  readonly #waiting = new Map<Delivery, Answer>();
  /** Without those whose job was taken away. */
  readonly #running = new Map<Delivery, Sandbox>();

  constructor(private readonly settings: SandboxPoolSettings) {
    this.#pool = new SandboxPool(settings);
  }

  get alive(): number {
    return this.#pool.alive;
  }

  /** When the job that has waited longest for a sandbox was claimed; Infinity for none. */
  get waitsSince(): number {
    const [first] = this.#waiting.keys();
    return first?.job.startedAt ?? Infinity;
  }

  /**
   * How many more jobs of this handler could begin without waiting for the end of another. One, if it has none here: that one waits for its turn,
   * or the backlog of another handler would take every place that becomes free.
   */
  roomFor(handler: RegisteredHandler): number {
    const room = this.#pool.roomFor(handler) - this.#waiting.size;
    if (room > 0) return room;
    return [...this.#waiting.keys(), ...this.#running.keys()].some((delivery) => delivery.handler === handler) ? 0 : 1;
  }

  run(delivery: Delivery): Promise<unknown> {
    return new Promise((resolve, reject) => {
      delivery.onSignal = (signal) => this.#signal(delivery, signal);
      this.#waiting.set(delivery, { resolve, reject });
      this.serve();
    });
  }

  /** Gives waiting jobs what is idle, the oldest first, and starts what is missing. */
  serve(): void {
    const ahead = new Map<RegisteredHandler, number>();
    for (const [delivery, { resolve, reject }] of this.#waiting) {
      const { handler } = delivery;
      if (this.#pool.roomFor(handler) <= 0) continue;
      const sandbox = this.#pool.take(handler);
      if (sandbox) {
        this.#waiting.delete(delivery);
        resolve(this.#work(delivery, sandbox));
        continue;
      }
      const position = ahead.get(handler) ?? 0;
      ahead.set(handler, position + 1);
      const refusal = this.#pool.load(handler, position);
      if (refusal && this.#waiting.delete(delivery)) reject(refusal);
    }
  }

  terminate(delivery: Delivery): void {
    const waiting = this.#waiting.get(delivery);
    if (waiting) {
      this.#waiting.delete(delivery);
      return waiting.resolve(TERMINATED);
    }
    const sandbox = this.#running.get(delivery);
    if (!sandbox) return;
    this.#running.delete(delivery);
    // A cancelled handler has had its time.
    if (delivery.cancelRequested) this.#pool.kill(sandbox);
    else this.settings.clock.setTimer(ABORT_GRACE_MS, () => this.#pool.kill(sandbox));
  }

  /** Resolves when all sandboxes are gone, or should be by now. */
  close(): Promise<void> {
    return this.#pool.close();
  }

  /** Runs the handler. Up to the first `await` in the same turn, so that a delivery either waits or is entered. */
  async #work(delivery: Delivery, sandbox: Sandbox): Promise<unknown> {
    const { job, signals } = delivery;
    this.#running.set(delivery, sandbox);
    delivery.silentMs = () => sandbox.silentMs();
    delivery.enter();
    const run = { kind: 'run', job: jobWith(job, null), payload: job.payload, attempt: job.attempts + 1 } as const;
    const ending = sandbox.run(run, (update) => delivery.progress.add(update));
    if (signals.isDraining) sandbox.signal('draining');
    const outcome = await ending;
    const wasTakenAway = !this.#running.delete(delivery);
    if (outcome.kind === 'died') {
      if (wasTakenAway) return TERMINATED;
      // It died of what an earlier job had left running. Not the first job: a module that ends each new thread would be started for ever.
      if (!outcome.hasEntered && sandbox.jobs > 1) throw new SnoozeJob(0);
      throw new HandlerCrashed(outcome.how);
    }
    if (wasTakenAway) this.#pool.kill(sandbox);
    else this.#pool.rest(sandbox);
    if (outcome.kind === 'threw') throw thrownInside(outcome);
    return new ResultText(outcome.result, outcome.losses);
  }

  #signal(delivery: Delivery, signal: DeliverySignal): void {
    this.#running.get(delivery)?.signal(signal);
    const waiting = this.#waiting.get(delivery);
    // There is no handler to ask. Every other end is followed by `terminate`.
    if (!waiting || signal !== 'cancelled') return;
    this.#waiting.delete(delivery);
    waiting.reject(new Error('cancelled before its handler was entered'));
  }
}

/** An error again, as if it had been thrown here. */
function thrownInside({ message, stack, outcome }: HandlerReply & { kind: 'threw' }): Error {
  const error = new Error(message);
  // Else it would be where this line stands.
  error.stack = stack ?? message;
  return outcome === null ? error : Object.assign(error, { [HANDLER_OUTCOME]: outcome });
}
