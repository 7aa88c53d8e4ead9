import { ID_PATTERN, InvalidArgumentError } from '@orchd/storage';
import { payloadText } from '../job/job-request.js';
import { readTiming, type NextRun, type ScheduleTiming } from './timing.js';

/** Enqueues jobs of a type automatically, according to `cron` or `everyMs`. */
export interface JobSchedule<P = unknown> extends ScheduleTiming {
  /** The payload of each job. Default: null. */
  readonly payload?: P;
}

/** The schedules of a handler, by name. */
export type JobSchedules = Readonly<Record<string, JobSchedule>>;

const NAME_PATTERN = /^[A-Za-z0-9_-]+$/;
const FIELDS: Readonly<Record<keyof JobSchedule, true>> = { cron: true, timeZone: true, everyMs: true, payload: true };

/** A validated declared schedule. It computes the times and IDs of its jobs. */
export class Recurrence {
  readonly payload: unknown;
  readonly #next: NextRun;

  /** Throws `invalid_argument` with the name of the field. */
  constructor(
    readonly type: string,
    private readonly name: string,
    schedule: JobSchedule,
  ) {
    const invalid = (problem: string, field?: string) =>
      new InvalidArgumentError(['schedules', name, ...(field === undefined ? [] : [field])].join('.'), `of '${type}' ${problem}`);
    if (!NAME_PATTERN.test(name)) throw invalid(`must have a name that matches ${NAME_PATTERN.source}`);
    if (!ID_PATTERN.test(this.idAt(0))) throw invalid('has a name that is too long for the IDs of its jobs');
    if (typeof schedule !== 'object' || schedule === null) throw invalid('must be an object');
    const unknown = Object.keys(schedule).find((field) => !Object.hasOwn(FIELDS, field));
    if (unknown !== undefined) throw invalid('is not a field of a schedule', unknown);
    const { payload = null } = schedule;
    this.#next = readTiming(schedule, invalid);
    try {
      payloadText(payload);
    } catch (error) {
      throw invalid('must be a JSON value', (error as InvalidArgumentError).field);
    }
    this.payload = payload;
  }

  /** Returns the first run after `ms`, in epoch ms, or Infinity if there is none. */
  after(ms: number): number {
    return this.#next(ms);
  }

  /** Every process computes the same ID for a run, and the IDs of one schedule sort by time. */
  idAt(ms: number): string {
    return `${this.type}:${this.name}:${new Date(ms).toISOString()}`;
  }
}
