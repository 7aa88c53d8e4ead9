// A step that returns after a signal has fired may have stopped early. Without evidence of that, its value is saved with a warning.
import { reportLoss, type ContextPort } from '../context-port.js';
import type { StepFrame } from '../step-frame.js';

/** Describes what has fired a signal that the step may be using, if anything has. */
export function interruptionOf(frame: StepFrame): string | undefined {
  const { signals } = frame.port;
  if (signals.isCancelled && signals.hasReadContextSignal) return 'a cancellation';
  for (let step: StepFrame | undefined = frame; step?.port === frame.port; step = step.outer) {
    if (step.hasReadOwnSignal && signals.forSteps.aborted) return 'a cancellation';
    if (step.hasReadOwnSignal && step.depth === 0 && step.timeout?.hasFired) return 'its timeout';
    if (step.hasReadShutdown && signals.isDraining) return 'ctx.shutdown had fired';
  }
  return undefined;
}

export function warnOfLateValue(port: ContextPort, event: string, interruption: string): void {
  const line = `${event} after ${interruption}, so its saved value may be incomplete`;
  port.log(line);
  reportLoss(port, `late value: ${line}. If the step can stop early, call signal.throwIfAborted() before it returns`);
}
