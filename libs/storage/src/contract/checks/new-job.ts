// Validates the arguments of `enqueue` and fills in the defaults.
import { checkJobSupported } from '../capabilities.js';
import { InvalidArgumentError, OrchdError } from '../errors.js';
import { checkGroup } from './group-options.js';
import { newJobId } from '../../runtime/job-id.js';
import { LIMITS, type BackoffBounds, type JobMeta, type Lease } from '../job-record.js';
import { ownString } from '../../runtime/own-string.js';
import { describePattern } from './pattern-wording.js';
import { DEFAULT_BACKOFF } from '../retries.js';
import type { StorageCapabilities } from '../storage-status.js';
import type { CheckedJob, NewJob } from '../storage-types.js';
import { checkChoice, checkDuration, checkFlag, checkId, checkInteger, checkKey, checkLease, checkObject } from './value-checks.js';
import { checkPattern, checkQueue, checkText, TYPE_PATTERN } from './value-checks.js';

/** The maximum number of characters in a dedupe key. */
export const DEDUPE_KEY_MAX = 255;
const META_NAME_PATTERN = /^[A-Za-z][A-Za-z0-9_.:-]{0,63}$/;
const DEFAULTS = { priority: 5, maxAttempts: 5, maxRequeues: 10 } as const;

export function checkEnqueue(capabilities: StorageCapabilities, jobs: readonly NewJob[], lease?: Lease): CheckedJob[] {
  if (!Array.isArray(jobs) || jobs.length === 0) throw new InvalidArgumentError('jobs', 'must be a non-empty array');
  if (jobs.length > LIMITS.batch) throw new InvalidArgumentError('jobs', `must not contain more than ${LIMITS.batch} jobs`);
  const checked = jobs.map((job: NewJob, index) => {
    try {
      const checkedJob = checkNewJob(job);
      checkJobSupported(capabilities, checkedJob);
      return checkedJob;
    } catch (error) {
      throw jobs.length > 1 && error instanceof InvalidArgumentError ? error.inBatch(index) : error;
    }
  });
  return lease === undefined && checked.every(({ parent }) => parent === undefined) ? checked : linkParents(checked, lease);
}

/** Validates a job and fills in its defaults. Throws `invalid_argument` for a job that `enqueue` would reject on every storage. */
export function checkNewJob(job: NewJob): CheckedJob {
  if (job.id !== undefined) checkId('id', job.id);
  checkQueue(job.queue);
  checkPattern('type', job.type, TYPE_PATTERN);
  checkText('payload', job.payload);
  const { runAt = null, dedupeKey = null, fingerprint = null } = job;
  const forChildren = checkFlag('forChildren', job.forChildren);
  const { delayMs = forChildren && runAt === null ? LIMITS.durationMs : 0 } = job;
  if (job.delayMs !== undefined && runAt !== null) throw new InvalidArgumentError('runAt', 'cannot be combined with delayMs');
  checkDuration('delayMs', delayMs);
  if (runAt !== null) checkInteger('runAt', runAt, 0, Number.MAX_SAFE_INTEGER);
  if (fingerprint !== null) checkText('fingerprint', fingerprint);
  if (job.parent !== undefined) checkId('parent', job.parent);
  return {
    id: job.id === undefined ? newJobId() : ownString(job.id),
    hasNewId: job.id === undefined,
    queue: job.queue,
    type: job.type,
    payload: job.payload,
    priority: checkInteger('priority', job.priority ?? DEFAULTS.priority, 0, 9),
    delayMs,
    runAt,
    maxAttempts: checkInteger('maxAttempts', job.maxAttempts ?? DEFAULTS.maxAttempts, 1, LIMITS.attempts),
    maxRequeues: checkInteger('maxRequeues', job.maxRequeues ?? DEFAULTS.maxRequeues, 0, LIMITS.attempts),
    timeoutMs: checkDuration('timeoutMs', job.timeoutMs ?? 0),
    backoff: job.backoff === undefined ? DEFAULT_BACKOFF : checkBackoff(job.backoff),
    dedupeKey: dedupeKey === null ? null : checkKey('dedupeKey', dedupeKey),
    fingerprint,
    meta: job.meta === undefined ? undefined : checkMeta(job.meta),
    group: job.group === undefined ? undefined : checkGroup(job.group),
    unique: checkUnique(job),
    parent: job.parent,
    forChildren: forChildren || undefined,
    removeOnDone: checkFlag('removeOnDone', job.removeOnDone) || undefined,
    removeOnDead: checkFlag('removeOnDead', job.removeOnDead) || undefined,
  } satisfies Record<keyof NewJob | 'hasNewId', unknown>;
}

