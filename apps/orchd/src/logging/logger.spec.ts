import { describe, expect, it, jest } from '@jest/globals';
import type { Clock } from '@orchd/storage';
import { execFileSync } from 'node:child_process';
import { closeSync, constants, mkdtempSync, openSync, readSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setImmediate } from 'node:timers/promises';
import { createLogger, replayLog } from './logger.js';

const PIPE_BYTES = (process.platform === 'darwin' ? 8 : 64) * 1024;

const describeWithFifo = process.platform === 'win32' ? describe.skip : describe;
const itWithFullDevice = process.platform === 'linux' ? it : it.skip;

describeWithFifo('log output that no listener receives', () => {
  let folder: string;
  let reader: number;
  /** The logger owns this descriptor, and closes it when it gives up. */
  let fd: number;
  beforeEach(() => {
    folder = mkdtempSync(join(tmpdir(), 'orchd-log-'));
    const pipe = join(folder, 'pipe');
    execFileSync('mkfifo', [pipe]);
    reader = openSync(pipe, constants.O_RDONLY | constants.O_NONBLOCK);
    // Node opens its own pipes in the same way.
    fd = openSync(pipe, constants.O_WRONLY | constants.O_NONBLOCK);
  });
  afterEach(() => {
    jest.useRealTimers();
    closeSync(reader);
    rmSync(folder, { recursive: true });
  });

  /** Returns the contents of the pipe once there are any, because a write may still be in progress in another thread. */
  async function written(): Promise<string> {
    const bytes = Buffer.alloc(2 * PIPE_BYTES);
    for (;;) {
      try {
        return bytes.toString('utf8', 0, readSync(reader, bytes));
      } catch (error) {
        expect(error).toMatchObject({ code: 'EAGAIN' });
        await setImmediate();
      }
    }
  }

  it('masks credentials in every field, and keeps the line valid', async () => {
    const { log, end } = createLogger({ isTTY: false, fd });
    log.fatal({ err: Object.assign(new Error('failed'), { cmd: 'curl "https://example.org?pass=s3cret"' }) }, 'Bearer s3cret was rejected');
    const line: unknown = JSON.parse(await written());
    await end();
    expect(line).toMatchObject({ err: { cmd: 'curl "https://example.org?pass=[secret]"' }, msg: 'Bearer [secret] was rejected' });
  });

  it('does not prevent the process from exiting', async () => {
    jest.useFakeTimers({ doNotFake: ['nextTick'] });
    const { log, end } = createLogger({ isTTY: false, fd });
    for (let line = 0; line < 2000; line++) log.info({ line }, 'x'.repeat(100));
    const ended = end();
    jest.advanceTimersByTime(499);
    // The deadline is the only timer until the pipe is full and the stream schedules a retry.
    while (jest.getTimerCount() === 1) await setImmediate();
    jest.advanceTimersByTime(1);
    await ended;
    expect((await written()).length).toBeGreaterThan(PIPE_BYTES / 2);
  });

  it('includes the last lines if the pipe has room for them', async () => {
    const { log, end } = createLogger({ isTTY: false, fd });
    log.info('the last line');
    await end();
    expect(await written()).toMatch(/"msg":"the last line"}\n$/);
  });
});

itWithFullDevice('log output that cannot be written does not prevent the process from exiting', async () => {
  const { log, end } = createLogger({ isTTY: false, fd: openSync('/dev/full', constants.O_WRONLY) });
  log.info('lost');
  await end();
  log.info('nobody hears of it');
});

describe('the progress of a replay', () => {
  it('is logged once a second', () => {
    let now = 0;
    const clock = { monoMs: () => now } as Clock;
    const told: unknown[] = [];
    const tell = replayLog(
      {
        info: (fields: unknown) => {
          told.push(fields);
        },
      },
      clock,
    );
    for (now = 0; now <= 2500; now += 100) tell(now, 3000);
    expect(told).toEqual([
      { done: 1000, total: 3000, percent: 33 },
      { done: 2000, total: 3000, percent: 66 },
    ]);
  });
});
