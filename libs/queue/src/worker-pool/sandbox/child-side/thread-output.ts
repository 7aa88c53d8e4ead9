import { writeSync } from 'node:fs';
import type { Writable } from 'node:stream';
import { Buffer, setTimeout } from './primordials.js';

const POLL_MS = 5;
/** If the pipe stays full for this long, the thread continues, and its stream buffers the output. */
const PATIENCE_MS = 1000;

/** Used only to sleep with `Atomics.wait`. */
const sleeper = new Int32Array(new SharedArrayBuffer(Int32Array.BYTES_PER_ELEMENT));

/**
 * Makes a thread write to stdout and stderr synchronously. Node would forward the first line and buffer the rest until the event loop
 * turns, so the output of a handler that then hangs would be lost.
 */
export function writeDirectly(): void {
  writeTo(1, process.stdout);
  writeTo(2, process.stderr);
}

/** Redirects a stream to a descriptor, which can be a non-blocking pipe. */
export function writeTo(fd: number, stream: Writable): void {
  // Writing a backlog must not block the event loop, which has to send heartbeats.
  let hasBacklog = false;
  const write = (text: Buffer, done: () => void): void => {
    const rest = writePatiently(fd, text, hasBacklog ? 0 : PATIENCE_MS);
    if (rest.length > 0) {
      hasBacklog = true;
      setTimeout(write, POLL_MS, rest, done);
      return;
    }
    done();
    if (stream.writableLength === 0) hasBacklog = false;
  };
  Object.assign(stream, {
    _writev: null,
    _write(chunk: string | Buffer, encoding: BufferEncoding, done: () => void) {
      write(typeof chunk === 'string' ? Buffer.from(chunk, encoding) : chunk, done);
    },
  });
}

/** Returns the part that the pipe had no room for. It never throws, because losing the reader must not fail the job. */
function writePatiently(fd: number, text: Buffer, patienceMs: number): Buffer {
  let rest = text;
  for (let waitedMs = 0; rest.length > 0;) {
    try {
      rest = rest.subarray(writeSync(fd, rest));
      waitedMs = 0;
    } catch (error) {
      if ((error as NodeJS.ErrnoException).code !== 'EAGAIN') return Buffer.alloc(0);
      if (waitedMs >= patienceMs) break;
      Atomics.wait(sleeper, 0, 0, POLL_MS);
      waitedMs += POLL_MS;
    }
  }
  return rest;
}