/** Verifies that every parent is either the leased job or an earlier job in the batch, so that no parent is missing and no cycle forms. */
function linkParents(jobs: readonly CheckedJob[], lease: Lease | undefined): CheckedJob[] {
  if (lease !== undefined) {
    checkLease(lease);
    if (jobs.every(({ parent }) => parent !== lease.id)) throw new InvalidArgumentError('lease', 'must belong to the parent of a new job');
  }
  const earlier = new Set<string>();
  return jobs.map((job) => {
    const { id, parent } = job;
    const isLeased = lease !== undefined && parent === lease.id;
    if (parent !== undefined && !isLeased && !earlier.has(parent)) {
      throw new OrchdError('lease_lost', `job ${parent} is not an earlier job in the batch, so adding a child to it requires its lease`);
    }
    earlier.add(id);
    return isLeased ? { ...job, parentEpoch: lease.epoch } : job;
  });
}

/** Returns a frozen copy without the entries that are undefined, or undefined if no entry remains. */
export function checkMeta(meta: JobMeta): JobMeta | undefined {
  if (Object.prototype.toString.call(meta) !== '[object Object]') throw new InvalidArgumentError('meta', 'must be an object of strings');
  const entries = Object.entries(meta).filter(([, value]) => value !== undefined);
  if (entries.length > LIMITS.metaEntries) throw new InvalidArgumentError('meta', `must not have more than ${LIMITS.metaEntries} entries`);
  for (const [name, value] of entries) {
    if (!META_NAME_PATTERN.test(name))
      throw new InvalidArgumentError('meta', `must have names that are each ${describePattern(META_NAME_PATTERN.source)}`);
    checkText(`meta.${name}`, value, LIMITS.metaValue);
  }
  return entries.length === 0 ? undefined : Object.freeze(Object.fromEntries(entries.map(([name, value]) => [name, ownString(value)])));
}

function checkBackoff(backoff: BackoffBounds): BackoffBounds {
  const { baseMs, capMs } = backoff;
  checkDuration('backoff.baseMs', baseMs);
  checkDuration('backoff.capMs', capMs);
  // All jobs with the default bounds share one object, which saves memory.
  if (baseMs === DEFAULT_BACKOFF.baseMs && capMs === DEFAULT_BACKOFF.capMs) return DEFAULT_BACKOFF;
  return { baseMs, capMs };
}

function checkUnique(job: NewJob): CheckedJob['unique'] {
  if (job.unique === undefined) return undefined;
  checkObject('unique', job.unique);
  const other = (['id', 'dedupeKey', 'parent', 'forChildren'] as const).find((field) => Boolean(job[field]));
  if (other !== undefined) throw new InvalidArgumentError('unique', `cannot be combined with ${other}`);
  const { key, until = 'finished', replace } = job.unique;
  const unique = { key: checkKey('unique.key', key), until: checkChoice('unique.until', until, ['started', 'finished']) };
  if (replace === undefined) return unique;
  checkObject('unique.replace', replace);
  return { ...unique, replace: { maxDelayMs: checkDuration('unique.replace.maxDelayMs', replace.maxDelayMs) } };
}
