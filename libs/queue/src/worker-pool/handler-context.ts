import type { Completion, TransactionalContext } from '../handler/handler.js';
import type { DeliverySignals } from './delivery-signals.js';

/**
 * The requests that a context sends to the worker pool. To add a `ctx` method, declare its request here, answer it in `context-calls.ts`
 * and call it from {@link HandlerContext}. It then works inline, in threads and in processes, if its argument and result are JSON values.
 */
export interface ContextCalls {
  complete: { argument: Completion; result: void };
}

export type ContextCall = <Name extends keyof ContextCalls>(
  name: Name,
  argument: ContextCalls[Name]['argument'],
) => Promise<ContextCalls[Name]['result']>;

/** A context's connection to the worker pool: the `Delivery` itself for an inline handler, and a `SandboxPort` otherwise. */
export interface ContextPort {
  readonly signals: DeliverySignals;
  heartbeat(): void;
  reportProgress(percent: number, note?: string): void;
  log(line: string): void;
  readonly call: ContextCall;
}

/** The `ctx` argument of every handler. Threads and processes load this file, so it must import very little. */
export class HandlerContext implements TransactionalContext {
  readonly #port: ContextPort;

  constructor(
    readonly epoch: number,
    readonly attempt: number,
    port: ContextPort,
  ) {
    this.#port = port;
  }

  get signal(): AbortSignal {
    return this.#port.signals.signal;
  }

  get shutdown(): AbortSignal {
    return this.#port.signals.shutdown;
  }

  // These are arrow functions because handlers may destructure them: `const { heartbeat } = ctx`.
  readonly heartbeat = (): void => this.#port.heartbeat();
  readonly progress = (percent: number, note?: string): void => this.#port.reportProgress(percent, note);
  readonly log = (line: string): void => this.#port.log(line);
  readonly complete = (completion: Completion): Promise<void> => this.#port.call('complete', completion);
}
