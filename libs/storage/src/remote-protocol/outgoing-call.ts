// Turns the arguments of a contract method into what the stream sends.
import { randomUUID } from 'node:crypto';
import { checkAckBroadcast } from '../contract/ack-options.js';
import { checkTransaction } from '../contract/checks/arguments.js';
import { checkOverride } from '../contract/checks/group-options.js';
import { InvalidArgumentError } from '../contract/index.js';
import type { EnqueueOptions, GroupOverride, NewJob, SignalOptions, StorageCapabilities, TransactionOption } from '../contract/index.js';
import { checkEnqueue } from '../contract/checks/new-job.js';
import { GENERATED_KEY_PREFIX } from '../contract/signals.js';
import { CALLS, MAX_LINE_BYTES, type CallName } from './protocol.js';

/** No valid argument is nested deeper than this, and a cyclic one must not overflow the stack. */
const MAX_DEPTH = 5;

export interface OutgoingCall {
  readonly name: CallName;
  /** The arguments as JSON, separated by commas. */
  readonly args: string;
  /** False if the call must not be sent again once it may have been executed. */
  readonly isRepeatable: boolean;
  /** The ids that were generated for an enqueue. */
  readonly newIds?: readonly string[];
}

/** Throws `invalid_argument` for a call that cannot be sent. The server validates everything else. */
export function outgoingCall(capabilities: StorageCapabilities, name: CallName, args: readonly unknown[]): OutgoingCall {
  if (name === 'ack') checkAckBroadcast(args[2] ?? {});
  // JSON would turn a missing override into null, which deletes the stored one.
  if (name === 'overrideGroup') checkOverride(capabilities, args[2] as GroupOverride | null);
  for (const argument of args) checkTransaction(capabilities, (argument as TransactionOption | null)?.transaction);
  if (name !== 'enqueue') {
    const values = (name === 'signal' ? withSignalKey(args) : args).map((value) => plain(value, 0));
    return { name, args: encode(values), isRepeatable: !CALLS[name].once };
  }

  const [jobs, { lease } = {}] = args as [readonly NewJob[], EnqueueOptions?];
  const checked = checkEnqueue(capabilities, jobs, lease);
  const newIds: string[] = [];
  const withIds = jobs.map((job, i) => {
    // A job with a unique key cannot have an id.
    if (job.id !== undefined || job.unique !== undefined) return job;
    newIds.push(checked[i]!.id);
    return { ...job, id: checked[i]!.id };
  });
  // A repeat is recognized by the stored job. These jobs may have been merged into another one, or deleted as soon as they finished.
  const isRepeatable = !jobs.some(
    ({ unique, removeOnDone, removeOnDead }) => unique !== undefined || removeOnDone === true || removeOnDead === true,
  );
  return { name, args: encode([withIds, lease && { lease: plain(lease, 0) }]), isRepeatable, newIds };
}

/** A signal with a key is stored only once, however often it is sent (R37). */
function withSignalKey([id, name, text, options]: readonly unknown[]): unknown[] {
  const { key = GENERATED_KEY_PREFIX + randomUUID() } = (options ?? {}) as SignalOptions;
  return [id, name, text, { key }];
}

function encode(args: readonly unknown[]): string {
  const tooLarge = (): Error =>
    new InvalidArgumentError('arguments', `must not exceed ${MAX_LINE_BYTES} bytes as JSON. Send fewer jobs at once`);
  let text: string;
  try {
    text = JSON.stringify(args).slice(1, -1);
  } catch (error) {
    throw error instanceof RangeError ? tooLarge() : error;
  }
  // The rest of the line is for the call's number and name, and for the ids that a repeated enqueue lists.
  const maxBytes = MAX_LINE_BYTES - 1024 * 1024;
  if (text.length * 3 > maxBytes && Buffer.byteLength(text) > maxBytes) throw tooLarge();
  return text;
}

/**
 * Reduces a job that is used as a lease to its id and epoch. JSON would silently turn values such as NaN or a Map into valid ones, so they are
 * replaced by a value that every validation rejects.
 */
function plain(value: unknown, depth: number): unknown {
  if (value == null || typeof value === 'string' || typeof value === 'boolean' || Number.isFinite(value)) return value;
  if (Array.isArray(value) && depth < MAX_DEPTH) return value.map((item) => plain(item, depth + 1));
  if (depth >= MAX_DEPTH || Object.prototype.toString.call(value) !== '[object Object]') return [null];
  const { id, epoch } = value as Record<string, unknown>;
  if (typeof id === 'string' && Number.isFinite(epoch)) return { id, epoch };
  return Object.fromEntries(Object.entries(value).map(([key, item]) => [key, plain(item, depth + 1)]));
}
