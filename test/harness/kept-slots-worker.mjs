// A worker process for kept-slots-kill9.e2e-spec.ts. Its argument is JSON: { settings, ledger }.
// A video has a task open at a provider from its first start until it finishes. The ledger is a file outside the storage.
import { appendFileSync } from 'node:fs';
import { setTimeout } from 'node:timers/promises';
import { createQueue, DiscardJob } from 'orchd';

const { settings, ledger } = JSON.parse(process.argv[2]);
/** Kills and random failures must never make a job dead. */
const PERSISTENT = { maxAttempts: 1000, backoff: { baseMs: 5, capMs: 20 } };
const silent = () => undefined;

const record = (event, { id, epoch, group }) => appendFileSync(ledger, `${JSON.stringify({ event, id, epoch, key: group.key })}\n`);

const polls = (ctx, request) =>
  ctx.children(
    'polls',
    [1, 2].map(() => ({ type: 'poll', maxRequeues: 1000, ...request })),
  );

function failSometimes() {
  if (Math.random() < 0.3) throw new Error('a random failure');
}

const WAITS = {
  sleep: (_job, ctx) => ctx.sleep('render', 40),
  signal: (_job, ctx) => ctx.waitForSignal('rendered'),
  backoff: failSometimes,
  childrenElsewhere: (_job, ctx) => polls(ctx, { queue: 'other' }),
  childrenInGroup: ({ group }, ctx) => polls(ctx, { group }),
  death(job) {
    if (Math.random() < 0.5) return;
    record('close', job);
    throw new DiscardJob('a bug');
  },
};

await createQueue({
  ...settings,
  log: { debug: silent, warn: silent, error: silent },
  queues: { default: 8, other: 8 },
  handlers: {
    poll: { ...PERSISTENT, handle: () => setTimeout(10).then(failSometimes) },
    video: {
      ...PERSISTENT,
      async handle(job, ctx) {
        record('open', job);
        await ctx.step('submit', () => setTimeout(10));
        await WAITS[job.payload](job, ctx);
        record('close', job);
      },
      async onCancel(job, ctx) {
        await ctx.sleep('abort', 20);
        record('close', job);
      },
    },
  },
});
