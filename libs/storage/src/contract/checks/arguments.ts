// Validates the arguments of every contract method except `enqueue`, which new-job.ts covers.
import { requireCapability } from '../capabilities.js';
import { InvalidArgumentError } from '../errors.js';
import type { DeleteOptions, JobFilters, JobUpdate } from '../job-management.js';
import { JOB_ERROR_CODES, JOB_STATES, LIMITS, type JobError, type JobState } from '../job-record.js';
import { checkMeta } from './new-job.js';
import { ownString } from '../../runtime/own-string.js';
import type { StorageCapabilities } from '../storage-status.js';
import { SAVED_KINDS } from '../storage-types.js';
import type { ClaimRequest, ExtendRequest, LeaseHolder, ListQuery, NackDisposition, PrunePolicy, SavedQuery } from '../storage-types.js';
import type { ReleaseOptions, ScheduleChange, ScheduleQuery, Transaction } from '../storage-types.js';
import { checkChoice, checkDuration, checkFlag, checkInteger, checkKey, checkLease, checkLimit, checkObject } from './value-checks.js';
import { checkPattern, checkQueue, checkText, fitsUtf8, ID_PATTERN, NAME_PATTERN, QUEUE_PATTERN } from './value-checks.js';
import { refuseUnknownOptions, SCHEDULE_PATTERN, TYPE_PATTERN } from './value-checks.js';

/** Matches the result of `endCursorText`. */
const END_CURSOR_PATTERN = /^-?[0-9]{1,16}:[A-Za-z0-9_.:-]{1,128}$/;

export function checkTransaction(capabilities: StorageCapabilities, transaction: Transaction | undefined): void {
  if (transaction === undefined) return;
  requireCapability(capabilities, 'transactions', 'transaction');
  if (typeof transaction?.query === 'function') return;
  throw new InvalidArgumentError('transaction', 'must come from Knex, Kysely, Drizzle or Prisma, or have a query(text, values) method');
}

export function checkClaim(capabilities: StorageCapabilities, request: ClaimRequest): void {
  checkQueue(request.queue);
  checkLimit('limit', request.limit, LIMITS.claim);
  if (typeof request.owner !== 'string') throw new InvalidArgumentError('owner', 'must be a string');
  checkDuration('leaseMs', request.leaseMs, 1);
  if (request.waitMs !== undefined) checkDuration('waitMs', request.waitMs);
  const { rate, types, maxActive } = request;
  if (types !== undefined) checkTypes(types);
  if (request.holder !== undefined) checkHolder(request.holder);
  if (maxActive !== undefined) {
    checkLimit('maxActive', maxActive, LIMITS.maxActive);
    requireCapability(capabilities, 'groups', 'maxActive');
  }
  if (rate === undefined) return;
  checkObject('rate', rate);
  checkInteger('rate.jobs', rate.jobs, 1, LIMITS.rateJobs);
  checkInteger('rate.perMs', rate.perMs, 1, LIMITS.ratePerMs);
}

function checkHolder(holder: LeaseHolder): void {
  if (!Array.isArray(holder) || holder.length !== 2) throw new InvalidArgumentError('holder', 'must be [key, leaseMs]');
  checkKey('holder.key', holder[0]);
  checkDuration('holder.leaseMs', holder[1]);
}

function checkTypes(types: readonly string[]): void {
  if (!Array.isArray(types) || types.length === 0 || types.length > LIMITS.claimTypes) {
    throw new InvalidArgumentError('types', `must be an array of 1..${LIMITS.claimTypes} types`);
  }
  types.forEach((type: string, i) => checkPattern(`types[${i}]`, type, TYPE_PATTERN));
}

export function checkExtend(requests: readonly ExtendRequest[], leaseMs: number): void {
  checkDuration('leaseMs', leaseMs, 1);
  for (const { lease, progress, log } of requests) {
    checkLease(lease);
    if (progress !== undefined && !(typeof progress.percent === 'number' && progress.percent >= 0 && progress.percent <= 100)) {
      throw new InvalidArgumentError('progress', 'percent must be a number 0..100');
    }
    if (progress?.note != null) checkText('progress', progress.note);
    log?.forEach((line) => checkText('log', line));
  }
}

/** Returns the latest log lines, each truncated to the limit. */
export function keptLogLines(lines: readonly string[]): string[] {
  return lines.slice(-LIMITS.logLines).map((line) => line.slice(0, LIMITS.logLine).toWellFormed());
}

export function checkNack(disposition: NackDisposition): void {
  if ('retryInMs' in disposition) checkDuration('retryInMs', disposition.retryInMs);
  else if (disposition.dead !== true) throw new InvalidArgumentError('disposition', 'must be {retryInMs} or {dead: true}');
}

/** Rejects an unknown code. The message is only read by people, so it is truncated and made well-formed instead of being rejected. */
export function checkError(error: JobError): JobError {
  checkChoice('error.code', error.code, JOB_ERROR_CODES);
  const message = ownString(shortenMessage(String(error.message)).toWellFormed());
  return error.place ? { code: error.code, message, place: shortenLocation(String(error.place)) } : { code: error.code, message };
}

