import type { JobRequest } from '@orchd/queue';
import { LIMITS } from '@orchd/storage/core';
import { setImmediate } from 'node:timers/promises';
import { BatchRequestDto, JobRequestDto, toJobRequest } from './job-request.dto.js';
import { invalidField, invalidFields, MAX_PROBLEMS_SHOWN, type FieldProblems } from '../http/http-problem.js';
import { KEY_HEADER } from './job-headers.js';
import { assertValid, fieldPath, isJsonObject, type Check } from '../validation/check.js';
import { dtoCheck } from '../validation/dto-check.js';

/** Validates payloads when a job is submitted over HTTP, so that a bad payload gets a 400 instead of failing in its handler. */
export interface PayloadRules {
  /** The check for each job type. Payloads of other types are not validated. `schemaCheck` creates a check from a JSON Schema. */
  readonly checks: ReadonlyMap<string, Check>;
  /** A job type whose payload fields may appear at the top level of a request, instead of `type` and `payload`. */
  readonly shortForm?: { readonly type: string; readonly fields: Readonly<Record<string, { readonly default: unknown }>> };
  /** @internal Returns why the jobs of a schedule are likely to fail in this process, although their payload is valid. */
  readonly scheduleWarning?: (type: string, payload: unknown) => string | undefined;
}

/** A validated request and its original body. The body decides whether a repeated key is the same request (R11). */
export interface JobSubmission {
  readonly request: JobRequest;
  readonly sentAs: object;
}

/** The state of validating one request that contains many jobs. */
interface Reading {
  readonly rules: PayloadRules;
  readonly problems: FieldProblems;
  jobs: number;
}

type ShortForm = NonNullable<PayloadRules['shortForm']>;
type Fields = Readonly<Record<string, unknown>>;

/** How many jobs of a request are validated before yielding to the event loop. */
const JOBS_PER_TURN = 100;
const MAX_CHILD_DEPTH = 100;

const checkJob = dtoCheck(JobRequestDto);
const checkBatch = dtoCheck(BatchRequestDto);

/** Validates one job and its descendants. Throws `invalid_argument`, listing the invalid fields. */
export async function readJobTree(body: unknown, rules: PayloadRules, key?: string): Promise<JobSubmission> {
  countDescendants(body, '', 1);
  const submission = readJob(body, rules, key);
  const { children: bodies } = body as JobRequestDto;
  if (bodies === undefined) return submission;
  const reading: Reading = { rules, problems: new Map(), jobs: 0 };
  const children = await readAll(bodies, 'children', reading);
  if (reading.problems.size > 0) throw invalidFields(reading.problems);
  return { ...submission, request: { ...submission.request, children } };
}

/** Validates one job, but not its children. Throws `invalid_argument`, listing every invalid field. */
export function readJob(body: unknown, rules: PayloadRules, key?: string): JobSubmission {
  const problems: FieldProblems = new Map();
  const request = readOne(body, rules, problems, '');
  if (request === null) throw invalidFields(problems);
  const submission = { request, sentAs: body as object };
  return key === undefined ? submission : withKey(submission, key);
}

/** Validates a batch. One invalid field rejects all of its jobs (R12). */
export async function readBatch(body: unknown, rules: PayloadRules): Promise<JobSubmission[]> {
  assertValid(checkBatch, body);
  const { jobs } = body as BatchRequestDto;
  let total = jobs.length;
  for (const [i, job] of jobs.entries()) total += countDescendants(job, `jobs[${i}]`, total);
  const reading: Reading = { rules, problems: new Map(), jobs: 0 };
  const requests = await readAll(jobs, 'jobs', reading);
  if (reading.problems.size > 0) throw invalidFields(reading.problems);
  return requests.map((request, i) => ({ request, sentAs: jobs[i]! }));
}

/** Validates a list of jobs and their descendants. The result is incomplete if there are problems. */
async function readAll(bodies: readonly unknown[], listPath: string, reading: Reading): Promise<JobRequest[]> {
  const requests: JobRequest[] = [];
  for (const [i, body] of bodies.entries()) {
    if (reading.problems.size > MAX_PROBLEMS_SHOWN) break;
    if (++reading.jobs % JOBS_PER_TURN === 0) await setImmediate();
    const path = `${listPath}[${i}]`;
    const request = readOne(body, reading.rules, reading.problems, path);
    const children = isJsonObject(body) && Array.isArray(body.children) && (await readAll(body.children, `${path}.children`, reading));
    if (request !== null) requests.push(children ? { ...request, children } : request);
  }
  return requests;
}

/**
 * Counts the jobs below a job, and throws if the request is too large or too deep. It runs first, so that validation has bounded work to do.
 *
 * @param counted how many jobs of the request have already been counted
 */
function countDescendants(job: unknown, path: string, counted: number, depth = 0): number {
  if (!isJsonObject(job) || !Array.isArray(job.children) || job.children.length === 0) return 0;
  const field = fieldPath(path, 'children');
  if (depth === MAX_CHILD_DEPTH) throw invalidField(field, `must not be nested more than ${MAX_CHILD_DEPTH} deep`);
  let descendants = job.children.length;
  if (counted + descendants > LIMITS.batch) throw invalidField(field, `must not make the request larger than ${LIMITS.batch} jobs`);
  for (const [i, child] of job.children.entries())
    descendants += countDescendants(child, `${field}[${i}]`, counted + descendants, depth + 1);
  return descendants;
}

/** Adds the job's problems to `problems`, and returns null if there are any. */
function readOne(body: unknown, { checks, shortForm }: PayloadRules, problems: FieldProblems, path: string): JobRequest | null {
  const isShort = shortForm !== undefined && isJsonObject(body) && Object.keys(shortForm.fields).some((name) => Object.hasOwn(body, name));
  const job = (isShort ? expandShortForm(body, shortForm, problems, path) : body) as JobRequestDto;
  checkJob(job, problems, path);
  if (isJsonObject(job)) checks.get(job.type)?.(job.payload, problems, isShort ? path : fieldPath(path, 'payload'));
  return problems.size > 0 ? null : toJobRequest(job);
}

/** Turns `{"work_ms":20,"priority":9}` into `{"priority":9,"type":"simulated","payload":{"work_ms":20,"fail_prob":0,"hang_prob":0}}`. */
function expandShortForm(body: Fields, { type, fields }: ShortForm, problems: FieldProblems, path: string): Fields {
  const names = Object.keys(fields);
  for (const name of ['type', 'payload']) {
    if (Object.hasOwn(body, name)) problems.set(fieldPath(path, name), `cannot be combined with ${names.join(', ')}`);
  }
  const payload = Object.fromEntries(names.map((name) => [name, Object.hasOwn(body, name) ? body[name] : fields[name]!.default]));
  const others = Object.fromEntries(Object.entries(body).filter(([name]) => !Object.hasOwn(fields, name)));
  return { ...others, type, payload };
}

/** The header is equivalent to the field `dedupe_key`. A request may have both if they are equal. */
function withKey({ request, sentAs }: JobSubmission, key: string): JobSubmission {
  if (request.unique || request.debounce)
    throw invalidField(request.unique ? 'unique' : 'debounce', `cannot be combined with the header ${KEY_HEADER}`);
  if (key === request.dedupeKey) return { request, sentAs };
  if (request.dedupeKey !== undefined) throw invalidField('dedupe_key', `differs from the header ${KEY_HEADER}`);
  return { request: { ...request, dedupeKey: key }, sentAs: { ...sentAs, dedupe_key: key } };
}
