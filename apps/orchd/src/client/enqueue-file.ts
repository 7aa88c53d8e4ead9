import { hash } from 'node:crypto';
import { createReadStream } from 'node:fs';
import { stat } from 'node:fs/promises';
import type { AcceptedBatchDto, JobRequestDto } from '@orchd/api';
import { CommandError, UsageError } from '../cli/command-error.js';
import { printAll, ProgressBar, report, warn } from '../cli/output.js';
import { count, counted } from '../cli/text.js';
import { EXIT } from '../life-cycle/exit-codes.js';
import type { ClientContext } from './client-command.js';
import { readRows, type RowOptions } from './rows/read-rows.js';
import { LineError, type Row } from './rows/text-lines.js';
import { hasKey, ServiceRejection, type ServiceClient } from './service-client.js';

const BATCH_JOBS = 1000;
/** The service accepts 16 MiB, and a character takes up to three bytes. */
const BATCH_CHARACTERS = 2 ** 21;
/** With these statuses, the service has rejected something in the batch, and has stored none of it. */
const REJECTED_CONTENT = [400, 409, 413];
const SKIPPED_ROWS =
  'rows that this or another file has already enqueued were skipped, even if their jobs have finished. To run such rows again, give each ' +
  'import its own --key. A row with its own id or key needs a new one instead';

export interface FileOptions extends RowOptions {
  readonly dryRun?: true;
}

interface RowJob {
  readonly line: number;
  readonly request: JobRequestDto;
  readonly size: number;
}

/** All rows before `next_line` are in the queue. */
interface Totals {
  created: number;
  existing: number;
  next_line: number;
}

/**
 * Enqueues one job per row, in order, and stops at the first row that fails.
 *
 * @param template the options of every job. With a `type` each row is a payload, and otherwise it is a job request.
 */
export async function enqueueFile(
  { service, answer }: ClientContext,
  template: Partial<JobRequestDto>,
  options: FileOptions,
): Promise<void> {
  const { fromLine = 1, dryRun } = options;
  const input = await openInput(options.file);
  const jobs = toJobs(readRows(input.chunks, options), template, fromLine);
  if (dryRun) return printAll(asJsonLines(jobs));
  const totals: Totals = { created: 0, existing: 0, next_line: fromLine };
  const bar = new ProgressBar();
  const summarize = (): void => {
    const existing = totals.existing > 0 ? ` Skipped ${counted(totals.existing, 'row')} that had been enqueued before.` : '';
    answer(totals, () => `Enqueued ${counted(totals.created, 'job')}.${existing}\n`);
    // A corrected file cannot be distinguished from a new file that repeats some rows, so the user has to know about both cases.
    if (totals.existing > 0) warn(SKIPPED_ROWS);
  };
  try {
    for await (const batch of inBatches(jobs)) {
      await send(service, batch, totals);
      bar.update(input.fraction(), `enqueued ${counted(totals.created + totals.existing, 'row')}, before line ${count(totals.next_line)}`);
    }
  } catch (error) {
    bar.clear();
    if (totals.next_line === fromLine) throw error;
    summarize();
    // Removing an earlier line, such as a title, would move other rows into the part that is skipped.
    const advice = `Do not remove any of those lines. To continue, repeat the command with --from-line ${totals.next_line}`;
    report(`all rows before line ${totals.next_line} are enqueued. ${advice}`);
    throw error;
  }
  bar.clear();
  summarize();
}

async function openInput(file: string): Promise<{ chunks: AsyncIterable<Buffer>; fraction: () => number | null }> {
  const size = file === '-' ? 0 : ((await stat(file).catch(() => null))?.size ?? 0);
  let read = 0;
  async function* chunks(): AsyncGenerator<Buffer> {
    try {
      for await (const chunk of (file === '-' ? process.stdin : createReadStream(file)) as AsyncIterable<Buffer>) {
        read += chunk.length;
        yield chunk;
      }
    } catch (error) {
      throw new UsageError(`cannot read ${file}: ${(error as Error).message}`, { cause: error });
    }
  }
  return { chunks: chunks(), fraction: () => (size === 0 ? null : read / size) };
}

/**
 * Gives each job a dedupe key, so that repeating the command skips stored jobs. The key depends on the content of the row and not on its line,
 * so it stays the same when other rows are fixed or removed. Identical rows are numbered.
 */
async function* toJobs(rows: AsyncIterable<Row>, template: Partial<JobRequestDto>, fromLine: number): AsyncGenerator<RowJob> {
  const { dedupe_key: name = '', type, ...shared } = template;
  const occurrences = new Map<string, number>();
  for await (const { line, value } of rows) {
    if (type === undefined && typeof (value as Partial<JobRequestDto> | null)?.type !== 'string') {
      throw new LineError(line, 'is not a job request with a "type". If each row is a payload, run orchd enqueue TYPE --file FILE');
    }
    const own = type === undefined ? (value as JobRequestDto) : { type, payload: value };
    const text = JSON.stringify([name, own]);
    const digest = hash('sha256', text, 'base64url').slice(0, 22);
    const occurrence = (occurrences.get(digest) ?? 0) + 1;
    occurrences.set(digest, occurrence);
    if (line < fromLine) continue;
    yield { line, size: text.length, request: { ...shared, ...own, ...(!hasKey(own) && { dedupe_key: `row:${digest}:${occurrence}` }) } };
  }
}

async function* asJsonLines(jobs: AsyncIterable<RowJob>): AsyncGenerator<string> {
  for await (const { request } of jobs) yield `${JSON.stringify(request)}\n`;
}

/** If a row cannot be read, the rows before it are still yielded. */
async function* inBatches(jobs: AsyncIterable<RowJob>): AsyncGenerator<RowJob[]> {
  const batch: RowJob[] = [];
  let size = 0;
  try {
    for await (const job of jobs) {
      batch.push(job);
      size += job.size;
      if (batch.length < BATCH_JOBS && size < BATCH_CHARACTERS) continue;
      size = 0;
      yield batch.splice(0);
    }
  } catch (error) {
    if (batch.length > 0) yield batch;
    throw error;
  }
  if (batch.length > 0) yield batch;
}

/** A rejected batch is halved until the row at fault is found, which also enqueues the rows before it. */
async function send(service: ServiceClient, batch: readonly RowJob[], totals: Totals): Promise<void> {
  try {
    const { status, body } = await service.request<AcceptedBatchDto>(
      'POST',
      '/jobs/batch',
      {},
      { jobs: batch.map(({ request }) => request) },
    );
    const created = body.created?.filter(Boolean).length ?? (status === 201 ? batch.length : 0);
    totals.created += created;
    totals.existing += batch.length - created;
    totals.next_line = batch.at(-1)!.line + 1;
  } catch (error) {
    if (!(error instanceof ServiceRejection) || !REJECTED_CONTENT.includes(error.status)) throw error;
    if (batch.length === 1) throw rowRejection(batch[0]!.line, error);
    const half = Math.ceil(batch.length / 2);
    await send(service, batch.slice(0, half), totals);
    await send(service, batch.slice(half), totals);
  }
}

function rowRejection(line: number, { code, message }: ServiceRejection): CommandError {
  const problem = message.replaceAll(/jobs\[0\]\.?/g, '');
  if (code !== 'conflict') return new LineError(line, problem);
  return new CommandError(EXIT.incomplete, `line ${line}: ${problem}. To enqueue the same rows with other options, pass a new --key`);
}
