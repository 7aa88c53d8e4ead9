import { execFileSync } from 'node:child_process';
import { closeSync, constants, mkdtempSync, openSync, readSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { writerTo } from './thread-output.js';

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

  it('is dropped in whole lines while no listener receives it, and resumes when it is read again', () => {
    const write = writerTo(pipe);
    for (let i = 0; i < 10_000; i++) write(Buffer.from(LINE));
    expect(read()).toMatch(/^(x{99}\n)+$/);
    write(Buffer.from('again\n'));
    expect(read()).toBe('again\n');
  });

  it('causes no error in the handler when its reader is gone', () => {
    const closed = openSync(join(folder, 'pipe'), constants.O_RDONLY | constants.O_NONBLOCK);
    expect(() => writerTo(closed)(Buffer.from(LINE))).not.toThrow();
    closeSync(closed);
  });
});
