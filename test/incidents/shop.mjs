// A worker process without an HTTP API, so all that an operator learns about it comes through the storage.
import { existsSync } from 'node:fs';
import { setTimeout } from 'node:timers/promises';
import { createQueue, DiscardJob } from 'orchd';
import { systemClock } from 'orchd/storage';

const backoff = { delayMs: (attempt) => (attempt < 3 ? 10 : 3_600_000) };

function callCarrier({ payload }) {
  if (payload?.downUntilFile && !existsSync(payload.downUntilFile)) throw new Error('503 carrier unavailable');
}

const { withSchedule, ...options } = JSON.parse(process.argv[2]);
let [syncs, skippedMs] = [0, 0];
const clock = { ...systemClock, monoMs: () => systemClock.monoMs() + skippedMs };

/** The fourth run hangs, and the clock skips ten minutes so that the test need not wait for them. */
async function sync() {
  if (++syncs < 4) return;
  skippedMs = 600_000;
  await setTimeout(3_600_000);
}

await createQueue({
  ...options,
  ...(withSchedule && { clock, leaseMs: 3_600_000 }),
  retryBaseMs: 10,
  handlers: {
    order: (job, ctx) => ctx.step('ship', () => callCarrier(job), { backoff }),
    mail({ payload }) {
      if (payload?.bounces) throw new DiscardJob('550 no such mailbox');
    },
    label: { handle: callCarrier, backoff },
    sync: { handle: sync, schedules: withSchedule ? { often: { everyMs: 1000, overlap: 'skip' } } : {} },
    reset: { handle: callCarrier, removeOnDead: true },
    code: { handle: callCarrier, expireAfterMs: 1 },
    // The last run stays alive, as an upload does until the memory is exhausted.
    upload: (job) => (job.requeues < 3 ? process.kill(process.pid, 'SIGKILL') : setTimeout(3_600_000)),
  },
});
