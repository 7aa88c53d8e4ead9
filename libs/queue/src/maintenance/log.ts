/** The logger interface of the worker pool. Nest's `Logger` implements it. */
export interface Log {
  debug(message: string): void;
  warn(message: string): void;
  error(message: string): void;
}

export const silentLog: Log = { debug: () => undefined, warn: () => undefined, error: () => undefined };

/** Formats an error for a log line: its code, if it has one, and its message. */
export function inWords(error: unknown): string {
  if (!(error instanceof Error)) return String(error);
  return 'code' in error ? `${String(error.code)}: ${error.message}` : error.message;
}
