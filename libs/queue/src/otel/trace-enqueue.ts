import { context, propagation, ROOT_CONTEXT, SpanKind, trace, type Context, type SpanContext } from '@opentelemetry/api';
import { AWAITED } from '../results/marks.js';
import { countJobs } from '../job/job.js';
import { withTraceContext } from '../job/trace-context.js';
import type { EnqueueMiddlewareFunction, EnqueueRequest } from '../middleware/middleware.js';
import { messagingAttributes, recordFailure, tracerOf, type TracingOptions } from './spans.js';

/**
 * Returns enqueue middleware that creates one producer span per call and stores its context in the `meta` of each job. A job whose `meta`
 * is full is enqueued without the context. A job that brings the context of another trace keeps it, and the span links to it.
 */
export function traceEnqueue(options: TracingOptions = {}): EnqueueMiddlewareFunction {
  const tracer = tracerOf('traceEnqueue', options);
  return async (requests, { capabilities, update }, next) => {
    if (update !== undefined) return next();
    const queue = common(requests, 'queue');
    const attributes = messagingAttributes('send', queue, common(requests, 'type'));
    if (requests.length > 1) attributes['messaging.batch.message_count'] = requests.length;
    const parent = parentContext(requests);
    const brought = requests.map(({ meta }) => (meta ? trace.getSpanContext(propagation.extract(ROOT_CONTEXT, meta)) : undefined));
    const links = linksTo(brought, trace.getSpanContext(parent));
    const span = tracer().startSpan(queue === undefined ? 'send' : `send ${queue}`, { kind: SpanKind.PRODUCER, attributes, links }, parent);
    const active = trace.setSpan(parent, span);
    const carrier: Record<string, string> = {};
    if (capabilities.meta) propagation.inject(active, carrier);
    const { traceId } = span.spanContext();
    // A request that carries the context of another trace, such as one from an outbox table, keeps it.
    const withContext = (request: EnqueueRequest, i: number): EnqueueRequest => {
      if ((brought[i]?.traceId ?? traceId) !== traceId) return request;
      const baggage = request.meta?.baggage;
      const headers = baggage === undefined ? carrier : { ...carrier, baggage };
      // `enqueueAndWait` adds its own entry later.
      return { ...request, meta: withTraceContext(request.meta, headers, AWAITED in request ? 1 : 0) };
    };
    try {
      const outcomes = await context.with(active, next, undefined, requests.map(withContext));
      if (outcomes.length === 1) span.setAttribute('messaging.message.id', outcomes[0]!.id);
      return outcomes;
    } catch (error) {
      recordFailure(span, error);
      throw error;
    } finally {
      span.end();
    }
  };
}

/** Without an active span, a context that all requests share is the parent. The HTTP API copies it there from the request's headers. */
function parentContext(requests: readonly EnqueueRequest[]): Context {
  const active = context.active();
  const meta = requests[0]?.meta;
  if (!meta || trace.getSpan(active) !== undefined) return active;
  const fields = propagation.fields();
  // The nested children of the first request follow it in the list, and belong to its trace unless they have their own.
  const family = countJobs(requests[0]!);
  const isShared = requests.every((request, i) =>
    fields.every((name) => request.meta?.[name] === meta[name] || (i < family && request.meta?.[name] === undefined)),
  );
  return isShared ? propagation.extract(active, meta) : active;
}

function linksTo(contexts: readonly (SpanContext | undefined)[], parent: SpanContext | undefined): { context: SpanContext }[] {
  const bySpan = new Map(contexts.map((each) => [each?.spanId, each]));
  return [...bySpan.values()].flatMap((each) => (each && each.spanId !== parent?.spanId ? [{ context: each }] : []));
}

/** Returns the value of a field if all requests have the same one. */
function common(requests: readonly EnqueueRequest[], field: 'queue' | 'type'): string | undefined {
  const value = requests[0]?.[field];
  return requests.every((request) => request[field] === value) ? value : undefined;
}
