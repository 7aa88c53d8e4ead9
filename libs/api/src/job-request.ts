import type { JobRequest } from '@orchd/queue';
import { setImmediate } from 'node:timers/promises';
import { BatchRequestDto, JobRequestDto, toJobRequest } from './dto/job-request.dto.js';
import { invalidField, invalidFields, MAX_PROBLEMS_SHOWN, type FieldProblems } from './http-problem.js';
import { KEY_HEADER } from './idempotency-key.js';
import { assertValid, fieldPath, isJsonObject, type Check } from './validation/check.js';
import { dtoCheck } from './validation/dto-check.js';

/** Validates payloads when a job is submitted over HTTP, so that a bad payload gets a 400 instead of failing in its handler. */
export interface PayloadRules {
  /** The check for each job type. Payloads of other types are not validated. `schemaCheck` creates a check from a JSON Schema. */
  readonly checks: ReadonlyMap<string, Check>;
  /** A job type whose payload fields may appear at the top level of a request, instead of `type` and `payload`. */
  readonly shortForm?: { readonly type: string; readonly fields: Readonly<Record<string, { readonly default: unknown }>> };
}

/** A validated request and its original body. The body decides whether a repeated key is the same request (R11). */
export interface JobSubmission {
  readonly request: JobRequest;
  readonly sentAs: object;
}

type ShortForm = NonNullable<PayloadRules['shortForm']>;
type Fields = Readonly<Record<string, unknown>>;

/** How many jobs of a batch are validated before yielding to the event loop. */
const JOBS_PER_TURN = 100;

const checkJob = dtoCheck(JobRequestDto);
const checkBatch = dtoCheck(BatchRequestDto);

/** Validates one job. Throws `invalid_argument`, listing every invalid field. */
export function readJob(body: unknown, rules: PayloadRules, key?: string): JobSubmission {
  const problems: FieldProblems = new Map();
  const submission = readOne(body, rules, problems, '');
  if (submission === null) throw invalidFields(problems);
  return key === undefined ? submission : withKey(submission, key);
}

/** Validates a batch. One invalid field rejects all of its jobs (R12). */
export async function readBatch(body: unknown, rules: PayloadRules): Promise<JobSubmission[]> {
  assertValid(checkBatch, body);
  const problems: FieldProblems = new Map();
  const submissions: JobSubmission[] = [];
  for (const [i, job] of (body as BatchRequestDto).jobs.entries()) {
    const submission = readOne(job, rules, problems, `jobs[${i}]`);
    if (submission !== null) submissions.push(submission);
    if (problems.size > MAX_PROBLEMS_SHOWN) break;
    if (i % JOBS_PER_TURN === JOBS_PER_TURN - 1) await setImmediate();
  }
  if (problems.size > 0) throw invalidFields(problems);
  return submissions;
}

/** Adds the job's problems to `problems`, and returns null if there are any. */
function readOne(body: unknown, { checks, shortForm }: PayloadRules, problems: FieldProblems, path: string): JobSubmission | null {
  const isShort = shortForm !== undefined && isJsonObject(body) && Object.keys(shortForm.fields).some((name) => Object.hasOwn(body, name));
  const job = (isShort ? expandShortForm(body, shortForm, problems, path) : body) as JobRequestDto;
  checkJob(job, problems, path);
  if (isJsonObject(job)) checks.get(job.type)?.(job.payload, problems, isShort ? path : fieldPath(path, 'payload'));
  return problems.size > 0 ? null : { request: toJobRequest(job), sentAs: body as object };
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
  if (key === request.dedupeKey) return { request, sentAs };
  if (request.dedupeKey !== undefined) throw invalidField('dedupe_key', `differs from the header ${KEY_HEADER}`);
  return { request: { ...request, dedupeKey: key }, sentAs: { ...sentAs, dedupe_key: key } };
}
