import { setTimeout } from 'node:timers/promises';
import { systemClock } from '../contract/index.js';
import { JobReader } from './job-reader.js';

const readerOf = (flushed: () => Promise<unknown>) => new JobReader(null as never, { flushed } as never, systemClock);

it('does not blame the disk for the time in which the event loop was blocked', async () => {
  // A write and its sync each need a turn of the event loop.
  const reading = readerOf(() => setTimeout(1).then(() => setTimeout(1))).whenDurable('job');
  Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 1200);
  expect(await reading).toBe('job');
});

it('reports a disk that does not finish a flush', async () => {
  await expect(readerOf(() => new Promise(() => undefined)).whenDurable('job')).rejects.toMatchObject({ code: 'storage_slow' });
});
