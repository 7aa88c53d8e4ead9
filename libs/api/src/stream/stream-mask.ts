import { maskUserData } from '@orchd/queue/internal';
import { OrchdError } from '@orchd/storage/core';
import type { JobPage, JobRecord, SavedPage, SavedValue, ScheduleRecord, SharedRecord, StoredSignal } from '@orchd/storage/core';
import type { CallName } from '@orchd/storage/internal';
import type { PayloadHolder } from '../access/http-credentials.js';
import type { Redaction, ValueKind } from '../access/redaction.js';
import { holdsMask, MASK_PROBLEM } from '../display/index.js';
import type { HttpRequest } from '../http/http-message.js';

/** The notice of a done job can end with its result. */
const DONE_NOTICE = /^(\S+ \S+ =\S+ )(.*)$/s;

/** Applies `Redaction` to what one caller receives on the storage stream, where values are still in their stored form. */
export class StreamMask {
  constructor(
    private readonly redaction: Redaction,
    private readonly request: HttpRequest,
  ) {}

  /** A claim is exempt, because a worker needs the payload. The other calls that return payloads require `operate`. */
  reply(name: CallName, [kind]: readonly unknown[], reply: unknown): unknown {
    if (name === 'get' || name === 'getByKey' || name === 'cancel') return reply && this.#job(reply as JobRecord);
    if (name === 'list') return { ...(reply as JobPage), jobs: (reply as JobPage).jobs.map((job) => this.#job(job)) };
    // A worker needs the values of signals too.
    if (name === 'signals' && this.#hides('step')) return (reply as StoredSignal[]).map((signal) => this.#signal(signal));
    if (name === 'saved' && this.#hides('step')) {
      return { ...(reply as SavedPage), values: (reply as SavedPage).values.map((value) => ({ ...value, text: this.#saved(value) })) };
    }
    if (name === 'listRecords' && kind === 'process') return (reply as SharedRecord[]).map((record) => this.#heartbeat(record));
    if (name === 'listRecords' && kind === 'outcome' && this.#hides('result')) return this.#outcomes(reply as SharedRecord[]);
    if (name !== 'schedules') return reply;
    return (reply as ScheduleRecord[]).map((record) => {
      const schedule = JSON.parse(record.text) as { request: PayloadHolder };
      return { ...record, text: JSON.stringify({ ...schedule, request: this.redaction.mask(this.request, schedule.request) }) };
    });
  }

  broadcast(channel: unknown, text: string): string {
    if (!this.#hides('result')) return text;
    if (channel === 'jobs-finished') return text.replace(DONE_NOTICE, (_, head: string, json: string) => head + this.#text('result', json));
    if (channel !== 'job-events') return text;
    return mapJson(text, '[]', (events: { message?: unknown }[]) =>
      events.map((event) => ({ ...event, message: this.redaction.maskValue(this.request, 'result', event.message) })),
    );
  }

  #job(record: JobRecord): JobRecord {
    const job = record.type === 'http' ? this.#withoutCredentials(record) : record;
    return { ...job, payload: this.#text('payload', job.payload), result: job.result && this.#text('result', job.result) };
  }

  /** A value that is not JSON, such as one that a client has encrypted, stays as it is. */
  #withoutCredentials(record: JobRecord): JobRecord {
    const [payload, result] = [parsed(record.payload), parsed(record.result ?? '')];
    const job = this.redaction.maskCredentials(this.request, { ...record, payload, result });
    return { ...job, payload: JSON.stringify(job.payload) ?? record.payload, result: JSON.stringify(job.result) ?? record.result };
  }

  /** A heartbeat contains the schedules that its process declares. Readers skip a malformed one, so it must not fail the whole list. */
  #heartbeat(record: SharedRecord): SharedRecord {
    const text = mapJson(record.text, '', (heartbeat: { schedules?: [string, PayloadHolder][] }) => ({
      ...heartbeat,
      schedules: heartbeat.schedules?.map(([name, schedule]) => [name, this.redaction.mask(this.request, schedule)]),
    }));
    return { ...record, text };
  }

  /** The outcome of a removed job is Base64 in numbered parts, which a client joins. The first part receives all of the masked text. */
  #outcomes(parts: readonly SharedRecord[]): SharedRecord[] {
    return parts.map((part, i) => {
      const [, , , count, index] = part.name.split(' ').map(Number);
      if (index !== 0) return { ...part, text: '' };
      const texts = parts.slice(i, i + count!).map(({ text }) => text);
      const json = mapJson(Buffer.from(texts.join(''), 'base64').toString(), '', (outcome: Pick<JobRecord, 'result'>) => ({
        ...outcome,
        result: outcome.result && this.#text('result', outcome.result),
      }));
      return { ...part, text: Buffer.from(json).toString('base64') };
    });
  }

  #signal(signal: StoredSignal): StoredSignal {
    return { ...signal, text: maskUserData('signal', signal.name, signal.text, (json) => this.#text('step', json)) };
  }

  /** The start of a JSON text cannot be masked, so it is dropped. */
  #saved({ name, state, text, omitted }: SavedValue): string | null {
    if (state !== null) return state === 'done' && text ? this.#text('result', text) : text;
    if (!text) return text;
    return maskUserData('value', name, text, (json, kind) =>
      omitted ? '' : mapJson(json, '', (value) => this.redaction.maskSaved(this.request, { kind, value })),
    );
  }

  /** The paths cannot be applied to a string that is not JSON, so all of it is hidden. */
  #text(kind: ValueKind, text: string): string {
    if (text === '' || !this.#hides(kind)) return text;
    return mapJson(text, '"[redacted]"', (value) => this.redaction.maskValue(this.request, kind, value));
  }

  #hides(kind: ValueKind): boolean {
    return this.redaction.appliesTo(this.request, kind);
  }
}

/** A client that starts a job over or runs a schedule enqueues the payload that it has read. The jobs have not been validated yet. */
export function assertUnmasked(jobs: unknown): void {
  const isCopy = (job?: Partial<JobRecord>): boolean => job?.type === 'http' && holdsMask(parsed(job.payload ?? ''));
  if (Array.isArray(jobs) && jobs.some(isCopy)) throw new OrchdError('forbidden', `enqueue: the payload ${MASK_PROBLEM}`);
}

function parsed(text: string): unknown {
  try {
    return JSON.parse(text);
  } catch {
    return undefined;
  }
}

function mapJson(text: string, ifMalformed: string, map: (value: never) => unknown): string {
  try {
    return JSON.stringify(map(JSON.parse(text) as never));
  } catch {
    return ifMalformed;
  }
}
