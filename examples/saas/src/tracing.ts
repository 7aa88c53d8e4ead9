import { context, propagation, trace } from '@opentelemetry/api';
import { AsyncLocalStorageContextManager } from '@opentelemetry/context-async-hooks';
import { W3CTraceContextPropagator } from '@opentelemetry/core';
import { ConsoleSpanExporter, SimpleSpanProcessor, TracerProvider } from '@opentelemetry/sdk-trace';
import { config } from './config.js';

/** Prints spans if `TRACES=console` is set. In production, use a batch processor with your collector's exporter. */
export function startTracing(): void {
  if (!config.printsTraces) return;
  const printer = new SimpleSpanProcessor({ exporter: new ConsoleSpanExporter() });
  trace.setGlobalTracerProvider(new TracerProvider({ spanProcessors: [printer] }));
  context.setGlobalContextManager(new AsyncLocalStorageContextManager());
  propagation.setGlobalPropagator(new W3CTraceContextPropagator());
}
