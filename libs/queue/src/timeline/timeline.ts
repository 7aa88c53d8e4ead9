// Reconstructs what happened to a job from its record, its saved values and its signals. Nothing is stored for the timeline alone.
import { LIMITS, type JobRecord, type RecordedError, type StorageAdapter, type StoredSignal } from '@orchd/storage';
import { childProgress } from './child-progress.js';
import { parseStored } from '../job/job.js';
import { savedValues } from '../saved/saved-values.js';
import { readStep, withoutReserved, type SavedFailure, type StoredKind } from '../saved/step-format.js';
import { readNote, type StepNote } from '../saved/step-note.js';
import type { Timeline, TimelineChildren, TimelineEntry, TimelineKind, TimelineStatus } from './timeline-types.js';
import { WAIT_CHANGE_SIGNAL } from '../saved/wait-changes.js';

/** Shorter delays and waits for a worker are left out. */
const MIN_GAP_MS = 1000;
const MAX_VALUE_LENGTH = 8192;
/** A wait without a timeout is stored with one of 100 years. */
const NO_TIMEOUT_MS = LIMITS.durationMs / 2;
const WAITS: readonly string[] = ['sleep', 'children', 'signal'];

interface Saved {
  readonly kind: Exclude<StoredKind, 'attempts' | 'version'>;
  readonly name: string;
  readonly value: unknown;
  readonly isLarge: boolean;
  readonly note: StepNote | undefined;
}

/** The fields of the three kinds of waits. `starts` is present if the job was released for the wait. */
type WaitValue = Partial<Record<'count' | 'until' | 'epoch' | 'starts' | 'seq' | 'at', number>> &
  Pick<TimelineEntry, 'signal' | 'value' | 'omitted'> & { readonly timedOut?: boolean };

/** A delivery of which a trace is left. */
type Claim = Pick<StepNote, 'claimedAt' | 'queuedMs' | 'attempt'>;

interface History {
  readonly job: JobRecord;
  /** Both lists are ordered by time. */
  readonly claims: readonly Claim[];
  readonly errors: readonly RecordedError[];
}

/** Resolves with the timeline for `QueueService.timeline`. */
export async function readTimeline(storage: StorageAdapter, id: string): Promise<Timeline | null> {
  const job = await storage.get(id);
  if (job === null) return null;
  const saved = await readSaved(storage, id);
  const calls = saved.filter(({ kind }) => kind === 'children').map((call) => [call.name, waitValue(call).count ?? 0] as const);
  const [children, signals] = await Promise.all([
    childProgress(storage, job, new Map(calls)),
    storage.capabilities.signals ? storage.signals(id, { brief: true, limit: LIMITS.signals }) : [],
  ]);
  const history = { job, claims: claimsOf(job, saved), errors: [...(job.earlierErrors ?? []), ...(job.error ? [job.error] : [])] };
  const attempts = attemptEntries(history);
  const steps = saved.map((step) => (WAITS.includes(step.kind) ? waitEntry(history, step, children.get(step.name)) : stepEntry(step)));
  const before = children.has(null) ? [requestChildrenEntry(history, children.get(null)!, steps)] : [];
  const known = [...before, ...steps];
  const entries: TimelineEntry[] = [
    { kind: 'enqueued', status: 'done', startedAt: job.createdAt, finishedAt: job.createdAt },
    ...before,
    ...gapEntries(history, known),
    ...attempts,
    ...steps.filter(({ startedAt }) => startedAt === null),
    ...signals.filter(({ name }) => name !== WAIT_CHANGE_SIGNAL).map((signal) => receivedEntry(signal, saved)),
    ...steps.filter(({ startedAt }) => startedAt !== null),
    ...(known.some(({ status }) => status === 'waiting') ? [] : await currentWait(storage, job)),
  ];
  // The sort is stable, so entries of the same millisecond keep the order above.
  const untimed = attempts[0]?.startedAt ?? attempts[0]?.finishedAt ?? job.createdAt;
  const position = ({ startedAt, finishedAt }: TimelineEntry): number => startedAt ?? finishedAt ?? untimed;
  return { entries: entries.sort((a, b) => position(a) - position(b)) };
}

/** Resolves with the saved values in the order in which they started. A forgotten failure is left out. */
async function readSaved(storage: StorageAdapter, id: string): Promise<Saved[]> {
  if (!storage.capabilities.steps) return [];
  const saved: Saved[] = [];
  for await (const page of savedValues(storage, id, { of: 'steps' })) {
    for (const { name: key, text, note } of withoutReserved(page)) {
      const { kind, name, json } = readStep(key, text ?? '');
      if ((kind === 'failure' && json === '') || kind === 'attempts' || kind === 'version') continue;
      const isLarge = json.length > MAX_VALUE_LENGTH && (kind === 'step' || kind === 'cursor');
      saved.push({ kind, name, value: json === '' || isLarge ? undefined : parseStored(json), isLarge, note: readNote(note) });
    }
  }
  return saved.sort((a, b) => (a.note?.startedAt ?? 0) - (b.note?.startedAt ?? 0) || (a.note?.order ?? 0) - (b.note?.order ?? 0));
}

