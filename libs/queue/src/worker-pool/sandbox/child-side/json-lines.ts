import type { Duplex } from 'node:stream';
import { parse, stringify } from './primordials.js';

// The pipe between the pool and a handler process carries one JSON value per line.

/** The pipe's file descriptor in a handler process. */
export const PIPE_FD = 3;
/** This exceeds the longest valid message: 16 Mi characters, all of them escaped, plus the envelope. */
const MAX_LINE = 128 * 2 ** 20;

/** The leading line feed separates the message from any partial line of other code. */
export function toLine(value: unknown): string {
  return `\n${stringify(value)}\n`;
}

/** Writes synchronously if the pipe has room. */
export function sendLine(pipe: Duplex, value: unknown): void {
  pipe.write(toLine(value));
}

/** Skips lines that are not JSON or are too long. */
export function receiveLines(pipe: Duplex, receive: (value: unknown) => void): void {
  let rest = '';
  pipe.setEncoding('utf8');
  // An error means that the other side has exited, which is handled elsewhere.
  pipe.on('error', () => undefined);
  pipe.on('data', (chunk: string) => {
    const end = chunk.lastIndexOf('\n');
    const lines = end === -1 ? '' : rest + chunk.slice(0, end);
    rest = end === -1 ? rest + chunk : chunk.slice(end + 1);
    if (rest.length > MAX_LINE) rest = '';
    for (const line of lines.split('\n')) {
      const value = parsed(line);
      if (value !== undefined) receive(value);
    }
  });
}

function parsed(line: string): unknown {
  try {
    return line === '' ? undefined : parse(line);
  } catch {
    return undefined;
  }
}
