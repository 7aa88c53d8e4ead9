import { OrchdError, type CheckedJob, type EnqueueOutcome, type JobState } from '../../../contract/index.js';
import { leaseLost } from '../delivery/delivery-ops.js';
import { weightOf, type ScriptRunner } from '../lua/script.js';
import { encodeOptions } from '../schema/format.js';
import { hasOnlyPlainFields, REQUEST_ENTRIES, writeFields } from '../schema/job-fields.js';
import { enqueue, enqueuePlain } from './enqueue.lua.js';

/** The jobs of one enqueue call. Either all of them are accepted or none is. */
export type EnqueueCall = readonly CheckedJob[];

/**
 * A script's reply to one call: the state in which all its jobs were created, an outcome for each job, the 1-based position of the job that
 * conflicts, or `lease_lost` if the parent is not leased with the given epoch. Nobody receives the reply `abandoned`.
 */
export type EnqueueReply = JobState | readonly (JobState | Duplicate)[] | number | 'lease_lost';
type Duplicate = readonly [id: string, state: JobState, queue: string, type: string];

export function weighCall(jobs: EnqueueCall): number {
  return jobs.reduce((weight, { payload }) => weight + weightOf(payload), 0);
}

/** Stores the jobs of several calls with one script call, and resolves with a reply for each. */
export async function enqueueAll(runner: ScriptRunner, calls: readonly EnqueueCall[], stamp: () => string): Promise<EnqueueReply[]> {
  const plainArgs = encodePlain(calls);
  if (plainArgs === null) return (await runner.run(enqueue, encodeCalls(calls, stamp))) as EnqueueReply[];
  const reply = (await runner.run(enqueuePlain, plainArgs)) as EnqueueReply;
  return calls.map(() => reply);
}

/** Returns the arguments of the `enqueuePlain` script, or null if any job needs the general script. */
export function encodePlain(calls: readonly EnqueueCall[]): string[] | null {
  const args: string[] = [];
  let runOptions = '';
  let countAt = 0;
  let lastId = '';
  for (const jobs of calls) {
    for (const job of jobs) {
      if (!isPlain(job) || job.id <= lastId) return null;
      const options = encodeOptions(job);
      if (options !== runOptions) {
        runOptions = options;
        countAt = args.push(options, job.queue, String(job.priority), '') - 1;
      }
      args.push(job.id, job.payload, job.meta ? JSON.stringify(job.meta) : '');
      args[countAt] = String((args.length - 1 - countAt) / 3);
      lastId = job.id;
    }
  }
  return args;
}

function isPlain(job: CheckedJob): boolean {
  return job.hasNewId && job.delayMs === 0 && job.runAt === null && hasOnlyPlainFields(job);
}

/**
 * Returns the arguments of the `enqueue` script: 1 if the ids ascend, the number of headers, the headers, and then for each call the number
 * of its jobs and the jobs.
 *
 * A header holds what many jobs have in common: the options, 1 if the id was generated, the timing (`now`, `delay` or `run_at`) and the
 * names of the hash fields. A job is the number of its header, its id, its delay or run time if it has one, and the values of those fields.
 * A debounce also has the field `stamp`, which identifies the connection.
 */
export function encodeCalls(calls: readonly EnqueueCall[], stamp: () => string): string[] {
  const headerNumbers = new Map<string, string>();
  const body: string[] = [];
  let idsAscend = true;
  let lastId = '';
  for (const jobs of calls) {
    body.push(String(jobs.length));
    for (const job of jobs) {
      // Ids are ASCII, so JavaScript compares them in the same way as Redis.
      idsAscend &&= job.id > lastId;
      lastId = job.id;
      encodeJob(job, headerNumbers, body, stamp);
    }
  }
  const headers = [...headerNumbers.keys()].flatMap((header) => header.split('|'));
  return [idsAscend ? '1' : '0', String(headerNumbers.size)].concat(headers, body);
}

function encodeJob(job: CheckedJob, headerNumbers: Map<string, string>, args: string[], stamp: () => string): void {
  const headerAt = args.push('', job.id) - 2;
  const timing = job.runAt !== null ? 'run_at' : job.delayMs > 0 ? 'delay' : 'now';
  if (timing !== 'now') args.push(String(job.runAt ?? job.delayMs));
  let header = `${encodeOptions(job)}|${job.hasNewId ? 1 : 0}|${timing}|`;
  writeFields(REQUEST_ENTRIES, job, (name, value) => {
    header += ` ${name}`;
    args.push(value);
  });
  if (job.unique?.replace) {
    header += ' stamp';
    args.push(stamp());
  }
  let number = headerNumbers.get(header);
  if (number === undefined) {
    number = String(headerNumbers.size + 1);
    headerNumbers.set(header, number);
  }
  args[headerAt] = number;
}

/** Returns the outcomes of one call. Throws `conflict` or `lease_lost`. */
export function decodeReply(jobs: EnqueueCall, reply: EnqueueReply): EnqueueOutcome[] {
  if (typeof reply === 'number') throw conflict(jobs[reply - 1]!);
  if (reply === 'lease_lost') {
    const { parent, parentEpoch } = jobs.find((job) => job.parentEpoch !== undefined)!;
    throw leaseLost({ id: parent!, epoch: parentEpoch! });
  }
  if (typeof reply === 'string') return jobs.map((job) => created(job, reply));
  return reply.map((outcome, i) => {
    if (typeof outcome === 'string') return created(jobs[i]!, outcome);
    const [id, state, queue, type] = outcome;
    return { id, state, queue, type, created: false };
  });
}

function created({ id, queue, type }: CheckedJob, state: JobState): EnqueueOutcome {
  return { id, state, queue, type, created: true };
}

function conflict({ id, hasNewId, dedupeKey }: CheckedJob): OrchdError {
  const identifiers = [...(hasNewId ? [] : [`id ${id}`]), ...(dedupeKey === null ? [] : [`dedupe key ${JSON.stringify(dedupeKey)}`])];
  return new OrchdError('conflict', `a job with ${identifiers.join(' or ')} already exists and was created by a different request`);
}
