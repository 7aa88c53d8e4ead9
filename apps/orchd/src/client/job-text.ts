import type { JobDto, ListedJobDto } from '@orchd/api';
import { maskJob } from '@orchd/api/safe-text';
import { age, firstLine, plain, table } from '../cli/text.js';

const ERROR_WIDTH = 60;
export const FINAL_STATES: readonly string[] = ['done', 'dead', 'cancelled'];

/** The output of `jobs list`. */
export function jobTable(jobs: readonly ListedJobDto[]): string {
  const now = Date.now();
  const rows = jobs.map((job) => [
    plain(job.id),
    job.state,
    plain(job.queue),
    plain(job.type),
    `${job.attempts}/${job.max_attempts}`,
    age(now - job.created_at),
    job.error === null ? '' : firstLine(job.error.message, ERROR_WIDTH),
  ]);
  return table(['ID', 'STATE', 'QUEUE', 'TYPE', 'ATTEMPTS', 'AGE', 'LAST ERROR'], rows);
}

/** The output of `jobs show`. Fields that a 0.1.0 service does not send are optional. */
export function describeJob(unmasked: JobDto): string {
  const job = maskJob(unmasked);
  const { earlier_errors: earlierErrors = [], meta = {}, log = [] } = job as Partial<JobDto>;
  const facts: readonly (readonly [string, string | null])[] = [
    ['id', job.id],
    ['state', job.state],
    ['queue', job.queue],
    ['type', job.type],
    ['attempts', `${job.attempts} of ${job.max_attempts} failed`],
    ['created', timestamp(job.created_at)],
    ['due', timestamp(job.run_at)],
    ['started', timestamp(job.started_at)],
    ['finished', timestamp(job.finished_at)],
    ['progress', job.progress && `${job.progress.percent}% ${job.progress.note ?? ''}`],
    ['error', job.error && failure(job.error)],
    ...earlierErrors.toReversed().map((error) => ['before', failure(error)] as const),
    ...Object.entries(meta).map(([name, value]) => ['meta', `${name}=${value}`] as const),
    ['payload', JSON.stringify(job.payload)],
    ['result', job.result == null ? null : JSON.stringify(job.result)],
    ...log.map((line) => ['log', line] as const),
  ];
  return facts.map(([name, value]) => (value === null ? '' : `${name.padEnd(10)}${plain(value)}\n`)).join('');
}

function timestamp(at: number | null): string {
  if (at === null) return '-';
  const fromNowMs = at - Date.now();
  return `${new Date(at).toISOString()}, ${fromNowMs > 0 ? `in ${age(fromNowMs)}` : `${age(-fromNowMs)} ago`}`;
}

function failure({ code, message, at, place }: NonNullable<JobDto['error']>): string {
  return `${code}: ${message}, ${timestamp(at)}${place ? `, ${place}` : ''}`;
}
