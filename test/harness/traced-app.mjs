// Runs a job and its child in a thread or a process, and prints the spans of the main thread and the job's result.
import { createQueue } from 'orchd';
import { traceEnqueue, traceJobs } from 'orchd/otel';

// The middleware exists before the SDK starts, as it does in the decorator of a Nest module.
const tracing = { middleware: [traceJobs()], enqueueMiddleware: [traceEnqueue()] };
const { exporter, provider } = await import('./trace-sdk.mjs');

const queue = await createQueue({
  storage: 'memory',
  workers: 1,
  handlers: { resize: { module: new URL('./traced-thread.mjs', import.meta.url), runIn: process.argv[2] } },
  ...tracing,
});
const { id } = await queue.enqueue({ type: 'resize', payload: 'parent' });
const { result } = await queue.waitFor(id, { timeoutMs: 120_000 });
await queue.close();
await provider.forceFlush();
const spans = exporter.getFinishedSpans().map((span) => ({
  name: span.name,
  id: span.spanContext().spanId,
  parent: span.parentSpanContext?.spanId,
  status: span.status.code,
  isOfParent: span.attributes['messaging.message.id'] === id,
}));
console.log(JSON.stringify({ result, spans }));
