import type { CheckedJob, JobRecord, MovedJob } from '../../contract/index.js';
import { COMPOSED_FIELDS, HIDDEN_OPTIONS, MOVED_FIELDS, OPTION_FIELDS, STATE_FIELDS, TIMING_FIELDS, WAIT_FIELDS } from './job-fields.js';
import type { Column, Field, JobRow } from './job-fields.js';
import { sinceVersion2 } from './sql/statement.js';
import { encodeText } from './text-codec.js';

/** Lists the columns of some fields. Their encoders take a whole job. */
function columnsOf<Job>(fields: { readonly [K in keyof Job]?: Field<Job[K]> }): Column<Job>[] {
  return (Object.keys(fields) as (keyof Job)[]).flatMap((key) =>
    fields[key]!.columns.map((column) => ({ ...column, encode: (job: Job) => column.encode(job[key]) })),
  );
}

const VERSION_1_FIELDS = Object.entries({ ...OPTION_FIELDS, ...STATE_FIELDS }).filter(([key]) => !(key in HIDDEN_OPTIONS));
const VERSION_2_FIELDS = Object.entries({ ...COMPOSED_FIELDS, ...WAIT_FIELDS });
const RECORD_FIELDS = [...VERSION_1_FIELDS, ...VERSION_2_FIELDS];
const MOVED_JOB_COLUMNS = columnsOf<MovedJob>({ ...OPTION_FIELDS, ...COMPOSED_FIELDS, ...STATE_FIELDS, ...WAIT_FIELDS, ...MOVED_FIELDS });

function selectList(fields: typeof RECORD_FIELDS): string {
  return fields.flatMap(([, { columns }]) => columns.map(({ name }) => `job.${name}`)).join(', ');
}

/** The select list that {@link decodeJob} reads. */
export const JOB_COLUMNS = selectList(VERSION_1_FIELDS) + sinceVersion2(`, ${selectList(VERSION_2_FIELDS)}, job.real_run_at`);

/** The columns that an enqueue copies into the table. */
export const OPTION_COLUMNS = columnsOf<CheckedJob>(OPTION_FIELDS);

/** Everything that an enqueue sends for a job. */
export const NEW_JOB_COLUMNS = [...OPTION_COLUMNS, ...columnsOf<CheckedJob>(TIMING_FIELDS)];

/** Like {@link OPTION_COLUMNS}, for jobs that use groups, unique keys or children. */
export const COMPOSED_OPTION_COLUMNS = [...OPTION_COLUMNS, ...columnsOf<CheckedJob>(COMPOSED_FIELDS)];

/** Like {@link NEW_JOB_COLUMNS}, for jobs that use groups, unique keys or children. */
export const COMPOSED_JOB_COLUMNS: readonly Column<CheckedJob>[] = [
  ...COMPOSED_OPTION_COLUMNS,
  ...columnsOf<CheckedJob>(TIMING_FIELDS),
  { name: 'for_children', type: 'boolean', encode: ({ forChildren }) => forChildren },
  { name: 'replace_ms', type: 'bigint', encode: ({ unique }) => unique?.replace?.maxDelayMs },
];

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
  return rowOf(NEW_JOB_COLUMNS, job);
}

export function composedJobRow(job: CheckedJob): JobRow {
  return rowOf(COMPOSED_JOB_COLUMNS, job);
}

export function movedJobRow(job: MovedJob): JobRow {
  const saved = job.saved?.map((value) => ({ ...value, text: value.text && encodeText(value.text) }));
  return { ...rowOf(MOVED_JOB_COLUMNS, job), parent_created_at: job.parentCreatedAt, saved };
}

function rowOf<Job>(columns: readonly Column<Job>[], job: Job): JobRow {
  return Object.fromEntries(columns.map(({ name, encode }) => [name, encode(job)]));
}
