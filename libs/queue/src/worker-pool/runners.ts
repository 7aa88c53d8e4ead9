import { availableParallelism } from 'node:os';
import type { Handler } from '../handler/handler.js';
import type { HandlerRegistry, RegisteredHandler } from '../handler/handler.registry.js';
import { jobWith } from '../job/job.js';
import { DeliveryContext, type Delivery } from './delivery.js';
import { inFreshContext } from './fresh-context.js';
import { Child } from './sandbox/child.js';
import { SandboxRunner } from './sandbox/sandbox.runner.js';
import type { LoadFailures } from './sandbox/load-failures.js';
import { Thread } from './sandbox/thread.js';
import type { PoolSettings } from './pool-options.js';

/** Runs handlers: in the main event loop, in threads, or in processes. The pool judges deliveries the same way whatever runs them. */
export class Runners {
  readonly #threads: SandboxRunner;
  readonly #processes: SandboxRunner;

  constructor(
    { clock, log, heartbeatTimeoutMs, queues, threads }: PoolSettings,
    private readonly registry: HandlerRegistry,
    failures: LoadFailures,
    /** There may be room for another job where there was none. */
    roomAppeared: () => void,
  ) {
    const shared = {
      ...{ clock, log, heartbeatTimeoutMs, failures },
      cores: { free: availableParallelism() },
      changed: () => {
        const isTurnOfProcesses = this.#processes.waitsSince < this.#threads.waitsSince;
        for (const runner of isTurnOfProcesses ? [this.#processes, this.#threads] : [this.#threads, this.#processes]) runner.serve();
        roomAppeared();
      },
    };
    let slots = 0;
    for (const { workers } of queues.values()) slots += workers;
    this.#threads = new SandboxRunner({ ...shared, limit: threads, create: (...args) => new Thread(...args) });
    this.#processes = new SandboxRunner({ ...shared, limit: slots, create: (...args) => new Child(...args) });
  }

  /**
   * Enters the handler, now or when there is room for it, and calls `delivery.enter()` as it does. The value or promise returned, or what is thrown, is
   * the outcome of the delivery; {@link TERMINATED} is none.
   */
  run(delivery: Delivery): unknown {
    const sandboxes = this.#sandboxesOf(delivery.handler);
    return sandboxes ? sandboxes.run(delivery) : runInline(delivery);
  }

  /**
   * The delivery is over before its handler is, and its signal has fired: the thread or process is ended. A promise cannot be, only left alone: it counts
   * as a zombie until it settles.
   */
  terminate(delivery: Delivery): void {
    this.#sandboxesOf(delivery.handler)?.terminate(delivery);
  }

  /** How many jobs of the queue could be run at once; those that would only wait for a thread or a core are better left to another process. */
  room(queue: string): number {
    let most = -1;
    for (const handler of this.registry.all()) {
      if ((handler.options.queue ?? 'default') !== queue) continue;
      most = Math.max(most, this.roomFor(handler));
    }
    return most === -1 ? Infinity : most;
  }

  roomFor(handler: RegisteredHandler): number {
    return this.#sandboxesOf(handler)?.roomFor(handler) ?? Infinity;
  }

  get threads(): number {
    return this.#threads.alive;
  }

  /** Resolves when no thread and no process is left, but those that do not end although they were killed. */
  async close(): Promise<void> {
    await Promise.all([this.#threads.close(), this.#processes.close()]);
  }

  #sandboxesOf({ runIn }: RegisteredHandler): SandboxRunner | null {
    if (runIn === 'inline') return null;
    return runIn === 'thread' ? this.#threads : this.#processes;
  }
}

function runInline(delivery: Delivery): unknown {
  const { job, handler } = delivery;
  const view = jobWith(job, parsedPayload(job.payload));
  delivery.enter();
  return inFreshContext(() => (handler.target as Handler).handle(view, new DeliveryContext(delivery)));
}

function parsedPayload(payload: string): unknown {
  try {
    return JSON.parse(payload);
  } catch {
    // Without the cause: it shows a part of the payload, and this goes into the log.
    throw new Error('the payload is not JSON');
  }
}
