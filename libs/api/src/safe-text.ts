// Prepares user text for display. The dashboard and the CLI both use this module, so it must import only types.
import type { JobDto, JobWaitDto, ListedJobDto, SkippedJobsDto, WaitCauseDto } from './jobs/job.dto.js';
import type { TimelineChildDto, TimelineEntryDto } from './jobs/timeline.dto.js';

const MASK = '[secret]';
/** A parent without a timeout is stored with one of 100 years. */
export const NO_TIMEOUT_MS = 50 * 365 * 86_400_000;
/** The trace context does not help a person to recognize a job, and its baggage can hold anything. */
export const TRACE_ENTRIES = new Set(['traceparent', 'tracestate', 'baggage']);
/** Over HTTP, the steps of a bulk action differ only in these fields. */
export const STEP_FIELDS = new Set(['cursor', 'as_of', 'limit', 'patience_ms']);

/** Control, formatting and other invisible characters. Joiners and variation selectors are kept, because letters and emoji need them. */
const INVISIBLE = /(?!\u200c|\u200d|\p{VS})[\p{Cc}\p{Cf}\p{Zl}\p{Zp}\p{DI}]/gu;

/** Replaces characters that are invisible, reorder text or control a terminal with an escape such as `\u{202e}`. */
export function escapeControls(text: string, escape = (character: string) => `\\u{${character.codePointAt(0)!.toString(16)}}`): string {
  return text.replace(INVISIBLE, escape);
}

/** Names of headers, query parameters and fields that hold credentials. It is tested against the name in snake case. */
const SECRET_NAME =
  /(^|_)(o?auth(orization|entication)?|pass|pwd|sig|jwt|session(id)?)(_|$)|cookie|secret|passw|credential|signature|(key|token)(_|$)/;
/** Shorter values would also match ordinary words of a message. */
const MIN_SECRET_LENGTH = 4;
/** Bounds the work for a payload that has thousands of fields with secret names. */
const MAX_SECRETS = 200;

