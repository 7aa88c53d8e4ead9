import {
  DEFAULT_BACKOFF,
  OrchdError,
  type JobErrorCode,
  type JobMeta,
  type JobProgress,
  type JobState,
  type Lease,
} from '../../contract/index.js';
import {
  JobEntry,
  keysOf,
  KnownOptions,
  type JobKeys,
  type JobOptions,
  type SettleMark,
  type SettleVerb,
} from '../../job-table/job-entry.js';
import type { JobEvent, SettleEvent } from '../../job-table/job-event.js';

/*
 * Each event is one line: a JSON array whose first element is a letter for its kind. FORMAT.md lists them all. This is the hot path, and
 * ids, queues and types need no escaping (R13), so most lines are built without JSON.stringify.
 */

/** Separates a job's array from its payload. JSON always escapes tabs, so the array contains none. */
const PAYLOAD_MARK = '\t';
/** The array holds one of these in place of the payload. The payload follows unchanged, or as JSON if it contains a line feed. */
const PLAIN = 0;
const IN_JSON = 1;
const PAYLOAD_AT = 4;
/** V8 copies slices that are shorter than this. A longer slice keeps the whole original string in memory. */
const SLICE_LENGTH = 13;

export function encodeEvent(event: JobEvent): string {
  switch (event.kind) {
    case 'put':
      return encodeJob(event.entry);
    case 'claim':
      return `["c",${event.at},${encodeLeases(event.leases)}]\n`;
    case 'settle':
      return encodeSettle(event);
    case 'promote':
      return `["d",${event.turn},${encodeLeases(event.leases)}]\n`;
    case 'cancel':
      return `["x","${event.id}",${event.epoch},${event.at},${round(event.mono)}]\n`;
    case 'redrive':
      return `["r","${event.id}",${event.epoch},${event.at},${event.turn}]\n`;
    case 'progress':
      return `["n","${event.id}",${event.epoch},${JSON.stringify(event.progress)},${JSON.stringify(event.log)}]\n`;
    case 'prune':
      return `["p",["${event.ids.join('","')}"]]\n`;
    case 'pause':
      return `["q",${JSON.stringify(event.queues)}]\n`;
    case 'schedule':
      return `${JSON.stringify(event.next === null ? ['k', event.name] : ['k', event.name, event.next.text, event.next.dueAt])}\n`;
    case 'clock':
      return `["t",${round(event.mono)},${event.turn},${event.floor}]\n`;
  }
}

function encodeLeases(leases: readonly Lease[]): string {
  return `[${leases.map((lease) => `"${lease.id}",${lease.epoch}`).join(',')}]`;
}

/**
 * Encodes a whole job. Its history is included only if the job has been ready or delivered. The payload is not quoted, because quoting and
 * parsing it would take longer than everything else.
 */
export function encodeJob(entry: JobEntry): string {
  const { keys, timer, payload } = entry;
  const options = textOf(entry.options);
  const form = payload.includes('\n') ? IN_JSON : PLAIN;
  if (isNew(entry) && form === PLAIN)
    return `["j","${entry.id}${options.newLead}${entry.createdAt},${entry.runAt}${options.newTail}${payload}\n`;
  const delay = timer === null ? '0,0' : `${timer.delayMs},${timer.isInstant ? 1 : 0}`;
  const key = keys === null ? '' : `,${encodeKeys(keys)}`;
  const past = entry.turn === 0 && entry.detail === null ? '' : `${keys === null ? ',0' : ''},${encodePast(entry)}`;
  return (
    `["j","${entry.id}${options.first}${form}${options.second}${entry.state}",` +
    `${entry.createdAt},${entry.runAt},${delay}${options.third}${key}${past}]` +
    `${PAYLOAD_MARK}${form === PLAIN ? payload : JSON.stringify(payload)}\n`
  );
}

/**
 * Returns the length of a job's record in UTF-8. It measures only the payload if it can, because measuring the whole record makes V8
 * flatten the string. That raises the CPU time of a 10 KB enqueue from 24 to 35 µs.
 */
export function recordBytes({ keys, detail, payload }: JobEntry, record: string): number {
  const isPlain = keys === null && detail === null && !payload.includes('\n');
  return isPlain ? record.length - payload.length + Buffer.byteLength(payload) : Buffer.byteLength(record);
}

/** Most records are of a job that was just enqueued and is ready. */
function isNew({ keys, timer, detail, turn, state }: JobEntry): boolean {
  return keys === null && timer === null && detail === null && turn === 0 && state === 'ready';
}

/** The parts of a record that all jobs with the same options share. `newLead` and `newTail` are for a new job. */
interface OptionsText {
  readonly first: string;
  readonly second: string;
  readonly third: string;
  readonly newLead: string;
  readonly newTail: string;
}

