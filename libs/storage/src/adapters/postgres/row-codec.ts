import type { CheckedJob, JobRecord, MovedJob } from '../../contract/index.js';
import { HIDDEN_OPTIONS, MOVED_FIELDS, OPTION_FIELDS, STATE_FIELDS, TIMING_FIELDS } from './job-fields.js';
import type { Column, Field, JobRow } from './job-fields.js';

/** Lists the columns of some fields. Their encoders take a whole job. */
function columnsOf<Job>(fields: { readonly [K in keyof Job]?: Field<Job[K]> }): Column<Job>[] {
  return (Object.keys(fields) as (keyof Job)[]).flatMap((key) =>
    fields[key]!.columns.map((column) => ({ ...column, encode: (job: Job) => column.encode(job[key]) })),
  );
}

const RECORD_FIELDS = Object.entries({ ...OPTION_FIELDS, ...STATE_FIELDS }).filter(([key]) => !(key in HIDDEN_OPTIONS));
const MOVED_JOB_COLUMNS = columnsOf<MovedJob>({ ...OPTION_FIELDS, ...STATE_FIELDS, ...MOVED_FIELDS });

/** The select list that {@link decodeJob} reads. */
export const JOB_COLUMNS = RECORD_FIELDS.flatMap(([, { columns }]) => columns.map(({ name }) => `job.${name}`)).join(', ');

/** The columns that an enqueue copies into the table. */
export const OPTION_COLUMNS = columnsOf<CheckedJob>(OPTION_FIELDS);

/** Everything that an enqueue sends for a job. */
export const NEW_JOB_COLUMNS = [...OPTION_COLUMNS, ...columnsOf<CheckedJob>(TIMING_FIELDS)];

/** The table's defaults, for a row that is built outside the table. */
export const INITIAL_VALUES: JobRow = Object.fromEntries(columnsOf<JobRecord>(STATE_FIELDS).map(({ name, initial }) => [name, initial]));

export function decodeJob(row: JobRow): JobRecord {
  const job: Record<string, unknown> = {};
  for (const [key, { decode }] of RECORD_FIELDS) {
    const value = decode(row);
    if (value !== undefined) job[key] = value;
  }
  // V8 stores an object that was filled key by key as a slow dictionary. The copy has a fixed shape again.
  return { ...job } as unknown as JobRecord;
}

/** Returns one array for each of {@link NEW_JOB_COLUMNS}. */
export function newJobArrays(jobs: readonly CheckedJob[]): unknown[][] {
  return NEW_JOB_COLUMNS.map(({ encode }) => jobs.map(encode));
}

export function newJobRow(job: CheckedJob): JobRow {
  return Object.fromEntries(NEW_JOB_COLUMNS.map(({ name, encode }) => [name, encode(job)]));
}

export function movedJobRow(job: MovedJob): JobRow {
  return Object.fromEntries(MOVED_JOB_COLUMNS.map(({ name, encode }) => [name, encode(job)]));
}
