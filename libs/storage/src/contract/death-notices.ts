// A death notice reports a job that died while no process was running it (R34). ADR 0047 explains how notices reach listeners.
import { LIMITS, type JobRecord } from './job-record.js';
import type { RecordChange } from './shared-records.js';
import { fitsUtf8 } from './value-checks.js';

/** Where death notices are stored. The text of a notice is the JSON of the dead job's record. */
export const DEATH_NOTICES = {
  /** The kind of the shared records, and the channel of the broadcast that follows new ones. */
  kind: 'death',
  /** The start of the name of a notice that no process has read yet. */
  newPrefix: 'new ',
  ttlMs: 86_400_000,
} as const;

/** If the job does not fit in a shared record, the notice has neither its payload nor its history. */
export function deathNotice(job: JobRecord): RecordChange {
  const { kind, newPrefix, ttlMs } = DEATH_NOTICES;
  const whole = JSON.stringify(job);
  const text = fitsUtf8(whole, LIMITS.recordBytes)
    ? whole
    : JSON.stringify({ ...job, payload: 'null', progress: null, log: [], earlierErrors: undefined });
  return { kind, name: `${newPrefix}${job.id} ${job.epoch}`, text, ttlMs, durable: true };
}
