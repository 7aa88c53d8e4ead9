import type { AnyTransaction } from '@orchd/storage/core';
import { JobSuspended, type CancelContext, type WorkflowContext } from '../handler/durable-context.js';
import type { Handler, HandlerOptions } from '../handler/handler.js';
import type { Completion } from '../handler/job-context.js';
import { resultOf } from '../handler/returned-value.js';
import { IS_DELIVERY, WARN_ONCE, WHEN_LEASED, whenLeased, withSchemas } from '../handler/with-schemas.js';
import type { Job } from '../job/job.js';
import { isNotPercent } from '../job/progress.js';
import { OBSERVED_SIGNAL, ON_STEP_FAILED, warnOnce, type ContextPort, type StepFailureListener } from './context-port.js';
import { DurableMethods } from './durable-methods.js';
import { interruptionOf, warnOfLateValue } from './steps/late-values.js';
import { throwIfCutShort } from './steps/step-attempt.js';
import { noteSignalRead, runningStep } from './step-frame.js';

const NO_CLEAN_UP = 'the job was cancelled and must clean up, but its handler in this process has no onCancel';
const NOT_PERCENT = "ctx.progress ignored a value that is not a number. Pass a percentage and an optional note, as in (50, 'uploading')";

/** The `ctx` argument of every handler. Threads and processes load this file, so it must import very little. */
export class DeliveryContext implements WorkflowContext {
  readonly epoch: number;
  readonly #job: Job;
  readonly #port: ContextPort;
  #durableMethods: DurableMethods | null = null;
  #hasWarnedOfProgress = false;

  constructor(
    job: Job,
    readonly attempt: number,
    port: ContextPort,
  ) {
    this.epoch = job.epoch;
    this.#job = job;
    this.#port = port;
  }

  /** Calls the handler, or its `onCancel` if the job has been cancelled (W5). This is static, so that handlers do not see it. */
  static run(ctx: DeliveryContext, job: Job, handler: Handler, options: HandlerOptions): unknown {
    const { onCancel } = options;
    if (!onCancel && ctx.#port.workflow.cancelOnFailure)
      throw new Error("cancelOnFailure requires the handler's module to export onCancel");
    if (ctx.#job.cleanUp === undefined)
      return resultOf(onCancel ? ctx.#arm().then(() => whenLeased(ctx, () => handler.handle(job, ctx))) : handler.handle(job, ctx), ctx);
    if (!onCancel) throw new Error(NO_CLEAN_UP);
    const cancelCtx = Object.assign(ctx, { stepValue: ctx.#durable.stepValue as CancelContext['stepValue'] });
    const cleanUp = withSchemas({ handle: (valid) => onCancel(valid, cancelCtx) }, options);
    return ctx.#startCleanUp(job).then((cancelled) => whenLeased(ctx, () => resultOf(cleanUp.handle(cancelled, ctx), ctx)));
  }

  /** Resolves with the job as `onCancel` receives it. */
  async #startCleanUp(job: Job): Promise<Job> {
    const start = await this.#port.call('startCleanUp', { cancelOnFailure: this.#port.workflow.cancelOnFailure });
    if (start === null) throw new JobSuspended('(open descendants)');
    const { attempt, failure } = start;
    Object.assign(this, { attempt });
    return failure ? { ...job, failure, error: failure } : job;
  }

  async #arm(): Promise<void> {
    await this.#port.call('armCleanUp', { cancelOnFailure: this.#port.workflow.cancelOnFailure });
    this.#port.signals.protectSteps();
  }

  [WARN_ONCE](topic: string, message: string): void {
    if (#port in this) warnOnce(this.#port, topic, message);
  }

  get [IS_DELIVERY](): boolean {
    return #port in this;
  }

  [WHEN_LEASED](start: () => unknown, type?: string): unknown {
    const isOwn = #port in this && (type === undefined || type === this.#job.type);
    return isOwn && this.#port.whenLeased ? this.#port.whenLeased(start) : start();
  }

  [ON_STEP_FAILED](listener: StepFailureListener): void {
    if (#port in this) this.#port.onStepFailed = listener;
  }

  get [OBSERVED_SIGNAL](): AbortSignal | undefined {
    return #port in this ? this.#port.signals.signal : undefined;
  }

  get signal(): AbortSignal {
    noteSignalRead(this.#port);
    this.#port.signals.hasReadContextSignal = true;
    return this.#port.signals.signal;
  }

  get shutdown(): AbortSignal {
    const step = runningStep();
    if (step) step.hasReadShutdown = true;
    return this.#port.signals.shutdown;
  }

  get step(): WorkflowContext['step'] {
    return this.#durable.step;
  }

  get save(): WorkflowContext['save'] {
    return this.#durable.save;
  }

  get cursor(): WorkflowContext['cursor'] {
    return this.#durable.cursor;
  }

  get sleep(): WorkflowContext['sleep'] {
    return this.#durable.sleep;
  }

  get children(): WorkflowContext['children'] {
    return this.#durable.children;
  }

  get waitForSignal(): WorkflowContext['waitForSignal'] {
    return this.#durable.waitForSignal;
  }

  get race(): WorkflowContext['race'] {
    return this.#durable.race;
  }

  get version(): WorkflowContext['version'] {
    return this.#durable.version;
  }

  get outcomes(): WorkflowContext['outcomes'] {
    return this.#durable.outcomes;
  }

  get send(): WorkflowContext['send'] {
    return this.#durable.send;
  }

  /** Created on first use, so that other jobs do not pay for it. */
  get #durable(): DurableMethods {
    return (this.#durableMethods ??= new DurableMethods(this.#port, this.#job));
  }

  // These are arrow functions because handlers may destructure them: `const { heartbeat } = ctx`.
  readonly heartbeat = (): void => this.#port.heartbeat();
  readonly progress = (percent: number, note?: string): void => {
    this.#port.reportProgress(percent, note);
    if (this.#hasWarnedOfProgress || !isNotPercent(percent)) return;
    this.#hasWarnedOfProgress = true;
    warnOnce(this.#port, 'ignored progress', NOT_PERCENT);
  };
  readonly log = (line: string): void => this.#port.log(line);
  readonly complete = async (completion: Completion<AnyTransaction>): Promise<void> => {
    if (this.#durableMethods?.isStopped) throw new JobSuspended('(shutdown)');
    const step = runningStep();
    if (step?.port === this.#port) throwIfCutShort(step);
    if (step?.port === this.#port && step.timeout?.hasFired) {
      const interruption = interruptionOf(step);
      // The line is logged first, because the transaction locks the job.
      if (interruption && !this.#port.signals.signal.aborted) warnOfLateValue(this.#port, 'a step called ctx.complete', interruption);
    }
    return this.#port.call('complete', completion);
  };
}
