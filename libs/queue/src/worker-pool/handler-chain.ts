import { AsyncLocalStorage } from 'node:async_hooks';
import { LIMITS, type EnqueueOutcome, type JobRecord } from '@orchd/storage/core';
import { inCleanContext } from '@orchd/storage/internal';
import { payloadText, type JobRequest } from '../job/job-request.js';
import { jobWith, parsePayload, parseStored, type Job } from '../job/job.js';
import { ResultText, resultText } from '../job/result-text.js';
import { runChain } from '../middleware/chain.js';
import type { JobMiddlewareFunction } from '../middleware/middleware.js';
import { TERMINATED, type Delivery } from './delivery.js';
import { DeliveryContext } from '../workflow/handler-context.js';

export type SandboxReply = ResultText | typeof TERMINATED;

/** Calls `handle` inside the middleware, in a new async context. */
export function runWithMiddleware(
  middleware: readonly JobMiddlewareFunction[],
  delivery: Delivery,
  handle: (job: Job, ctx: DeliveryContext) => unknown,
): unknown {
  const { job: record } = delivery;
  const view = jobWith(record, parsePayload(record.payload));
  const ctx = new DeliveryContext(view, record.attempts + 1, delivery);
  if (middleware.length === 0) return inCleanContext(() => asKeyHolder(record, () => handle(view, ctx)));
  const core = async (job: Job): Promise<unknown> => {
    // The job may have timed out, been cancelled or lost its lease while the middleware was busy.
    if (delivery.abandonIfInDoubt() || !delivery.isActive || delivery.cancelRequested) ctx.signal.throwIfAborted();
    if (job?.id !== record.id) throw new Error('middleware must pass next() a copy of the job, or nothing');
    try {
      return await delivery.whenLeased(() => handle(job, ctx));
    } finally {
      delivery.exit?.finished();
    }
  };
  return inCleanContext(() => asKeyHolder(record, () => runChain<Job, DeliveryContext, unknown>(middleware, view, ctx, core)));
}

/** Runs the middleware in this thread, around the call to a sandbox. Middleware works with values, and a sandbox with their JSON. */
export async function runAroundSandbox(
  middleware: readonly JobMiddlewareFunction[],
  delivery: Delivery,
  call: (job: Job<null>, payload: string) => Promise<SandboxReply>,
): Promise<SandboxReply> {
  let reply: SandboxReply | undefined;
  let value: unknown;
  try {
    value = await runWithMiddleware(middleware, delivery, async ({ payload, meta }, ctx) => {
      reply = await call({ ...jobWith(delivery.job, null), meta }, payloadText(payload));
      if (reply === TERMINATED) throw ctx.signal.reason ?? new Error('the handler was terminated');
      return reply.text === null ? undefined : parseStored(reply.text);
    });
  } catch (error) {
    if (reply !== TERMINATED) throw error;
  }
  if (reply === TERMINATED) return reply;
  const { text, losses } = resultText(value, LIMITS.text);
  return new ResultText(text, [...(reply?.losses ?? []), ...losses]);
}

/** Lets an enqueue recognize that it was called by the job that holds its unique key. */
const holder = new AsyncLocalStorage<string>();

/** Runs a job's handler. Only a job that holds a key while it runs is tracked, so other jobs do not pay for a store. */
function asKeyHolder(job: JobRecord, run: () => unknown): unknown {
  return job.unique?.until === 'finished' ? holder.run(job.id, run) : run();
}

/**
 * Returns a warning if a handler has requested its next round with its own key, because it gets its own job back and the chain stops.
 *
 * @param existing the job that was returned instead of a new one
 */
export function mergeWarning(
  { unique, delayMs = 0 }: JobRequest,
  existing: EnqueueOutcome,
  isRunning: (id: string) => boolean,
): string | null {
  const { id, type, state } = existing;
  // The caller is known only for a unique key. A request that is merely sent twice rarely arrives after its own delay.
  if (state !== 'active' || !(unique ? holder.getStore() === id : delayMs > 0 && isRunning(id))) return null;
  const remedy = unique ? "Use unique: { key, until: 'started' }" : 'Give each round its own id or dedupeKey';
  return `a request for the next '${type}' job was merged into the job that is running, so no job was created. ${remedy}`;
}
