import { DEFAULT_BACKOFF } from './backoff.js';
import { END_CURSOR_PATTERN } from './end-cursor.js';
import { InvalidArgumentError } from './errors.js';
import { newJobId } from './job-id.js';
import { JOB_ERROR_CODES, JOB_STATES, LIMITS, type BackoffBounds, type JobError, type JobMeta, type Lease } from './job-record.js';
import type {
  CheckedJob,
  ClaimRequest,
  ExtendRequest,
  ListQuery,
  NackDisposition,
  NewJob,
  PrunePolicy,
  RequeueReason,
  ScheduleChange,
  ScheduleQuery,
} from './storage-types.js';

/** What ids, types and queues look like (R13). */
export const ID_PATTERN = /^[A-Za-z0-9][A-Za-z0-9_.:-]{0,127}$/;
export const TYPE_PATTERN = /^[A-Za-z][A-Za-z0-9_.:-]{0,127}$/;
export const QUEUE_PATTERN = /^[A-Za-z0-9][A-Za-z0-9_-]{0,63}$/;
export const DEDUPE_KEY_MAX = 255;
const META_NAME_PATTERN = /^[A-Za-z][A-Za-z0-9_.:-]{0,63}$/;
const REQUEUE_REASONS: readonly RequeueReason[] = ['hung', 'lease_expired'];

const DEFAULTS = { priority: 5, maxAttempts: 5, maxRequeues: 10 } as const;

export function checkEnqueue(jobs: readonly NewJob[]): CheckedJob[] {
  if (!Array.isArray(jobs) || jobs.length === 0) throw new InvalidArgumentError('jobs', 'must be a non-empty array');
  if (jobs.length > LIMITS.batch) throw new InvalidArgumentError('jobs', `must not hold more than ${LIMITS.batch} jobs`);
  return jobs.map((job: NewJob, i) => {
    try {
      return checkNewJob(job);
    } catch (error) {
      throw jobs.length > 1 && error instanceof InvalidArgumentError ? error.inBatch(i) : error;
    }
  });
}

/** Throws `invalid_argument` where `enqueue` would. */
export function checkNewJob(job: NewJob): CheckedJob {
  if (job.id !== undefined) checkId('id', job.id);
  checkQueue(job.queue);
  checkPattern('type', job.type, TYPE_PATTERN);
  checkText('payload', job.payload);
  const { delayMs = 0, runAt = null, dedupeKey = null, fingerprint = null } = job;
  if (job.delayMs !== undefined && runAt !== null) throw new InvalidArgumentError('runAt', 'must not stand beside delayMs');
  checkDuration('delayMs', delayMs);
  if (runAt !== null) checkInteger('runAt', runAt, 0, Number.MAX_SAFE_INTEGER);
  if (dedupeKey !== null) checkDedupeKey(dedupeKey);
  if (fingerprint !== null) checkText('fingerprint', fingerprint);
  return {
    id: job.id ?? newJobId(),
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
    dedupeKey,
    fingerprint,
    meta: job.meta === undefined ? undefined : checkMeta(job.meta),
  };
}

/** A frozen copy; undefined for an empty one. Entries that are undefined count as left out. */
function checkMeta(meta: JobMeta): JobMeta | undefined {
  if (Object.prototype.toString.call(meta) !== '[object Object]') throw new InvalidArgumentError('meta', 'must be an object of strings');
  const entries = Object.entries(meta).filter(([, value]) => value !== undefined);
  if (entries.length > LIMITS.metaEntries) throw new InvalidArgumentError('meta', `must not have more than ${LIMITS.metaEntries} entries`);
  for (const [name, value] of entries) {
    if (!META_NAME_PATTERN.test(name)) throw new InvalidArgumentError('meta', `must have names that match ${META_NAME_PATTERN.source}`);
    checkText(`meta.${name}`, value, LIMITS.metaValue);
  }
  return entries.length === 0 ? undefined : Object.freeze(Object.fromEntries(entries));
}

/** Refuses unknown options: a misspelt one would be ignored without a word. An undefined one counts as left out. */
export function refuseUnknownOptions(owner: string, others: object): void {
  const unknown = Object.entries(others).find(([, value]) => value !== undefined);
  if (unknown !== undefined) throw new InvalidArgumentError(unknown[0], `is no option of ${owner}`);
}

