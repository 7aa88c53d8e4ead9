import { execFileSync } from 'node:child_process';
import { closeSync, constants, mkdtempSync, openSync, readSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { Writable } from 'node:stream';
import { setTimeout } from 'node:timers/promises';
import { writeTo } from './thread-output.js';

const LINE = `${'x'.repeat(99)}\n`;

const describeWithFifo = process.platform === 'win32' ? describe.skip : describe;

describeWithFifo('The output of a thread', () => {
  let folder: string;
  let pipe: number;
  beforeEach(() => {
    folder = mkdtempSync(join(tmpdir(), 'orchd-output-'));
    execFileSync('mkfifo', [join(folder, 'pipe')]);
    pipe = openSync(join(folder, 'pipe'), constants.O_RDWR | constants.O_NONBLOCK);
  });
  afterEach(() => {
    closeSync(pipe);
    rmSync(folder, { recursive: true });
  });

  function read(): string {
    const text = Buffer.alloc(2 ** 20);
    return text.toString('utf8', 0, readSync(pipe, text));
  }

  function streamTo(fd: number): Writable {
    const stream = new Writable({ decodeStrings: false });
    writeTo(fd, stream);
    return stream;
  }

  it('is buffered while the pipe is full, and is written synchronously again after the reader has caught up', async () => {
    const stream = streamTo(pipe);
    for (let i = 0; i < 10_000; i++) stream.write(LINE);
    let text = read();
    while (stream.writableLength > 0) {
      // The stream's timer is due first, and refills the pipe.
      await setTimeout(10);
      text += read();
    }
    expect(text).toBe(LINE.repeat(10_000));
    stream.write('again\n');
    expect(read()).toBe('again\n');
  });

  it('causes no error in the handler when its reader is gone', async () => {
    const closed = openSync(join(folder, 'pipe'), constants.O_RDONLY | constants.O_NONBLOCK);
    await expect(new Promise((resolve) => streamTo(closed).write(LINE, resolve))).resolves.toBeFalsy();
    closeSync(closed);
  });
});
