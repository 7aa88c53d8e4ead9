import { Injectable, Logger } from '@nestjs/common';
import { InvalidArgumentError, OrchdError, StorageAdapter, type RecordChange } from '@orchd/storage/core';
import { randomBytes } from 'node:crypto';
import { isDeepStrictEqual } from 'node:util';
import { escapeControls, maskEntry, maskMeta, maskSearch, maskText, STEP_FIELDS, TRACE_ENTRIES } from '../display/index.js';
import { isJsonObject } from '../validation/check.js';
import { KEPT_ENTRIES, type AuditedJobDto, type AuditEntryDto } from './access.dto.js';

export const AUDIT_KIND = 'audit';
const KEEP_MS = 30 * 86_400_000;
/** Trimming reads the whole trail, so a process does it only with its first entry and then after this many. */
const TRIM_EVERY = 100;
/** A step of a bulk action is added to an entry that is among this many newest ones, and that was written within this time. */
const OPEN = { entries: 50, ms: 60_000 };

/** Logs the changes that operators make, and keeps the recent ones in shared records. */
@Injectable()
export class AuditTrail {
  readonly #log = new Logger('audit');
  readonly #writer = randomBytes(4).toString('hex');
  #written = 0;
  /** Steps are added one at a time, because concurrent ones would conflict and get entries of their own. */
  #lastStep: Promise<unknown> = Promise.resolve();

  constructor(private readonly storage: StorageAdapter) {}

  /** Never rejects, because the change has already been made. If the entry cannot be stored, it is still in the log output. */
  async record(change: AuditedChange): Promise<void> {
    const entry = toEntry(change, Date.now());
    this.#log.log(escapeControls(describe(entry)));
    const stored = isStep(entry) ? this.#lastStep.then(() => this.#addStep(entry)) : this.#append(entry);
    const logged = stored.catch((error: unknown) =>
      this.#log.warn(`the audit trail could not be updated in the storage: ${String(error)}`),
    );
    if (isStep(entry)) this.#lastStep = logged;
    await logged;
  }

  /**
   * Handles a remote client's write to the trail. Such a client may have an API of its own, so it can report changes, which are recorded with
   * the name of its token. It cannot change or delete an entry. Resolves with false for its attempts to trim the trail.
   */
  async recordFor(token: string, { name, text }: RecordChange): Promise<boolean> {
    if (text === null) return false;
    const [existing] = await this.storage.listRecords(AUDIT_KIND, { prefix: name, limit: 1 });
    if (existing?.name === name) throw new OrchdError('forbidden', 'an entry of the audit trail cannot be changed');
    const entry = parseEntry(text);
    if (entry === null) throw new InvalidArgumentError('text', 'must be an entry of the audit trail');
    await this.record({ ...entry, via: token });
    return true;
  }

  /** Returns the newest entries first, and skips records that are not entries. */
  async recent(limit: number): Promise<AuditEntryDto[]> {
    const entries: AuditEntryDto[] = [];
    for (let after: string | undefined; ;) {
      const wanted = limit - entries.length;
      const records = await this.storage.listRecords(AUDIT_KIND, { after, limit: wanted });
      entries.push(...records.flatMap(({ text }) => parseEntry(text) ?? []).map(withMasks));
      if (records.length < wanted || entries.length === limit) return entries;
      after = records.at(-1)!.name;
    }
  }

  async #append(entry: AuditEntryDto): Promise<void> {
    const sequence = this.#written++;
    await this.#write(`${descending(entry.at)}.${descending(sequence)}.${this.#writer}`, entry);
    if (sequence % TRIM_EVERY === 0 && !this.#isRemote) await this.#trim();
  }

  /** The earlier entry is looked up in the storage, because each step can go to another process. */
  async #addStep(step: AuditEntryDto): Promise<void> {
    const records = this.#isRemote ? [] : await this.storage.listRecords(AUDIT_KIND, { limit: OPEN.entries });
    for (const { name, text, ageMs } of records) {
      const earlier = ageMs < OPEN.ms ? parseEntry(text) : null;
      const merged = earlier && withStep(earlier, step);
      if (merged !== null && (await this.#write(name, merged, text))) return;
    }
    await this.#append(step);
  }

  /** The service of a remote storage merges and trims the entries itself, and does not let its clients change them. */
  get #isRemote(): boolean {
    return this.storage.capabilities.kind === 'remote';
  }

  #write(name: string, entry: AuditEntryDto, expected?: string): Promise<boolean> {
    return this.storage.changeRecord({ kind: AUDIT_KIND, name, text: JSON.stringify(entry), expected, ttlMs: KEEP_MS, durable: true });
  }

  async #trim(): Promise<void> {
    const last = (await this.storage.listRecords(AUDIT_KIND, { limit: KEPT_ENTRIES }))[KEPT_ENTRIES - 1];
    const older = last === undefined ? [] : await this.storage.listRecords(AUDIT_KIND, { after: last.name });
    await Promise.all(older.map(({ name }) => this.storage.changeRecord({ kind: AUDIT_KIND, name, text: null, durable: true })));
  }
}

/** Records are listed by name, so a larger number must sort first. */
function descending(value: number): string {
  return String(Number.MAX_SAFE_INTEGER - value);
}

function describe({ who, via, call, input, job, count, error }: AuditEntryDto): string {
  const caller = via === undefined ? who : `${who} via ${via}`;
  const details = Object.keys(input).length === 0 ? '' : ` with ${JSON.stringify(input)}`;
  const target = job === undefined ? '' : ` on ${JSON.stringify(job)}`;
  return `${caller} called ${call}${target}${details}: ${error === undefined ? `count ${count}` : `failed with ${error}`}`;
}