export function checkClaim(request: ClaimRequest): void {
  checkQueue(request.queue);
  checkLimit('limit', request.limit, LIMITS.claim);
  if (typeof request.owner !== 'string') throw new InvalidArgumentError('owner', 'must be a string');
  checkInteger('leaseMs', request.leaseMs, 1, LIMITS.durationMs);
  if (request.waitMs !== undefined) checkDuration('waitMs', request.waitMs);
  const { rate, types } = request;
  if (types !== undefined) checkTypes(types);
  if (rate === undefined) return;
  if (typeof rate !== 'object' || rate === null) throw new InvalidArgumentError('rate', 'must be an object');
  checkInteger('rate.jobs', rate.jobs, 1, LIMITS.rateJobs);
  checkInteger('rate.perMs', rate.perMs, 1, LIMITS.ratePerMs);
}

function checkTypes(types: readonly string[]): void {
  if (!Array.isArray(types) || types.length === 0 || types.length > LIMITS.claimTypes) {
    throw new InvalidArgumentError('types', `must be an array of 1..${LIMITS.claimTypes} types`);
  }
  types.forEach((type: string, i) => checkPattern(`types[${i}]`, type, TYPE_PATTERN));
}

export function checkExtend(requests: readonly ExtendRequest[], leaseMs: number): void {
  checkInteger('leaseMs', leaseMs, 1, LIMITS.durationMs);
  for (const { lease, progress, log } of requests) {
    checkLease(lease);
    if (progress !== undefined && !(typeof progress.percent === 'number' && progress.percent >= 0 && progress.percent <= 100)) {
      throw new InvalidArgumentError('progress', 'percent must be a number 0..100');
    }
    if (progress?.note != null) checkText('progress', progress.note);
    log?.forEach((line) => checkText('log', line));
  }
}

export function checkNack(disposition: NackDisposition): void {
  if ('retryInMs' in disposition) checkDuration('retryInMs', disposition.retryInMs);
  else if (disposition.dead !== true) throw new InvalidArgumentError('disposition', 'must be {retryInMs} or {dead: true}');
}

/** Refuses an unknown code. A bad message is corrected instead (cut, lone surrogates replaced): it is only for people. */
export function checkError(error: JobError): JobError {
  if (!JOB_ERROR_CODES.includes(error.code)) throw new InvalidArgumentError('error.code', `must be one of ${JOB_ERROR_CODES.join(', ')}`);
  const message = String(error.message).slice(0, LIMITS.errorMessage).toWellFormed();
  return error.place ? { code: error.code, message, place: shortPlace(String(error.place)) } : { code: error.code, message };
}

/** One line, cut between characters. */
function shortPlace(place: string): string {
  const line = place.replace(/\p{Cc}/gu, ' ').toWellFormed();
  return line.slice(0, new TextEncoder().encodeInto(line, new Uint8Array(LIMITS.placeBytes)).read);
}

export function checkReason(reason: RequeueReason): void {
  if (!REQUEUE_REASONS.includes(reason)) throw new InvalidArgumentError('reason', `must be one of ${REQUEUE_REASONS.join(', ')}`);
}

/** @param byEnd whether the storage knows the order `ended`, whose cursors are no ids */
export function checkList(query: ListQuery, byEnd = false): void {
  if (query.state !== undefined && !JOB_STATES.includes(query.state)) {
    throw new InvalidArgumentError('state', `must be one of ${JOB_STATES.join(', ')}`);
  }
  if (query.queue !== undefined) checkQueue(query.queue);
  if (query.type !== undefined) checkPattern('type', query.type, TYPE_PATTERN);
  if (query.limit !== undefined) checkLimit('limit', query.limit, LIMITS.list);
  if (query.order !== undefined && !['oldest', 'newest', 'ended'].includes(query.order)) {
    throw new InvalidArgumentError('order', 'must be oldest, newest or ended');
  }
  if (query.order === 'ended' && query.state !== 'done' && query.state !== 'dead' && query.state !== 'cancelled') {
    throw new InvalidArgumentError('order', 'ended needs the state done, dead or cancelled');
  }
  if (query.cursor !== undefined) checkPattern('cursor', query.cursor, byEnd && query.order === 'ended' ? END_CURSOR_PATTERN : ID_PATTERN);
  if (query.patienceMs !== undefined) checkDuration('patienceMs', query.patienceMs);
}

