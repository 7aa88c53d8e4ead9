import pretty from 'pino-pretty';
import { maskText } from '@orchd/api/display';
import type { Clock } from '@orchd/storage';
import { destination, pino, type DestinationStream, type Logger } from 'pino';

export type { Logger };

/** This many characters are buffered for a stalled reader. Further lines are dropped. */
const MAX_UNREAD = 4 * 2 ** 20;
/** Pipe writes up to this size are atomic, so the output of handlers never ends up inside a log line. */
const MAX_WRITE = 4096;
/** How long an exiting process waits for a stalled reader. */
const LAST_LINES_MS = 500;

/** Logs JSON lines, or readable lines on a terminal. Job payloads, results and keys are never logged. */
export function createLogger(stdout: { readonly isTTY: boolean; readonly fd: number }): {
  readonly log: Logger;
  /** Stops logging, and resolves when the remaining lines have been written or given up on. */
  readonly end: () => Promise<void>;
} {
  const stream: LogStream = stdout.isTTY
    ? pretty({ colorize: true, translateTime: 'SYS:HH:MM:ss.l', ignore: 'pid,hostname', sync: true })
    : destination({ fd: stdout.fd, sync: false, maxLength: MAX_UNREAD, maxWrite: MAX_WRITE });
  // A closed pipe (`orchd | head`) or a full disk loses log lines, but must not stop the service.
  stream.on('error', () => undefined);
  // Pino calls flushSync after a fatal line, which would block the event loop for as long as a full pipe is not read.
  Object.assign(stream, { flushSync: () => undefined });
  const log = pino(
    { base: null, timestamp: pino.stdTimeFunctions.isoTime, formatters: { level: (level) => ({ level }) }, hooks: { streamWrite: masked } },
    stream,
  );
  let ended: Promise<void> | undefined;
  return {
    log,
    end: () => {
      log.level = 'silent';
      // Otherwise Pino would retry the remaining lines on exit for as long as the write fails.
      return (ended ??= flush(stream).then(() => stream.destroy()));
    },
  };
}

/** An uncaught error or a handler module can put a credential in any field. Masking the line as one string could break its escapes. */
function masked(line: string): string {
  return `${JSON.stringify(JSON.parse(line, (_, value: unknown) => (typeof value === 'string' ? maskText(value) : value)))}\n`;
}

type LogStream = NodeJS.EventEmitter & DestinationStream & { end(): void; destroy(): void };

/** Lines are written asynchronously so that a slow reader delays nothing, which means that they must be flushed before exit. */
function flush(stream: LogStream): Promise<void> {
  return new Promise((resolve) => {
    const timer = setTimeout(resolve, LAST_LINES_MS);
    for (const event of ['close', 'error']) {
      stream.once(event, () => {
        clearTimeout(timer);
        resolve();
      });
    }
    stream.end();
  });
}

const INTERVAL_MS = 1000;

/** Logs the progress of a WAL replay in bytes, at most once a second, so that a short replay stays silent. */
export function replayLog(log: Pick<Logger, 'info'>, clock: Clock): (done: number, total: number) => void {
  let loggedAt = clock.monoMs();
  return (done, total) => {
    const now = clock.monoMs();
    if (now - loggedAt < INTERVAL_MS) return;
    loggedAt = now;
    log.info({ done, total, percent: Math.floor((100 * done) / Math.max(1, total)) }, 'replaying the log');
  };
}