export type AuditedChange = Omit<AuditEntryDto, 'at' | 'last_at'>;

/** With these limits, an entry always fits in a shared record. */
const MAX = { text: 500, items: 20, input: 8000, meta: 2000 };

/** On the storage stream, a bulk action makes one of these calls for each job. */
const PER_JOB_CALLS = new Set(['cancel', 'promote', 'redrive', 'forget', 'deleteJob', 'updateJob'].map((name) => `storage.${name}`));

/** Omits payloads, masks credentials and shortens long values. */
function toEntry({ who, via, action, call, input, job, count, error }: AuditedChange, at: number): AuditEntryDto {
  return {
    at,
    who: shortened(who),
    ...(via !== undefined && { via: shortened(via) }),
    action: shortened(action),
    call: shortened(call),
    input: summary(maskInput(input)),
    ...(job !== undefined && { job: jobSummary(job) }),
    count,
    ...(error !== undefined && { error: shortened(error) }),
  };
}

function parseEntry(text: string): AuditEntryDto | null {
  let value: unknown;
  try {
    value = JSON.parse(text);
  } catch {
    return null;
  }
  if (!isJsonObject(value)) return null;
  const { at, who, via = '', action, call, input, job, count, error = '' } = value;
  const hasCount = count === null || (Number.isSafeInteger(count) && (count as number) >= 0);
  const hasStrings = [who, via, action, call, error].every((field) => typeof field === 'string');
  const hasTime = typeof at === 'number' && !Number.isNaN(new Date(at).getTime());
  return hasTime && hasCount && hasStrings && isJsonObject(input) && (job === undefined || isJob(job))
    ? (value as unknown as AuditEntryDto)
    : null;
}

export function isJob(value: unknown): value is AuditedJobDto {
  const { type, meta = {} } = isJsonObject(value) ? value : {};
  return typeof type === 'string' && isJsonObject(meta) && Object.values(meta).every((text) => typeof text === 'string');
}

function isStep({ call, input }: AuditEntryDto): boolean {
  return PER_JOB_CALLS.has(call) || input.cursor !== undefined;
}

/** Returns the earlier entry with the step added to it, or null if the step belongs to another action. */
function withStep(earlier: AuditEntryDto, step: AuditEntryDto): AuditEntryDto | null {
  if (!isDeepStrictEqual(actionOf(earlier), actionOf(step))) return null;
  const count = earlier.count === null || step.count === null ? null : earlier.count + step.count;
  const calls = [earlier.input.calls, step.input.calls].flat();
  // Once the list is full, only the count grows.
  const hasRoom = PER_JOB_CALLS.has(step.call) && calls.length === count && calls.length <= MAX.items;
  const fits = hasRoom && JSON.stringify({ calls }).length <= MAX.input;
  return { ...earlier, job: undefined, input: fits ? { calls } : earlier.input, count, last_at: step.at };
}

function actionOf({ who, via, call, input, error }: AuditEntryDto): unknown {
  const filter = PER_JOB_CALLS.has(call) ? [] : Object.entries(input).filter(([name]) => !STEP_FIELDS.has(name));
  return [who, via, call, error, Object.fromEntries(filter)];
}

/** An entry that an earlier release has stored can hold credentials. */
function withMasks(entry: AuditEntryDto): AuditEntryDto {
  const { input, job } = entry;
  return { ...entry, input: maskInput(input), ...(job && { job: jobSummary(job) }) };
}

/** Only the names in `meta` mark a value as secret. Other fields, such as the `key` of a group, must stay readable. */
function maskInput(input: AuditEntryDto['input']): AuditEntryDto['input'] {
  const text = JSON.stringify(input, (key, value: unknown) => {
    if (key === 'payload') return '[omitted]';
    if (key === 'meta' && isJsonObject(value)) return maskMeta(value as Record<string, string>);
    if (key === 'meta' && Array.isArray(value)) return value.map((entry) => maskEntry(String(entry)));
    if (typeof value !== 'string') return value;
    // Truncated JSON cannot be parsed, so its `meta` cannot be masked by name.
    if (key === 'truncated') return maskText(value.replace(/"meta":.*/s, '…'));
    return key === 'meta' ? maskEntry(value) : key === 'text' ? maskSearch(value) : maskText(value);
  });
  return JSON.parse(text) as AuditEntryDto['input'];
}

function summary(input: AuditEntryDto['input']): AuditEntryDto['input'] {
  const text = JSON.stringify(input, (_, value: unknown) => {
    if (typeof value === 'string') return shortened(value);
    const isLong = Array.isArray(value) && value.length > MAX.items;
    return isLong ? [...(value as unknown[]).slice(0, MAX.items), `and ${value.length - MAX.items} more`] : value;
  });
  return text.length <= MAX.input ? (JSON.parse(text) as AuditEntryDto['input']) : { truncated: text.slice(0, MAX.input) };
}

function jobSummary({ type, meta = {} }: AuditedJobDto): AuditedJobDto {
  const kept: [string, string][] = [];
  for (const [name, value] of Object.entries(maskMeta(meta))) {
    const entry: [string, string] = [name, shortened(value)];
    if (!TRACE_ENTRIES.has(name) && JSON.stringify([...kept, entry]).length <= MAX.meta) kept.push(entry);
  }
  return { type: shortened(type), ...(kept.length > 0 && { meta: Object.fromEntries(kept) }) };
}

function shortened(text: string): string {
  return text.length <= MAX.text ? text : `${text.slice(0, MAX.text)}…`;
}
