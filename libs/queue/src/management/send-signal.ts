import { InvalidArgumentError, type StorageAdapter } from '@orchd/storage/core';
import { checkObject, checkOptionNames } from '@orchd/storage/internal';
import { rejectReservedSignal, type SignalOptions } from '../handler/define-signal.js';
import type { SignalDefinition } from '../handler/durable-context.js';
import type { Warnings } from '../mistakes/warnings.js';
import { signalText } from '../job/job-request.js';
import { parseStored } from '../job/job.js';
import { validate } from '../job/schema.js';

/** Validates a signal and stores it with its job. */
export async function sendSignal(
  storage: StorageAdapter,
  warnings: Warnings,
  id: string,
  name: string | SignalDefinition,
  value: unknown,
  options: SignalOptions,
): Promise<{ created: boolean }> {
  checkObject('options', options);
  checkOptionNames('signal', options, ['key', 'transaction']);
  const signal: SignalDefinition = typeof name === 'object' && name !== null ? name : { name };
  rejectReservedSignal(signal.name);
  const text = signalText(value, warnings.omissionsOf(`the signal '${String(signal.name)}'`));
  const checked =
    signal.schema &&
    validate(signal.schema, text ? parseStored(text) : undefined, 'value', (field, problem) => new InvalidArgumentError(field, problem));
  // Signals that are not awaited keep their order unless the schema is asynchronous.
  if (checked && 'then' in checked) await checked;
  return { created: await storage.signal(id, signal.name, text, options) };
}