function waitValue({ value }: Saved): WaitValue {
  return Object(value) as WaitValue;
}

function claimsOf(job: JobRecord, saved: readonly Saved[]): Claim[] {
  const claims = new Map<number, Claim>(saved.flatMap(({ note }) => (note ? [[note.claimedAt, note]] : [])));
  const { startedAt, runAt, attempts } = job;
  if (startedAt !== null && !claims.has(startedAt)) {
    const attempt = hasJustFailed(job) && !isRequeue(job.error!) ? attempts : attempts + 1;
    claims.set(startedAt, { claimedAt: startedAt, queuedMs: Math.max(0, startedAt - runAt), attempt });
  }
  return [...claims.values()].sort((a, b) => a.claimedAt - b.claimedAt);
}

function hasJustFailed({ state, error, startedAt }: JobRecord): boolean {
  return state !== 'active' && state !== 'done' && error !== null && error.at >= (startedAt ?? 0);
}

/** A lost worker records an error without using an attempt. */
function isRequeue({ code }: RecordedError): boolean {
  return code === 'hung' || code === 'lease_expired';
}

/** The errors divide the job's life into attempts. They are numbered backward, because a retry resets the counter and old errors are dropped. */
function attemptEntries({ job, claims, errors }: History): TimelineEntry[] {
  const startOf = (attempt: number, from = 0, to = Infinity): number | null =>
    claims.find((claim) => claim.claimedAt >= from && claim.claimedAt <= to && (attempt < 1 || claim.attempt === attempt))?.claimedAt ??
    null;
  const entries = errors.map((error, i): TimelineEntry => {
    const failedSince = errors.slice(i).filter((later) => !isRequeue(later)).length;
    const attempt = job.attempts - failedSince + 1;
    const times = { startedAt: startOf(attempt, errors[i - 1]?.at, error.at), finishedAt: error.at };
    return { kind: 'attempt', status: 'failed', ...times, ...(attempt > 0 && { attempt }), error: error.message, place: error.place };
  });
  if (job.starts === 0 || hasJustFailed(job)) return entries;
  const attempt = job.attempts + 1;
  const status = job.state === 'done' || job.state === 'cancelled' ? job.state : 'running';
  return [...entries, { kind: 'attempt', status, startedAt: startOf(attempt, job.error?.at), finishedAt: job.finishedAt, attempt }];
}

function stepEntry({ kind, name, value, isLarge, note }: Saved): TimelineEntry {
  const common = { name, startedAt: note?.startedAt ?? null, finishedAt: note?.savedAt ?? null };
  if (kind === 'failure') return { kind: 'step', status: 'failed', ...common, error: (value as SavedFailure).error.message };
  return { kind, status: 'done', ...common, ...(isLarge ? { omitted: true } : { value }) };
}

function waitEntry(history: History, saved: Saved, children: TimelineChildren | undefined): TimelineEntry {
  const { job } = history;
  const { name, note } = saved;
  const kind = saved.kind as TimelineKind;
  const { until = Infinity, epoch, starts, signal, at, value, omitted, timedOut } = waitValue(saved);
  const common = { kind, name, ...(kind === 'signal' && { signal, value, omitted }), ...(kind === 'children' && { children }) };
  // Versions before 0.5.0 saved no epoch. A retry resets `starts`, so their waits from before a retry are recognized by their time.
  const isLatest =
    (epoch === undefined ? starts === job.starts && until >= (job.startedAt ?? 0) : epoch === job.epoch) && !hasJustFailed(job);
  const startedAt = note?.startedAt ?? (isLatest ? job.startedAt : null);
  if (isLatest && job.state === 'delayed' && (job.waitsFor ?? 'sleep') === kind) return { ...common, ...waitingSince(startedAt, job) };
  const isEnqueueing = kind === 'children' && until === Infinity && job.state === 'active';
  if (isEnqueueing) return { ...common, status: 'running', startedAt, finishedAt: null };

  let status: TimelineStatus = timedOut || (children?.open ?? 0) > 0 ? 'timed_out' : 'done';
  if (isLatest && job.state === 'cancelled') status = 'cancelled';
  if (startedAt === null) return { ...common, status, startedAt, finishedAt: null };
  // The delivery after a wait usually saves nothing for it, so the wait finished when the job was next due.
  const wokenAt = starts === undefined && note ? note.savedAt : nextActivity(history, note?.claimedAt ?? startedAt);
  return { ...common, status, startedAt, finishedAt: Math.max(startedAt, Math.min(at ?? Infinity, until, wokenAt)) };
}

