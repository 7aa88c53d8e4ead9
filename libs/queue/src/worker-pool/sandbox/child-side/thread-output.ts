import { writeSync } from 'node:fs';
import { Buffer } from './primordials.js';

const POLL_MS = 5;
/** If the pipe stays full for this long, output is dropped until it is read again. */
const PATIENCE_MS = 1000;

/** Used only to sleep with `Atomics.wait`. */
const sleeper = new Int32Array(new SharedArrayBuffer(Int32Array.BYTES_PER_ELEMENT));

/**
 * Makes a thread write to stdout and stderr synchronously. Node would forward the first line and buffer the rest until the event loop
 * turns, so the output of a handler that then hangs would be lost.
 */
export function writeDirectly(): void {
  for (const [fd, stream] of [
    [1, process.stdout],
    [2, process.stderr],
  ] as const) {
    const write = writerTo(fd);
    Object.assign(stream, {
      _writev: null,
      _write(chunk: string | Buffer, encoding: BufferEncoding, done: () => void) {
        write(typeof chunk === 'string' ? Buffer.from(chunk, encoding) : chunk);
        done();
      },
    });
  }
}

/** Supports non-blocking pipes. The writer never throws, because losing the reader must not fail the job. */
export function writerTo(fd: number): (text: Buffer) => void {
  let patienceMs = PATIENCE_MS;
  return (text) => {
    for (let at = 0; at < text.length;) {
      try {
        at += writeSync(fd, text, at);
        patienceMs = PATIENCE_MS;
      } catch (error) {
        if ((error as NodeJS.ErrnoException).code !== 'EAGAIN' || patienceMs <= 0) return;
        Atomics.wait(sleeper, 0, 0, POLL_MS);
        patienceMs -= POLL_MS;
      }
    }
  };
}
