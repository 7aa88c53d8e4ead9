// Finds the step that the calling code belongs to.
import { AsyncLocalStorage } from 'node:async_hooks';
import type { ContextPort } from './context-port.js';

/** The step whose function is running in the current async context. */
export interface StepFrame {
  readonly port: ContextPort;
  readonly outer: StepFrame | undefined;
  isRunning: boolean;
  /** Whether this step, or one inside it, has read a signal. */
  hasReadSignal?: boolean;
  hasReadShutdown?: boolean;
  hasReadOwnSignal?: boolean;
  /** Whether `ctx.shutdown` has cut this step short, or one inside it. */
  isCutByShutdown?: boolean;
  /** The timeout of this step, or of the one that encloses it. */
  timeout: FrameTimeout | undefined;
  /** How many steps enclose this one. */
  readonly depth: number;
  /** Set if this step, or one that encloses it, has its own attempts. It collects the names of the steps inside the attempt. */
  innerNames: string[] | undefined;
  /** The writes that must precede the step's value. */
  readonly beforeSave: (() => Promise<unknown>)[];
}

/** What a step and the steps inside it need to know about its timeout. */
export interface FrameTimeout {
  /** orchd reads this instead of `signal.aborted`, which would count as a check by the step. */
  readonly hasFired: boolean;
  /** @param step the step that is about to store or pass on its work. It defaults to the one that has the timeout. */
  throwIfCutShort(step?: StepFrame): void;
}

const currentStep = new AsyncLocalStorage<StepFrame>();

/** Calls `work` in a new frame inside the running step, if there is one. */
export function runInFrame<T>(port: ContextPort, work: () => Promise<T>): Promise<T> {
  const outer = runningStep();
  const step: StepFrame = {
    port,
    outer,
    isRunning: true,
    depth: outer ? outer.depth + 1 : 0,
    innerNames: outer?.innerNames,
    timeout: outer?.port === port ? outer.timeout : undefined,
    beforeSave: [],
  };
  const running = currentStep.run(step, work);
  const leave = (): void => {
    step.isRunning = false;
  };
  running.then(leave, leave);
  return running;
}

/** Returns undefined outside of steps. */
export function runningStep(): StepFrame | undefined {
  const step = currentStep.getStore();
  return step?.isRunning ? step : undefined;
}

/** Whether `outer` encloses the step. An undefined `outer` stands for the handler, which encloses every step. */
export function isInside(step: StepFrame, outer: StepFrame | undefined): boolean {
  return step.outer === outer || (step.outer !== undefined && isInside(step.outer, outer));
}

/**
 * Call this when the application's code is about to receive an abort signal, after which it may stop early (R8).
 *
 * @param owner the step whose own signal is read
 */
export function noteSignalRead(port: ContextPort, owner?: StepFrame): void {
  // A callback of a shared pool can run in the async context of another job's step.
  const readers = [owner, runningStep()].filter((step) => step?.isRunning && step.port === port);
  if (readers.length === 0) port.signals.readsOutsideSteps++;
  for (const reader of readers) for (let step = reader; step?.port === port; step = step.outer) step.hasReadSignal = true;
  port.onSignalRead?.();
}