/** Removes the middle of a long message, because the cause is often in its last line, as in a Python traceback. */
function shortenMessage(message: string): string {
  if (message.length <= LIMITS.errorMessage) return message;
  const start = `${message.slice(0, LIMITS.errorMessage / 2)} [...] `;
  return start + message.slice(start.length - LIMITS.errorMessage);
}

/** Returns a single line that fits the limit without splitting a character. */
function shortenLocation(location: string): string {
  const line = location.replace(/\p{Cc}/gu, ' ').toWellFormed();
  return ownString(line.slice(0, new TextEncoder().encodeInto(line, new Uint8Array(LIMITS.placeBytes)).read));
}

export function checkSave({ largeSaves }: StorageCapabilities, name: string, text: string): void {
  checkPattern('name', name, NAME_PATTERN);
  checkText('text', text);
  const maxBytes = largeSaves ? LIMITS.largeSavedBytes : LIMITS.savedBytes;
  if (!fitsUtf8(text, maxBytes)) throw new InvalidArgumentError('text', `must not exceed ${maxBytes} bytes as UTF-8`);
}

/** Returns true if the string is small enough for a child's outcome, and for a step's value on every adapter. */
export function fitsSavedValue(text: string): boolean {
  return fitsUtf8(text, LIMITS.savedBytes);
}

export function checkSavedQuery(query: SavedQuery): Required<SavedQuery> {
  checkObject('query', query);
  const { of, prefix = '', cursor = '', limit = 100, maxBytes = LIMITS.largeSavedBytes } = query;
  checkInteger('maxBytes', maxBytes, 4096);
  if (prefix !== '') checkPattern('prefix', prefix, NAME_PATTERN);
  if (cursor !== '') checkPattern('cursor', cursor, NAME_PATTERN);
  return { of: checkChoice('of', of, SAVED_KINDS), prefix, cursor, limit: checkLimit('limit', limit, LIMITS.list), maxBytes };
}

export function checkList({ lastEndedFirst }: StorageCapabilities, query: ListQuery): void {
  if (query.state !== undefined) checkChoice('state', query.state, JOB_STATES);
  if (query.states !== undefined) {
    if (query.state !== undefined) throw new InvalidArgumentError('states', 'cannot be combined with state');
    if (!Array.isArray(query.states) || query.states.length === 0) throw new InvalidArgumentError('states', 'must be a non-empty array');
    for (const state of query.states) checkChoice('states', state, JOB_STATES);
  }
  if (query.queue !== undefined) checkQueue(query.queue);
  if (query.type !== undefined) checkPattern('type', query.type, TYPE_PATTERN);
  if (query.limit !== undefined) checkLimit('limit', query.limit, LIMITS.list);
  if (query.order !== undefined && !['oldest', 'newest', 'ended'].includes(query.order)) {
    throw new InvalidArgumentError('order', 'must be oldest, newest or ended');
  }
  if (query.order === 'ended' && query.state !== 'done' && query.state !== 'dead' && query.state !== 'cancelled') {
    throw new InvalidArgumentError('order', 'ended needs the state done, dead or cancelled, in the option state');
  }
  const cursorPattern = lastEndedFirst && query.order === 'ended' ? END_CURSOR_PATTERN : ID_PATTERN;
  if (query.cursor !== undefined) checkPattern('cursor', query.cursor, cursorPattern);
  if (query.beforeId !== undefined) {
    checkPattern('beforeId', query.beforeId, /^[!-~]{1,256}$/);
    if ((query.order ?? 'oldest') !== 'oldest') throw new InvalidArgumentError('beforeId', 'requires the order oldest');
  }
  checkFlag('logs', query.logs);
  if (query.outline !== undefined) checkChoice('outline', query.outline, ['plain', 'withError']);
  if (query.patienceMs !== undefined) checkDuration('patienceMs', query.patienceMs);
  if (query.maxBytes !== undefined) checkInteger('maxBytes', query.maxBytes, 1);
  checkFilters(query);
}

function checkFilters(filters: JobFilters): void {
  if (filters.meta !== undefined) {
    checkMeta(filters.meta);
    for (const [name, value] of Object.entries(filters.meta)) checkText(`meta.${name}`, value);
  }
  for (const field of ['group', 'uniqueKey', 'dedupeKey'] as const) if (filters[field] !== undefined) checkKey(field, filters[field]);
  for (const field of ['createdFrom', 'createdBefore'] as const) {
    if (filters[field] !== undefined) checkInteger(field, filters[field], 0);
  }
}

export function checkRemove(capabilities: StorageCapabilities, remove: boolean | undefined): boolean {
  if (!checkFlag('remove', remove)) return false;
  requireCapability(capabilities, 'retention', 'remove');
  return true;
}

/** Returns the states in which the job is deleted. */
export function checkDelete(options: DeleteOptions): readonly JobState[] {
  checkObject('options', options);
  return checkStates(options.states) ?? JOB_STATES;
}