const MOST_TEXTS = 100;
const texts = new Map<JobOptions, OptionsText>();

/** The result is cached, because building it for each record would take an eighth of a large enqueue (0.14 of 1.1 µs per job). */
function textOf(options: JobOptions): OptionsText {
  const known = texts.get(options);
  if (known !== undefined) return known;
  const { queue, type, priority, maxAttempts, maxRequeues, timeoutMs, backoff } = options;
  const bounds = backoff === DEFAULT_BACKOFF ? '0,0,0' : `1,${backoff.baseMs},${backoff.capMs}`;
  const [first, second] = [`","${queue}","${type}",`, `,${priority},"`];
  const third = `,${maxAttempts},${maxRequeues},${timeoutMs},${bounds}`;
  const text = {
    first: copied(first),
    second,
    third: copied(third),
    newLead: copied(`${first}${PLAIN}${second}ready",`),
    newTail: copied(`,0,0${third}]${PAYLOAD_MARK}`),
  };
  if (texts.size === MOST_TEXTS) texts.clear();
  texts.set(options, text);
  return text;
}

function encodeKeys({ dedupeKey, fingerprint, meta }: JobKeys): string {
  return JSON.stringify(meta === undefined ? [dedupeKey, fingerprint] : [dedupeKey, fingerprint, meta]);
}

function encodePast(entry: JobEntry): string {
  const { epoch, turn, detail } = entry;
  if (detail === null) return JSON.stringify([epoch, 0, 0, 0, 0, turn]);
  const { starts, attempts, requeues, releases } = detail;
  const counters = [epoch, starts, attempts, requeues, releases, turn];
  const { cancelRequested, startedAt, finishedAt, finishedMono, progress, log, result, error, mark, earlierErrors } = detail;
  const rest = [cancelRequested, startedAt, finishedAt, round(finishedMono), progress, log, result, error, mark];
  return JSON.stringify(earlierErrors === null ? [...counters, ...rest] : [...counters, ...rest, earlierErrors]);
}

function encodeSettle(event: SettleEvent): string {
  const { verb, id, epoch, nextEpoch, to, at, delayMs, result, error, digest, turn } = event;
  const mono = round(event.mono);
  if (verb === 'ack' && to === 'done') {
    return `["a","${id}",${epoch},${at},${mono},${digest}${result === null ? '' : `,${JSON.stringify(result)}`}]\n`;
  }
  const reason = error === null ? '' : `,"${error.code}",${JSON.stringify(error.message)}`;
  const place = error?.place === undefined ? '' : `,${JSON.stringify(error.place)}`;
  return `["s","${verb}","${id}",${epoch},${nextEpoch},"${to}",${at},${mono},${delayMs},${digest},${turn}${reason}${place}]\n`;
}

/** Throws `storage_damaged` for a line that it cannot decode. */
export class RecordDecoder {
  readonly #options = new KnownOptions();

  constructor() {
    // V8 optimizes the layout of entries for small epochs until it sees a large one. Entries created before that would be converted during
    // their first claim, at 4 µs each.
    const options = { queue: '', type: '', priority: 0, maxAttempts: 0, maxRequeues: 0, timeoutMs: 0, backoff: DEFAULT_BACKOFF };
    new JobEntry('', options, '', 0, 0, null).epoch = Number.MAX_SAFE_INTEGER;
  }

  decode(line: string): JobEvent {
    const fields = fieldsOf(line);
    switch (fields[0]) {
      case 'j':
        return { kind: 'put', entry: this.#job(fields) };
      case 'c':
        return { kind: 'claim', at: fields[1] as number, leases: leases(fields[2] as (string | number)[]) };
      case 'a':
        return ackEvent(fields);
      case 's':
        return settleEvent(fields);
      case 'd':
        return { kind: 'promote', turn: fields[1] as number, leases: leases(fields[2] as (string | number)[]) };
      case 'x':
        return { kind: 'cancel', id: fields[1] as string, epoch: fields[2] as number, at: fields[3] as number, mono: fields[4] as number };
      case 'r':
        return { kind: 'redrive', id: fields[1] as string, epoch: fields[2] as number, at: fields[3] as number, turn: fields[4] as number };
      case 'n':
        return {
          kind: 'progress',
          id: fields[1] as string,
          epoch: fields[2] as number,
          progress: fields[3] as JobProgress | null,
          log: fields[4] as string[],
        };
      case 'p':
        return { kind: 'prune', ids: fields[1] as string[] };
      case 'q':
        return { kind: 'pause', queues: fields[1] as string[] };
      case 'k': {
        const [, name, text, dueAt = null] = fields as [string, string, string?, (number | null)?];
        return { kind: 'schedule', name, next: text === undefined ? null : { text, dueAt } };
      }
      case 't':
        return { kind: 'clock', mono: fields[1] as number, turn: fields[2] as number, floor: fields[3] as number };
      default:
        throw unreadable(`its kind, ${String(fields[0]).slice(0, 8)}, is unknown: a newer orchd may have written it`);
    }
  }

  #job(fields: unknown[]): JobEntry {
    const [, id, queue, type, payload, priority, state, createdAt, runAt, delayMs, instant, maxAttempts, maxRequeues, timeoutMs] =
      fields as [string, string, string, string, string, number, JobState, number, number, number, number, number, number, number];
    const [custom, baseMs, capMs, keys, past] = fields.slice(14) as [
      number,
      number,
      number,
      [string | null, string | null, JobMeta?] | 0 | undefined,
      Past | undefined,
    ];
    const backoff = custom === 0 ? DEFAULT_BACKOFF : { baseMs, capMs };
    const options = this.#options.of({ queue, type, priority, maxAttempts, maxRequeues, timeoutMs, backoff });
    const named = keys ? keysOf({ dedupeKey: keys[0], fingerprint: keys[1], meta: Object.freeze(keys[2]) }) : null;
    const entry = new JobEntry(id, options, payload, createdAt, runAt, named);
    entry.state = state;
    if (state === 'delayed') entry.setTimer(0, delayMs, instant === 1);
    if (past !== undefined) restorePast(entry, past);
    return entry;
  }
}