export function checkPrune(policy: PrunePolicy): void {
  checkDuration('keepFinishedMs', policy.keepFinishedMs);
  checkInteger('keepFinished', policy.keepFinished, 0, Number.MAX_SAFE_INTEGER);
  checkDuration('keepDeadMs', policy.keepDeadMs);
}

export function checkScheduleQuery({ name, dueBy }: ScheduleQuery): void {
  if (name !== undefined) checkPattern('name', name, QUEUE_PATTERN);
  if (dueBy !== undefined) checkInteger('dueBy', dueBy, 0, Number.MAX_SAFE_INTEGER);
}

export function checkScheduleChange({ name, expected, next }: ScheduleChange): void {
  checkPattern('name', name, QUEUE_PATTERN);
  if (expected !== null) checkScheduleText('expected', expected);
  if (next === null && expected === null) throw new InvalidArgumentError('expected', 'must be the text of the schedule to delete');
  if (next === null) return;
  checkScheduleText('next.text', next.text);
  if (next.dueAt !== null) checkInteger('next.dueAt', next.dueAt, 0, Number.MAX_SAFE_INTEGER);
}

function checkScheduleText(field: string, text: string): void {
  checkText(field, text, LIMITS.scheduleText);
  if (text === '') throw new InvalidArgumentError(field, 'must not be empty');
}

/** How an adapter refuses a new schedule beyond the limit. */
export function tooManySchedules(): InvalidArgumentError {
  return new InvalidArgumentError('name', `cannot be added: ${LIMITS.schedules} schedules are stored already, which is the limit`);
}

export function checkLease(lease: Lease): void {
  checkId('lease.id', lease.id);
  checkInteger('lease.epoch', lease.epoch, 0, Number.MAX_SAFE_INTEGER);
}

export function checkId(field: string, id: string): void {
  checkPattern(field, id, ID_PATTERN);
}

export function checkQueue(queue: string): void {
  checkPattern('queue', queue, QUEUE_PATTERN);
}

export function checkLimit(field: string, limit: number, max: number): number {
  return checkInteger(field, limit, 1, max);
}

export function checkDuration(field: string, ms: number): number {
  return checkInteger(field, ms, 0, LIMITS.durationMs);
}

/** Refuses lone surrogates: texts are stored as UTF-8, which cannot hold them. */
export function checkText(field: string, text: string, longest: number = LIMITS.text): void {
  if (typeof text !== 'string') throw new InvalidArgumentError(field, 'must be a string');
  if (text.length > longest) throw new InvalidArgumentError(field, `must not exceed ${longest} characters`);
  if (!text.isWellFormed()) throw new InvalidArgumentError(field, 'must be well-formed Unicode');
}

function checkDedupeKey(key: string): void {
  checkText('dedupeKey', key);
  if (key.length === 0 || key.length > DEDUPE_KEY_MAX)
    throw new InvalidArgumentError('dedupeKey', `must have 1..${DEDUPE_KEY_MAX} characters`);
}

function checkBackoff(backoff: BackoffBounds): BackoffBounds {
  const { baseMs, capMs } = backoff;
  checkDuration('backoff.baseMs', baseMs);
  checkDuration('backoff.capMs', capMs);
  // One object for all jobs with the default bounds, to save memory.
  if (baseMs === DEFAULT_BACKOFF.baseMs && capMs === DEFAULT_BACKOFF.capMs) return DEFAULT_BACKOFF;
  return { baseMs, capMs };
}

function checkPattern(field: string, value: string, pattern: RegExp): void {
  if (typeof value !== 'string' || !pattern.test(value)) throw new InvalidArgumentError(field, `must match ${pattern.source}`);
}

function checkInteger(field: string, value: number, min: number, max: number): number {
  if (!Number.isSafeInteger(value) || value < min || value > max)
    throw new InvalidArgumentError(field, `must be an integer ${min}..${max}`);
  return value;
}
