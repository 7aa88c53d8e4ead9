import { EXIT } from './exit-codes.js';

let current: ((signal: NodeJS.Signals) => void) | null = null;

/**
 * Calls `stop` for every termination signal from now on. By default the process exits with code 0. The listener itself is never replaced,
 * because a signal that arrived while the event loop was busy would be lost.
 */
export function onTerminationSignal(stop: (signal: NodeJS.Signals) => void = () => process.exit(EXIT.stopped)): void {
  const isListening = current !== null;
  current = stop;
  if (isListening) return;
  const listener = (signal: NodeJS.Signals) => current?.(signal);
  // Windows has no SIGTERM. Its service managers send Ctrl-C or Ctrl-Break.
  for (const signal of ['SIGTERM', 'SIGINT', 'SIGHUP', 'SIGBREAK'] as const) process.on(signal, listener);
}