type Counters = [epoch: number, starts: number, attempts: number, requeues: number, releases: number, turn: number];
type Past = [...Counters, ...unknown[]];

function restorePast(entry: JobEntry, past: Past): void {
  const [epoch, starts, attempts, requeues, releases, turn] = past;
  Object.assign(entry, { epoch, turn });
  if (past.length === 6) return;
  const [cancelRequested, startedAt, finishedAt, finishedMono, progress, log, result, error, mark, earlierErrors = null] = past.slice(6);
  Object.assign(entry.ensureDetail(), {
    starts,
    attempts,
    requeues,
    releases,
    cancelRequested,
    startedAt,
    finishedAt,
    finishedMono,
    progress,
    log,
    result,
    error,
    mark: mark as SettleMark,
    earlierErrors,
  });
}

function ackEvent(fields: unknown[]): SettleEvent {
  const [, id, epoch, at, mono, digest, result = null] = fields as [string, string, number, number, number, number, string | undefined];
  return {
    kind: 'settle',
    verb: 'ack',
    id,
    epoch,
    nextEpoch: epoch,
    to: 'done',
    at,
    mono,
    delayMs: 0,
    result,
    error: null,
    digest,
    turn: 0,
  };
}

function settleEvent(fields: unknown[]): SettleEvent {
  const [, verb, id, epoch, nextEpoch, to, at, mono, delayMs, digest, turn, code, message = '', place] = fields as [
    string,
    SettleVerb,
    string,
    number,
    number,
    JobState,
    number,
    number,
    number,
    number | null,
    number,
    JobErrorCode | undefined,
    string | undefined,
    string | undefined,
  ];
  const error = code === undefined ? null : { code, message, ...(place !== undefined && { place }) };
  return { kind: 'settle', verb, id, epoch, nextEpoch, to, at, mono, delayMs, result: null, error, digest, turn };
}

function leases(pairs: (string | number)[]): Lease[] {
  const list: Lease[] = [];
  for (let i = 0; i < pairs.length; i += 2) list.push({ id: pairs[i] as string, epoch: pairs[i + 1] as number });
  return list;
}

/** Parses a record into its array, with the payload in place. Throws `storage_damaged`. */
export function fieldsOf(line: string): unknown[] {
  const end = line.indexOf(PAYLOAD_MARK);
  const fields = parse(end === -1 ? line : line.slice(0, end));
  if (!Array.isArray(fields)) throw unreadable('it is not an array');
  if (end !== -1) fields[PAYLOAD_AT] = fields[PAYLOAD_AT] === PLAIN ? copied(line.slice(end + 1)) : parse(line.slice(end + 1));
  return fields;
}

function parse(text: string): unknown {
  try {
    return JSON.parse(text);
  } catch (error) {
    throw unreadable('it is not JSON', error);
  }
}

/** Copies a string, because a slice would keep the whole batch in memory. */
function copied(text: string): string {
  if (text.length < SLICE_LENGTH) return text;
  const encoding = /[^\0-\xff]/.test(text) ? 'utf16le' : 'latin1';
  return Buffer.from(text, encoding).toString(encoding);
}

/** The message does not quote the record, because payloads and keys are private and error messages get shared. */
function unreadable(problem: string, cause?: unknown): OrchdError {
  return new OrchdError('storage_damaged', `a record cannot be read: ${problem}`, { cause });
}

/** The log stores whole milliseconds. */
function round(mono: number): number {
  return Math.round(mono);
}
