import type { CheckedJob, JobRecord, MovedJob } from '../contract/index.js';

/**
 * Declares where the memory and WAL storages keep each field of a job. A new field of the contract does not compile until it is listed here.
 *
 * - `extra`: an optional value that is set by enqueue. Listing it is all that is needed, because extras are stored, returned, measured and
 *   moved by name. Most new options belong here.
 * - `entry`, `options`, `keys` and `detail`: a fixed position in that part of a `JobEntry`. The compiler then reports each codec that lacks it.
 * - `derived`: not stored under its own name. It controls an enqueue, or is computed from other state.
 */
const JOB_FIELDS = {
  id: 'entry',
  epoch: 'entry',
  payload: 'entry',
  state: 'entry',
  createdAt: 'entry',
  runAt: 'entry',

  queue: 'options',
  type: 'options',
  priority: 'options',
  maxAttempts: 'options',
  maxRequeues: 'options',
  timeoutMs: 'options',
  backoff: 'options',

  dedupeKey: 'keys',
  fingerprint: 'keys',

  meta: 'extra',
  group: 'extra',
  lendsSlot: 'extra',
  unique: 'extra',
  parent: 'extra',
  removeOnDone: 'extra',
  removeOnDead: 'extra',
  emptied: 'extra',
  cleanUp: 'extra',

  starts: 'detail',
  attempts: 'detail',
  requeues: 'detail',
  releases: 'detail',
  cancelRequested: 'detail',
  startedAt: 'detail',
  finishedAt: 'detail',
  progress: 'detail',
  log: 'detail',
  result: 'detail',
  error: 'detail',
  earlierErrors: 'detail',

  hasNewId: 'derived',
  delayMs: 'derived',
  forChildren: 'derived',
  parentEpoch: 'derived',
  parentCreatedAt: 'derived',
  waitsFor: 'derived',
  awaitedSignal: 'derived',
  signals: 'derived',
  children: 'derived',
  saved: 'derived',
  finishedForMs: 'derived',
  owner: 'derived',
} as const satisfies Record<keyof CheckedJob | keyof JobRecord | keyof MovedJob, Part>;

type Part = 'entry' | 'options' | 'keys' | 'extra' | 'detail' | 'derived';
type Field = keyof typeof JOB_FIELDS;
export type FieldsIn<P extends Part> = { [F in Field]: (typeof JOB_FIELDS)[F] extends P ? F : never }[Field];

export type JobExtras = { -readonly [F in FieldsIn<'extra'>]?: JobRecord[F] };

export const EXTRA_FIELDS = (Object.keys(JOB_FIELDS) as Field[]).filter(
  (field): field is FieldsIn<'extra'> => JOB_FIELDS[field] === 'extra',
);

/** Copies the extras that are set. Objects are frozen, because the table shares them with every record that it returns. */
export function copyExtras<T extends object>(from: JobExtras, to: T): T & JobExtras {
  for (const field of EXTRA_FIELDS) {
    const value = from[field];
    if (value === undefined) continue;
    // V8 gives a frozen spread copy a hidden class of its own, which would cost 150 bytes per job.
    (to as Record<string, unknown>)[field] = Object.isFrozen(value) ? value : Object.freeze(Object.assign({}, value));
  }
  return to;
}

export function hasExtras(job: JobExtras): boolean {
  for (const field of EXTRA_FIELDS) if (job[field] !== undefined) return true;
  return false;
}
