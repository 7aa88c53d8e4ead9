import { InvalidArgumentError, SIGNAL_NAME_PATTERN, type AnyTransaction, type TransactionOption } from '@orchd/storage/core';
import { is, RESERVED_SIGNALS, WAIT_CHANGE_SIGNAL } from '@orchd/storage/internal';
import type { JsonOf } from '../job/job-types.js';
import type { Schema } from '../job/schema.js';
import type { SignalDefinition } from './durable-context.js';
import { checkSchema } from './handler-options.js';

/** The options of `queue.signal`. With a `transaction`, the signal exists only if that commits. */
export interface SignalOptions extends TransactionOption<AnyTransaction> {
  /** Makes the call safe to repeat. A repeat with the same name and key stores nothing, and `created` is then false. */
  key?: string;
}

/** The last arguments of `queue.signal`. The value is JSON of up to 64 KiB. */
export type SignalArguments<Signal> = [Signal] extends [SignalDefinition<infer Input>]
  ? undefined extends Input
    ? [value?: Input, options?: SignalOptions]
    : [value: Input, options?: SignalOptions]
  : [value?: unknown, options?: SignalOptions];

/**
 * Defines a signal once, for `queue.signal` and `ctx.waitForSignal`. Both validate its value, and the wait receives the JSON form of the schema's
 * output. Without a schema, pass the type, as in `defineSignal<{ by: string }>('approval')`. The wait then accepts any value, even an
 * empty one. Throws `invalid_argument` for an invalid name or schema.
 */
export function defineSignal<Input = void, Output = Input, Name extends string = string>(
  name: Name,
  schema?: Schema<Input, Output>,
): SignalDefinition<Input, JsonOf<Output>, Name> {
  is.matching(SIGNAL_NAME_PATTERN)('name', name as never);
  rejectReservedSignal(name);
  if (schema !== undefined) checkSchema('schema', schema);
  return Object.freeze({ name, schema });
}

export function rejectReservedSignal(name: string): void {
  if (name === WAIT_CHANGE_SIGNAL) throw new InvalidArgumentError('name', `'${name}' is reserved. To stop a wait, run the job now`);
  if (RESERVED_SIGNALS.has(name)) throw new InvalidArgumentError('name', `'${name}' is reserved`);
}
