// One call of a step's function: its options, its transaction, and the description of its failure.
import type { AnyTransaction } from '@orchd/storage/core';
import { rejectBackoffTimestamps } from '../../backoff/backoff-checks.js';
import { checkedDelay } from '../../backoff/checked-delay.js';
import { invalidArgument, savedError } from '../../handler/context-errors.js';
import type { StepAttempt } from '../../handler/durable-context.js';
import { errorFields, failureText, stackOf } from '../../handler/failure-text.js';
import { isDeliberate, outcomeOf } from '../../handler/handler-outcome.js';
import { checkStepOptions, mergeStepOptions, type StepOptions } from '../../handler/step-options.js';
import type { Job } from '../../job/job.js';
import { MAX_MESSAGE_LENGTH, reportLoss, type ContextPort, type FailedAttempt } from '../context-port.js';
import type { Call } from '../pending-calls.js';
import { noteSignalRead, type StepFrame } from '../step-frame.js';

export type StepFunction = (step: StepAttempt) => unknown;

/** The JSON of the saved value, or what the function has thrown. */
export type AttemptOutcome = string | { readonly thrown: unknown };

interface AttemptStore {
  save(value: unknown, transaction?: AnyTransaction): Promise<string>;
  reread(): Promise<string | undefined>;
}

/**
 * Validates the options of a call, and adds those of the handler. Returns undefined for a step without attempts.
 *
 * @param hasAttempts whether attempts are saved. Such a step continues despite mistakes that version 1.1.0 accepted.
 */
export function optionsOf(
  port: ContextPort,
  { name, depth }: Call,
  given: StepOptions | undefined,
  hasAttempts: boolean,
): StepOptions | undefined {
  if (typeof (given ?? {}) !== 'object') throw invalidArgument('options', 'must be { maxAttempts, backoff, timeoutMs }');
  const [unknown] = checkStepOptions(given ?? {});
  if (!hasAttempts) {
    if (unknown !== undefined)
      throw invalidArgument(unknown, 'is not an option of ctx.step, which takes maxAttempts, backoff and timeoutMs');
    rejectBackoffTimestamps('backoff', given?.backoff);
  }
  const set = (['maxAttempts', 'backoff', 'timeoutMs'] as const).find((option) => given?.[option] !== undefined);
  if (set && depth > 0) throw invalidArgument(set, `cannot be used in step '${name}', because it is inside another step`);
  return depth > 0 ? undefined : mergeStepOptions(set && given, port.workflow.steps);
}

/** Calls the function and saves its value. It rejects only with an error of orchd. */
export async function runAndSave(
  name: string,
  frame: StepFrame,
  store: AttemptStore,
  run: (complete: StepAttempt['complete']) => unknown,
): Promise<AttemptOutcome> {
  let isInTransaction = false;
  const complete: StepAttempt['complete'] = async ({ transaction, result }) => {
    if (transaction === undefined) throw invalidArgument('transaction', 'is missing. Without one, return the value from the step');
    throwIfCutShort(frame);
    await store.save(result, transaction);
    isInTransaction = true;
  };
  let outcome: { value: unknown } | { thrown: unknown };
  try {
    outcome = { value: await run(complete) };
    throwIfCutShort(frame);
  } catch (thrown) {
    outcome = { thrown };
  }
  if (!isInTransaction) return 'value' in outcome ? store.save(outcome.value) : outcome;
  // A commit can succeed although its reply is lost, and a function can return after a rollback.
  const committed = await store.reread();
  return committed ?? ('thrown' in outcome ? outcome : { thrown: new Error(`the transaction of step '${name}' was not committed`) });
}

/** Call this before a step stores or passes on its work. It throws if the step's timeout or `ctx.shutdown` may have left that work half done. */
export function throwIfCutShort(frame: StepFrame): void {
  frame.timeout?.throwIfCutShort(frame);
  const { signals } = frame.port;
  if (!signals.isDraining) return;
  const steps: StepFrame[] = [];
  for (let step: StepFrame | undefined = frame; step?.port === frame.port; step = step.outer) steps.push(step);
  // The steps around this one depend on its work, and may return long after the abort.
  if (signals.isReactingToShutdown(steps.some((step) => step.hasReadShutdown))) for (const step of steps) step.isCutByShutdown = true;
  if (frame.isCutByShutdown) throw signals.shutdown.reason;
}

export function failedAttempt(
  port: ContextPort,
  job: Job,
  step: StepOptions & { name: string; failed: number },
  thrown: unknown,
): FailedAttempt {
  const { name, failed, maxAttempts } = step;
  const error = errorFields(thrown);
  let { backoff } = step;
  // A function cannot leave its thread, so it is called here.
  if (typeof backoff?.delayMs === 'function') {
    const { delayMs } = backoff;
    const delayOf = (): number => delayMs(failed, thrown instanceof Error ? thrown : savedError(error), job);
    backoff = { ...backoff, delayMs: failed >= (maxAttempts ?? Infinity) ? 0 : delayOrDefault(port, delayOf) };
  }
  const isDiscarded = outcomeOf(thrown) !== null;
  const attempt = {
    name,
    failed,
    error,
    text: failureText(thrown, MAX_MESSAGE_LENGTH),
    stack: stackOf(thrown),
    isDiscarded,
    isDeliberate: isDeliberate(thrown),
    backoff,
    maxAttempts,
  };
  return Object.defineProperty(attempt, 'thrown', { value: thrown });
}

function delayOrDefault(port: ContextPort, delayOf: () => number): number | undefined {
  try {
    return checkedDelay(delayOf());
  } catch (error) {
    reportLoss(port, `a step's backoff.delayMs failed, so the default applies: ${failureText(error, MAX_MESSAGE_LENGTH)}`);
    return undefined;
  }
}

const READ_SIGNAL = Symbol('readSignal');
/** All steps share this getter. One getter per step, as in an object literal, makes short workflows 10% slower. */
const SIGNAL_PROPERTY: PropertyDescriptor = {
  enumerable: true,
  configurable: true,
  get(this: { [READ_SIGNAL](): AbortSignal }) {
    return this[READ_SIGNAL]();
  },
};

/** Completes the argument of a step's function. A read of the signal is recorded, because the function may then stop early (R8). */
export function withSignal(step: Omit<StepAttempt, 'signal'>, signal: AbortSignal, frame: StepFrame): StepAttempt {
  const read = (): AbortSignal => {
    noteSignalRead(frame.port, frame);
    frame.hasReadOwnSignal = true;
    return signal;
  };
  Object.defineProperty(step, READ_SIGNAL, { value: read });
  return Object.defineProperty(step, 'signal', SIGNAL_PROPERTY) as StepAttempt;
}
