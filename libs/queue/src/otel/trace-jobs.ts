import { context, propagation, ROOT_CONTEXT, SpanKind, trace, type Span } from '@opentelemetry/api';
import { InvalidArgumentError } from '@orchd/storage/core';
import { JobSuspended } from '../handler/durable-context.js';
import { outcomeOf } from '../handler/handler-outcome.js';
import type { Job } from '../job/job.js';
import type { JobMiddlewareFunction } from '../middleware/middleware.js';
import { OBSERVED_SIGNAL, ON_STEP_FAILED } from '../workflow/context-port.js';
import type { DeliveryContext } from '../workflow/handler-context.js';
import { messagingAttributes, recordFailure, tracerOf, type TracingOptions } from './spans.js';

/** The options of {@link traceJobs}. */
export interface TraceJobsOptions extends TracingOptions {
  /**
   * Makes an attempt a child of the span that enqueued its job. Defaults to false: each attempt is then a trace of its own with a link to
   * that span, so a large fan-out does not become one huge trace.
   */
  readonly continueTrace?: boolean | ((job: Job) => boolean);
}

/** Returns handler middleware that runs each attempt in a consumer span. List it first, so that the span covers the other middleware. */
export function traceJobs({ continueTrace = false, ...options }: TraceJobsOptions = {}): JobMiddlewareFunction {
  const tracer = tracerOf('traceJobs', options);
  const continues = typeof continueTrace === 'boolean' ? () => continueTrace : continueTrace;
  if (typeof continues !== 'function') throw new InvalidArgumentError('continueTrace', 'must be true, false or a function');
  return async (job, ctx, next) => {
    const carried = job.meta ? propagation.extract(ROOT_CONTEXT, job.meta) : ROOT_CONTEXT;
    const enqueuer = trace.getSpanContext(carried);
    const attributes = messagingAttributes('process', job.queue, job.type);
    attributes['messaging.message.id'] = job.id;
    attributes['orchd.job.attempt'] = ctx.attempt;
    const links = enqueuer ? [{ context: enqueuer }] : [];
    const span = tracer().startSpan(`process ${job.queue}`, { kind: SpanKind.CONSUMER, attributes, links, root: !continues(job) }, carried);
    const active = trace.setSpan(carried, span);
    // A thread or process has no access to the active context, so the handler's copy of the job carries it.
    const meta = { ...job.meta };
    if (enqueuer && enqueuer.traceId !== span.spanContext().traceId) delete meta.tracestate;
    propagation.inject(active, meta);
    if (span.isRecording()) endOnAbort(span, (ctx as Partial<DeliveryContext>)[OBSERVED_SIGNAL] ?? ctx.signal);
    (ctx as Partial<DeliveryContext>)[ON_STEP_FAILED]?.((step, thrown) => {
      if (span.isRecording()) span.setAttributes({ 'orchd.step.name': step.name, 'orchd.step.attempt': step.attempt });
      recordFailure(span, thrown);
    });
    try {
      return await context.with(active, next, undefined, { ...job, meta });
    } catch (thrown) {
      if (!isWait(thrown)) recordFailure(span, thrown);
      throw thrown;
    } finally {
      if (span.isRecording()) span.end();
    }
  };
}

/**
 * Wraps the `handle` function of a thread or process handler, so that the spans it creates are children of the attempt's span. The module
 * must start an OpenTelemetry SDK of its own.
 */
export function traced<J extends Job, C, R>(handle: (job: J, ctx: C) => R): (job: J, ctx: C) => R {
  return (job, ctx) => context.with(propagation.extract(ROOT_CONTEXT, job.meta ?? {}), handle, undefined, job, ctx);
}

/** An inline handler that has timed out or hung may never return, and a span is exported only when it ends. */
function endOnAbort(span: Span, signal: AbortSignal): void {
  signal.addEventListener('abort', () => {
    if (!span.isRecording()) return;
    recordFailure(span, signal.reason);
    span.end();
  });
}

/** A snooze, a rate limit, a sleep and a wait for children or a signal are thrown, but they are not failures. */
function isWait(thrown: unknown): boolean {
  const outcome = outcomeOf(thrown);
  if (outcome !== null) return outcome.verb !== 'discard';
  // An error that was thrown in a thread or process arrives without its class.
  return thrown instanceof JobSuspended || (thrown instanceof Error && 'isSuspended' in thrown);
}
