// A worker process without an HTTP API, so all that an operator learns about it comes through the storage.
import { existsSync } from 'node:fs';
import { setTimeout } from 'node:timers/promises';
import { createQueue, DiscardJob } from 'orchd';

const backoff = { delayMs: (attempt) => (attempt < 3 ? 10 : 3_600_000) };

function callCarrier({ payload }) {
  if (payload?.downUntilFile && !existsSync(payload.downUntilFile)) throw new Error('503 carrier unavailable');
}

await createQueue({
  ...JSON.parse(process.argv[2]),
  retryBaseMs: 10,
  handlers: {
    order: (job, ctx) => ctx.step('ship', () => callCarrier(job), { backoff }),
    mail({ payload }) {
      if (payload?.bounces) throw new DiscardJob('550 no such mailbox');
    },
    label: { handle: callCarrier, backoff },
    // The last run stays alive, as an upload does until the memory is exhausted.
    upload: (job) => (job.requeues < 3 ? process.kill(process.pid, 'SIGKILL') : setTimeout(3_600_000)),
  },
});