export function checkStates(states: readonly JobState[] | undefined): readonly JobState[] | undefined {
  if (states === undefined) return undefined;
  if (!Array.isArray(states) || states.length === 0) throw new InvalidArgumentError('states', 'must be a non-empty array');
  return states.map((state: JobState, i) => checkChoice(`states[${i}]`, state, JOB_STATES));
}

export function checkUpdate(update: JobUpdate): JobUpdate {
  checkObject('update', update);
  const { payload, priority, runAt, ...others } = update;
  refuseUnknownOptions('an update', others);
  if (payload !== undefined) checkText('payload', payload);
  if (priority !== undefined) checkInteger('priority', priority, 0, 9);
  if (runAt !== undefined) checkInteger('runAt', runAt, 0);
  if ((payload ?? priority ?? runAt) === undefined) throw new InvalidArgumentError('update', 'must have a payload, a priority or a runAt');
  return { payload, priority, runAt };
}

export function checkPrune(capabilities: StorageCapabilities, policy: PrunePolicy): void {
  checkRetention(capabilities, '', policy);
  if (policy.queues === undefined) return;
  checkObject('queues', policy.queues);
  for (const [queue, limits] of Object.entries(policy.queues)) {
    requireCapability(capabilities, 'queueRetention', 'queues');
    checkPattern('queues', queue, QUEUE_PATTERN);
    checkObject(`queues.${queue}`, limits);
    checkRetention(capabilities, `queues.${queue}.`, limits);
  }
}

function checkRetention(capabilities: StorageCapabilities, prefix: string, limits: PrunePolicy): void {
  checkDuration(`${prefix}keepFinishedMs`, limits.keepFinishedMs);
  checkInteger(`${prefix}keepFinished`, limits.keepFinished, 0);
  checkDuration(`${prefix}keepDeadMs`, limits.keepDeadMs);
  if (checkInteger(`${prefix}keepDead`, limits.keepDead ?? 0, 0) > 0) requireCapability(capabilities, 'retention', `${prefix}keepDead`);
}

export function checkScheduleQuery({ name, dueBy, after, limit }: ScheduleQuery): void {
  if (name !== undefined) checkPattern('name', name, SCHEDULE_PATTERN);
  if (after !== undefined) checkPattern('after', after, SCHEDULE_PATTERN);
  if (limit !== undefined) checkLimit('limit', limit, LIMITS.list);
  if (dueBy !== undefined) checkInteger('dueBy', dueBy, 0);
}

export function checkScheduleChange(capabilities: StorageCapabilities, { name, expected, next, isExtended }: ScheduleChange): void {
  checkPattern('name', name, capabilities.manySchedules ? SCHEDULE_PATTERN : QUEUE_PATTERN);
  checkFlag('isExtended', isExtended);
  if (expected !== null) checkScheduleText('expected', expected);
  if (next === null && expected === null) throw new InvalidArgumentError('expected', 'must be the text of the schedule to delete');
  if (next === null) return;
  checkScheduleText('next.text', next.text);
  if (next.dueAt !== null) checkInteger('next.dueAt', next.dueAt, 0);
}

function checkScheduleText(field: string, text: string): void {
  checkText(field, text, LIMITS.scheduleText);
  if (text === '') throw new InvalidArgumentError(field, 'must not be empty');
}

/** Returns true if the change stores a schedule with options or a name that version 0.2.0 did not store, so that the storage must raise its format. */
export function isExtendedSchedule({ name, next, isExtended = false }: ScheduleChange): boolean {
  return next !== null && (isExtended || !QUEUE_PATTERN.test(name));
}

/** Creates the error with which an adapter rejects a new schedule when the limit has been reached. */
export function tooManySchedules(limit: number = LIMITS.schedules): InvalidArgumentError {
  return new InvalidArgumentError('name', `cannot be added, because the limit of ${limit} schedules has been reached`);
}

/** Returns how long the released job is delayed, or the timeout of its wait. */
export function checkRelease(capabilities: StorageCapabilities, options: ReleaseOptions): number {
  const { inMs, forChildren, forOthers, forSignal, holdGroup } = options;
  if (checkFlag('forChildren', forChildren)) requireCapability(capabilities, 'children', 'forChildren');
  if (checkFlag('holdGroup', holdGroup)) requireCapability(capabilities, 'groupHolds', 'holdGroup');
  if (forSignal !== undefined) {
    checkObject('forSignal', forSignal);
    requireCapability(capabilities, 'signals', 'forSignal');
  }
  const isWait = forChildren === true || forSignal !== undefined;
  if (isWait && holdGroup) throw new InvalidArgumentError('holdGroup', 'cannot be combined with forChildren or forSignal');
  if (checkFlag('forOthers', forOthers) && (isWait || holdGroup)) {
    throw new InvalidArgumentError('forOthers', 'cannot be combined with forChildren, forSignal or holdGroup');
  }
  return checkDuration('inMs', inMs ?? (isWait ? LIMITS.durationMs : 0));
}
