/** The trace context does not help a person to recognize a job, and its baggage can hold anything. */
export const TRACE_ENTRIES = new Set(['traceparent', 'tracestate', 'baggage']);
/** Over HTTP, the steps of a bulk action differ only in these fields. */
export const STEP_FIELDS = new Set(['cursor', 'as_of', 'limit', 'patience_ms']);
