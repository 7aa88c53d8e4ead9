// A worker with the schedules that its parent process passes. The parent can advance the worker's clock, while the storage keeps real time.
import { createQueue } from 'orchd';
import { createStorage } from 'orchd/storage';
import { ManualClock } from 'orchd/testing';

const TICK_MS = 50;

const { settings, schedules } = JSON.parse(process.argv[2]);
const clock = new ManualClock(Date.now());
setInterval(() => clock.advance(TICK_MS), TICK_MS);

const queue = await createQueue({
  adapter: await createStorage(settings),
  clock,
  handlers: { payout: { schedules, handle: ({ payload }) => payload } },
});

process.on('message', (ms) => {
  clock.advance(ms);
  process.send('advanced');
});
process.on('disconnect', async () => {
  await queue.close();
  process.exit(0);
});
process.send('started');