const URL_USER = /(:\/\/)([^\s/?#:]*)(?::([^\s/?#]*))?@/g;
const PARAMETER = /(^|[?&#])([\w.%[\]-]{1,64})=([^\s&#"']+)/g;
const HEADER = /\b((?:authorization|cookie|api[_-]?key|(?:auth|access)[_-]token)\\?["']?: ?\\?["']?)[^\r\n"'\\]+/gi;
const AUTH_SCHEME = /\b(Bearer|Basic) (?![a-z]+(?![\w.~+/=-]))[\w.~+/=-]{6,}/g;

function isSecretName(name: string): boolean {
  const snakeCase = name.replace(/([a-z])([A-Z])/g, '$1_$2').replace(/%5[BD]|[^a-z\d]/gi, '_');
  return SECRET_NAME.test(snakeCase.toLowerCase()) && !/idempotency/i.test(name);
}

/** Masks what looks like a credential in any text: the password or an API key in a URL, or a header that an error message quotes. */
export function maskText(text: string, mask = MASK): string {
  return text
    .replace(URL_USER, (_, scheme: string, user: string, password?: string) => `${scheme}${password ? `${user}:` : ''}${mask}@`)
    .replace(PARAMETER, (all, before: string, name: string) => (before && isSecretName(name) ? `${before}${name}=${mask}` : all))
    .replace(HEADER, `$1${mask}`)
    .replace(AUTH_SCHEME, `$1 ${mask}`);
}

/** Masks the values of a job's meta that have a secret name or look like a credential. */
export function maskMeta(meta: Readonly<Record<string, string>>): Record<string, string> {
  return mapLeaves(meta, (text, isSecret) => (isSecret ? MASK : maskText(text))) as Record<string, string>;
}

/** Returns a function that masks the credentials of an HTTP request in any string that repeats them, as servers do in error responses. */
export function maskerFor(request: unknown): (text: string) => string {
  const secrets = [...new Set(findSecrets(request).flatMap((secret) => [secret, decoded(secret)]))]
    .filter((secret) => secret.length >= MIN_SECRET_LENGTH && !/^(bearer|basic|token)$/i.test(secret))
    .sort((a, b) => b.length - a.length)
    .slice(0, MAX_SECRETS);
  return (text) => maskText(secrets.reduce(maskSecret, text));
}

/** Leaves earlier masks intact, even if the secret is a part of the mask itself. */
function maskSecret(text: string, secret: string): string {
  const parts = text.split(MASK);
  return parts.map((part) => part.replaceAll(secret, MASK)).join(MASK);
}

/** The fields of a job that can quote its request. */
const QUOTING_FIELDS = ['error', 'earlier_errors', 'log', 'progress', 'result', 'group', 'unique', 'waiting', 'retrying'];

/**
 * Returns a copy of a job or a schedule, as the HTTP API returns it, with its credentials masked. Only the payload and result of the
 * `http` type are masked, because orchd does not know what other payloads mean.
 */
export function maskJob<T extends { readonly type: string; readonly payload?: unknown }>(job: T): T {
  const isHttp = job.type === 'http';
  const mask = isHttp ? maskerFor(job.payload) : maskText;
  const fields = Object.entries(job).map(([field, value]: [string, unknown]) => {
    if (field === 'payload' && isHttp)
      return [field, mapLeaves(value, (text, isSecret) => (isSecret ? MASK : maskPayloadText(text, mask)))];
    if (field === 'timeline') return [field, (value as TimelineEntryDto[]).map((entry) => maskEntry(entry, mask))];
    return [field, QUOTING_FIELDS.includes(field) && (isHttp || field !== 'result') ? mapLeaves(value, (text) => mask(text)) : value];
  });
  return Object.fromEntries(fields) as T;
}

function maskEntry(entry: TimelineEntryDto, mask: (text: string) => string): TimelineEntryDto {
  const { name, error, value } = entry;
  return { ...entry, name: name && mask(name), error: error && mask(error), value: mapLeaves(value, (text) => mask(text)) };
}

/** Describes a value that a handler saved, in one line and with its credentials masked. */
export function stepSummary(
  step: { readonly kind: string; readonly value: unknown; readonly error?: string | null },
  maxLength: number,
): string {
  const { kind, value, error } = step;
  const { until, count = 0 } = Object(value) as { until?: number; count?: number };
  // The `until` of children is left out, because it is 100 years ahead if they have no timeout.
  if (kind === 'children') return `added ${count} ${count === 1 ? 'child' : 'children'}`;
  if (kind === 'sleep') return `sleep until ${new Date(until ?? 0).toJSON()}`;
  const masked = error == null ? mapLeaves(value, (text, isSecret) => (isSecret ? MASK : maskText(text))) : maskText(error);
  const summary = `${error == null ? '' : 'failed: '}${JSON.stringify(masked)}`;
  return summary.length > maxLength ? `${summary.slice(0, maxLength - 1).toWellFormed()}…` : summary;
}

const MAX_WAIT_LENGTH = 160;

/** Shows why a job is not running, with credentials masked. With `fromNow`, it also shows when each wait finishes. */
export function waitText(wait: JobWaitDto, fromNow?: (at: number) => string): string {
  const sentence = ({ reason, message, until }: WaitCauseDto): string => {
    const masked = maskText(message).replace(/\.$/, '');
    const text = masked.length > MAX_WAIT_LENGTH ? `${masked.slice(0, MAX_WAIT_LENGTH).toWellFormed()}…` : masked;
    const verb = reason === 'signal' || reason === 'children' ? 'times out' : 'continues';
    return fromNow && until !== undefined ? `${text} (${reason === 'scheduled' ? 'due' : verb} ${fromNow(until)}).` : `${text}.`;
  };
  return wait.blocked_by ? `${sentence(wait)} ${sentence(wait.blocked_by)}` : sentence(wait);
}

const REASONS = {
  scheduled: 'Scheduled',
  retry: 'Waiting to retry',
  released: 'Rate limited or snoozed',
  worker: 'Waiting for a worker',
  group: 'Waiting for its group',
  rate: "Waiting for its group's rate",
  rate_limited: 'Its group is rate limited',
  paused: 'Its group is paused',
};
const OUTCOMES: Partial<Record<TimelineEntryDto['status'], string>> = {
  running: 'in progress',
  failed: 'failed',
  cancelled: 'cancelled',
  timed_out: 'timed out',
};

/** Describes an entry of a timeline: its name, what it is and how it went, and its value with the credentials masked. */
export function entryText(entry: TimelineEntryDto, waiting?: JobWaitDto): { title: string; what: string; detail: string } {
  // The timeline only knows that the job is due, and not what holds it now.
  const isHeld = waiting && entry.kind === 'queued' && entry.status === 'waiting';
  const [title, what] = isHeld ? [maskText(waiting.message)] : entryName(entry);
  const { value, omitted, status, attempt, max_attempts: maxAttempts } = entry;
  const detail = omitted ? '(a large value)' : value == null ? '' : stepSummary({ kind: 'step', value }, Infinity);
  const outcome = maxAttempts
    ? `attempt ${attempt} of ${Math.max(attempt!, maxAttempts)} ${OUTCOMES[status] ?? (status === 'done' ? 'succeeded' : 'failed')}`
    : OUTCOMES[status];
  return { title, what: [what, entry.interrupted ? 'interrupted by a shutdown' : outcome].filter(Boolean).join(', '), detail };
}

export const SKIP_DESCRIPTIONS: Readonly<Record<SkippedJobsDto['reason'], string>> = {
  payload_removed: 'whose payload was removed',
  started_over: 'already started over',
  parent_acted: 'whose parent has moved on',
  cleaned_up: 'whose cancellation is final',
  cleaning_up: 'already cleaning up',
  waits_for_group: 'waiting for a slot in a group',
  waits_for_children: 'waiting for children',
  waits_for_signal: 'waiting for a signal',
  sleeping: 'sleeping in a handler',
  already_stopping: 'already asked to stop',
  not_due: 'not due yet',
  parent_remains: 'whose parent remains',
  changed: 'that changed in the meantime',
};

export function isCleaningUp({ clean_up: cleanUp, state }: Pick<ListedJobDto, 'clean_up' | 'state'>): boolean {
  return state !== 'dead' && (cleanUp === 'requested' || cleanUp === 'started');
}

const NOTICES = {
  requested: 'The job was cancelled. It cleans up when its running steps have finished.',
  started: 'The job was cancelled, and is cleaning up.',
  done: 'The job has cleaned up, so it cannot be retried.',
  skipped: 'The clean-up of the job was skipped. The job cannot be retried.',
  started_over: 'This work was started over in a copy, so a retry could do it twice. Bulk retries skip this job.',
  parent_acted: 'A parent has moved on without this job, so a retry could do work that was undone. Bulk retries skip this job.',
  cleaned_up: undefined,
};

/** Explains a job's clean-up, or why it should not be retried. */
export function noticeText({
  state,
  clean_up: cleanUp,
  no_retry: noRetry,
}: Pick<JobDto, 'state' | 'clean_up' | 'no_retry'>): string | undefined {
  if (cleanUp)
    return state === 'dead' ? 'The job was cancelled, and its clean-up has failed. A retry continues the clean-up.' : NOTICES[cleanUp];
  return noRetry && NOTICES[noRetry.reason];
}

const MAX_STEPS_NAMED = 10;

/** Lists the finished work that a copy of the job does not inherit. It is empty if there is none. */
export function repeatedStepsText(timeline: readonly TimelineEntryDto[]): string {
  const names = timeline
    .filter(({ kind, status, name, children }) =>
      kind === 'step' ? status === 'done' && !name!.startsWith('ctx.version(') : name && children?.done,
    )
    .map(({ name }) => `"${maskText(name!)}"`);
  const more = names.length > MAX_STEPS_NAMED ? ` and ${names.length - MAX_STEPS_NAMED} more` : '';
  return names.length === 0
    ? ''
    : `The copy repeats these finished steps if it reaches them: ${names.slice(0, MAX_STEPS_NAMED).join(', ')}${more}.`;
}

/** Explains why a retry cannot repair a dead job. Returns undefined unless the job has a locked failure. */
export function lockedFailureText(job: {
  state: string;
  parent?: string | null;
  clean_up?: string;
  timeline: readonly TimelineEntryDto[];
}): string | undefined {
  const step = job.timeline.find(({ locked }) => locked);
  if (job.state !== 'dead' || job.clean_up || step === undefined) return undefined;
  const advice = job.parent ? 'Start its parent over' : 'Start the job over';
  return `A retry does not run the step "${step.name}" again, because the job has already acted on its failure. ${advice} to repeat all steps.`;
}

/** Describes a retry from a step. The list is never shortened, because any of the steps could be a refund. */
export function forgottenStepsText(names: readonly string[]): string {
  const list = names.map((name) => `"${escapeControls(maskText(name))}"`).join(', ');
  return `The job forgets these steps, and repeats them if it reaches them: ${list}. Their effects remain, so continue only if none of them has undone an earlier step.`;
}

function entryName({ kind, status, name, reason, attempt, signal, children, error }: TimelineEntryDto): [title: string, what?: string] {
  switch (kind) {
    case 'enqueued':
      return ['Enqueued'];
    case 'clean_up':
      return [status === 'running' ? 'Cleaning up' : 'Clean-up', name];
    case 'delayed':
    case 'queued':
      return [REASONS[reason!]];
    case 'attempt':
      if (error?.startsWith('expired: ')) return ['Expired'];
      return [attempt === undefined ? 'An earlier attempt' : `Attempt ${attempt}`];
    case 'received':
      if (error !== undefined) return [`Signal ${signal}`, `received, skipped as invalid by ${name}`];
      return [`Signal ${signal}`, status === 'not_taken' ? 'received, not taken' : `received, taken by ${name}`];
    case 'signal':
      return [name ?? signal!, name === signal ? 'wait for signal' : `wait for signal ${signal}`];
    case 'children': {
      const { open = 0, done = 0, dead = 0, cancelled = 0, partial } = children ?? {};
      const [finished, total] = [done + dead + cancelled, done + dead + cancelled + open];
      const progress = `${partial ? 'about ' : ''}${finished.toLocaleString('en-US')} of ${total.toLocaleString('en-US')}`;
      return [name ?? 'Children', total === 0 ? 'no children' : `${progress} ${total === 1 ? 'child' : 'children'} finished`];
    }
    default:
      return [name!, kind === 'cursor' ? 'ctx.save' : kind];
  }
}

/** Names a child by its call, index and type, such as `pages[3] extract`. */
export function childLabel({ name }: TimelineEntryDto, { id, index, type }: TimelineChildDto, shorten: (id: string) => string): string {
  return `${index === null ? shorten(id) : `${name}[${index}]`} ${type ?? '(deleted)'}`;
}

/** The bar of an entry. `from` and `to` are fractions of the timeline's width. */
export interface TimelineSpan {
  readonly from: number;
  readonly to: number;
  readonly ms: number;
}

const MIN_SHORTENED_MS = 5000;

/** Places the bars of a timeline. Time passes evenly, except that a long wait is shortened so that the steps around it stay visible. */
export function timelineScale(
  entries: readonly TimelineEntryDto[],
  now: number,
): { isShortened: boolean; spanOf: (entry: TimelineEntryDto) => TimelineSpan | null } {
  const timesOf = ({ status, started_at: start, finished_at: end }: TimelineEntryDto): number[] => {
    if (start === null) return end === null ? [] : [end, end];
    return [start, end ?? (status === 'running' || status === 'waiting' ? Math.max(start, now) : start)];
  };
  const steps = entries.filter(({ kind }) => kind === 'step').map(timesOf);
  const longestMs = Math.max(MIN_SHORTENED_MS, ...steps.map(([start = 0, end = 0]) => 2 * (end - start)));
  const times = [...new Set(entries.flatMap(timesOf))].sort((a, b) => a - b);
  const offsets = new Map<number, number>();
  let width = 0;
  for (const [i, time] of times.entries()) {
    width += Math.min(time - (times[i - 1] ?? time), longestMs);
    offsets.set(time, width);
  }
  const fraction = (time: number): number => offsets.get(time)! / (width || 1);
  return {
    isShortened: width < times.at(-1)! - times[0]!,
    spanOf(entry) {
      const [start, end = 0] = timesOf(entry);
      return start === undefined ? null : { from: fraction(start), to: fraction(end), ms: end - start };
    },
  };
}

/** A form body starts with a parameter, which `maskText` does not expect. */
function maskPayloadText(text: string, mask: (text: string) => string): string {
  return mask(`?${text}`).slice(1);
}

function findSecrets(request: unknown): string[] {
  const secrets: string[][] = [];
  mapLeaves(request, (text, isSecret) => {
    // A server may repeat only a part, such as the token after `Bearer` or one cookie.
    if (isSecret) secrets.push([text, ...text.split(/[\s;,=:]+/)]);
    for (const [, , user = '', password = ''] of text.matchAll(URL_USER)) secrets.push([password || user, basicAuth(user, password)]);
    for (const [, , name = '', value = ''] of text.matchAll(PARAMETER)) if (isSecretName(name)) secrets.push([value]);
    // A body may be JSON that is already serialized.
    for (const [, name = '', value = ''] of text.matchAll(/"([\w-]{1,64})": ?"([^"]+)"/g)) if (isSecretName(name)) secrets.push([value]);
    return text;
  });
  return secrets.flat();
}

/** Deeper values are replaced as a whole, so that a deeply nested payload cannot overflow the stack. */
const MAX_DEPTH = 100;

/** Copies a JSON value and maps its strings. `isSecret` is true below a secret name, where numbers are mapped too. */
function mapLeaves(value: unknown, map: (text: string, isSecret: boolean) => string, isSecret = false, depth = 0): unknown {
  if (typeof value === 'string' || (typeof value === 'number' && isSecret)) return map(String(value), isSecret);
  if (typeof value !== 'object' || value === null) return value;
  if (depth > MAX_DEPTH) return '…';
  if (Array.isArray(value)) return value.map((item) => mapLeaves(item, map, isSecret, depth + 1));
  return Object.fromEntries(
    Object.entries(value).map(([name, inner]) => [name, mapLeaves(inner, map, isSecret || isSecretName(name), depth + 1)]),
  );
}

/** Returns the credentials of a URL as they appear in `Authorization: Basic`. */
function basicAuth(user: string, password: string): string {
  const bytes = new TextEncoder().encode(`${decoded(user)}:${decoded(password)}`);
  return btoa(Array.from(bytes, (byte) => String.fromCharCode(byte)).join(''));
}

function decoded(text: string): string {
  try {
    return decodeURIComponent(text);
  } catch {
    return text;
  }
}
