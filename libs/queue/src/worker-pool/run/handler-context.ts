import type { HandlerContext } from '../../handler/durable-context.js';
import type { Completion } from '../../handler/handler.js';
import type { ContextPort } from './context-port.js';
import { DurableMethods } from '../durable/durable-methods.js';

/** The `ctx` argument of every handler. Threads and processes load this file, so it must import very little. */
export class DeliveryContext implements HandlerContext {
  readonly #port: ContextPort;
  #durableMethods: DurableMethods | null = null;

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

  get step(): HandlerContext['step'] {
    return this.#durable.step;
  }

  get save(): HandlerContext['save'] {
    return this.#durable.save;
  }

  get cursor(): HandlerContext['cursor'] {
    return this.#durable.cursor;
  }

  get sleep(): HandlerContext['sleep'] {
    return this.#durable.sleep;
  }

  get children(): HandlerContext['children'] {
    return this.#durable.children;
  }

  get waitForSignal(): HandlerContext['waitForSignal'] {
    return this.#durable.waitForSignal;
  }

  get outcomes(): HandlerContext['outcomes'] {
    return this.#durable.outcomes;
  }

  get send(): HandlerContext['send'] {
    return this.#durable.send;
  }

  /** Created on first use, so that other jobs do not pay for it. */
  get #durable(): DurableMethods {
    return (this.#durableMethods ??= new DurableMethods(this.#port));
  }

  // These are arrow functions because handlers may destructure them: `const { heartbeat } = ctx`.
  readonly heartbeat = (): void => this.#port.heartbeat();
  readonly progress = (percent: number, note?: string): void => this.#port.reportProgress(percent, note);
  readonly log = (line: string): void => this.#port.log(line);
  readonly complete = (completion: Completion): Promise<void> => this.#port.call('complete', completion);
}