/** The children that the job was enqueued with, which it awaits before its first start. */
function requestChildrenEntry(history: History, children: TimelineChildren, steps: readonly TimelineEntry[]): TimelineEntry {
  const { job } = history;
  const isWaiting = job.waitsFor === 'children' && !steps.some(({ status }) => status === 'waiting');
  if (isWaiting) return { kind: 'children', ...waitingSince(job.createdAt, job), children };
  let status: TimelineStatus = children.open > 0 ? 'timed_out' : 'done';
  if (job.state === 'cancelled' && job.starts === 0) status = 'cancelled';
  return { kind: 'children', status, startedAt: job.createdAt, finishedAt: nextActivity(history, job.createdAt - 1), children };
}

/** The first known time after `time` at which the job was due, failed or finished. */
function nextActivity({ job, claims, errors }: History, time: number): number {
  const dueTimes = claims.filter(({ claimedAt }) => claimedAt > time).map(({ claimedAt, queuedMs }) => claimedAt - queuedMs);
  return Math.min(...dueTimes, ...errors.map(({ at }) => at).filter((at) => at > time), job.finishedAt ?? job.runAt);
}

function waitingSince(startedAt: number | null, { runAt, createdAt }: JobRecord): Omit<TimelineEntry, 'kind'> {
  return { status: 'waiting', startedAt, finishedAt: null, ...(runAt - createdAt < NO_TIMEOUT_MS && { until: runAt }) };
}

function receivedEntry({ name: signal, seq, at }: StoredSignal, saved: readonly Saved[]): TimelineEntry {
  const wait = saved.find((step) => step.kind === 'signal' && waitValue(step).seq === seq);
  return { kind: 'received', status: wait ? 'done' : 'not_taken', name: wait?.name, signal, startedAt: at, finishedAt: at };
}

/** Explains the time before each known claim that no step or wait accounts for. */
function gapEntries({ job, claims, errors }: History, steps: readonly TimelineEntry[]): TimelineEntry[] {
  const waits = steps.filter(({ kind, name }) => WAITS.includes(kind) && name !== undefined).length;
  const activity = [job.createdAt, ...errors.map(({ at }) => at), ...steps.map(({ finishedAt }) => finishedAt ?? Infinity)];
  const isFullyTimed = steps.every(({ startedAt }) => startedAt !== null);
  return claims.flatMap(({ claimedAt, queuedMs }, i) => {
    const dueAt = claimedAt - queuedMs;
    const idleAt = Math.max(claims[i - 1]?.claimedAt ?? job.createdAt, ...activity.filter((at) => at < claimedAt || at === dueAt));
    const gaps: TimelineEntry[] = [];
    const add = (kind: TimelineKind, reason: TimelineEntry['reason'], startedAt: number, finishedAt: number): void => {
      if (reason && finishedAt - startedAt >= MIN_GAP_MS) gaps.push({ kind, status: 'done', reason, startedAt, finishedAt });
    };
    if (errors.some(({ at }) => at === idleAt)) add('delayed', 'retry', idleAt, dueAt);
    else if (isFullyTimed && job.releases > waits) add('delayed', 'released', idleAt, dueAt);
    else if (isFullyTimed && i === 0) add('delayed', 'scheduled', idleAt, dueAt);
    add('queued', job.group ? 'group' : 'worker', Math.max(idleAt, dueAt), claimedAt);
    return gaps;
  });
}

/** What a job is waiting for, unless it is in a sleep or waits for children or a signal. */
async function currentWait(storage: StorageAdapter, job: JobRecord): Promise<TimelineEntry[]> {
  const { state, waitsFor, group, startedAt, createdAt, runAt } = job;
  const lastAt = Math.max(createdAt, startedAt ?? 0, job.error?.at ?? 0);
  const queued = { kind: 'queued', status: 'waiting', startedAt: Math.max(lastAt, runAt), finishedAt: null } as const;
  if (state === 'ready') return [{ ...queued, reason: 'worker' }];
  if (state !== 'delayed') return [];
  if (waitsFor === 'group') {
    const hold = storage.capabilities.groupHolds ? (await storage.groups(job.queue, { key: group!.key })).groups[0]?.hold : null;
    return [{ ...queued, reason: hold?.reason ?? 'group', ...(hold && hold.until - createdAt < NO_TIMEOUT_MS && { until: hold.until }) }];
  }
  // A client of the storage can start such a wait without saving a step.
  if (waitsFor !== undefined) return [{ kind: waitsFor, signal: job.awaitedSignal, ...waitingSince(lastAt, job) }];
  const reason = job.starts === 0 ? 'scheduled' : hasJustFailed(job) ? 'retry' : 'released';
  return [{ kind: 'delayed', reason, ...waitingSince(lastAt, job) }];
}
