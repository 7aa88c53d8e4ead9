// A thread handler with an SDK of its own. Its result is the parent of the span that it creates.
import { traced } from 'orchd/otel';
import { provider } from './trace-sdk.mjs';

export const handle = traced(async (job, ctx) => {
  if (job.payload === 'parent') await ctx.children('one', [{ type: job.type, payload: 'child' }]);
  const span = provider.getTracer('test').startSpan('resize');
  span.end();
  return span.parentSpanContext?.spanId;
});
