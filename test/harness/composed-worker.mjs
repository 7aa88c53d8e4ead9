// A worker process for composition-kill9.e2e-spec.ts. Its argument is JSON: { settings, ledger, maxActive, jobs }.
// It enqueues `jobs`, runs whatever it can claim, and records what its handlers do in the ledger, which is a file outside the storage.
import { appendFileSync } from 'node:fs';
import { setTimeout } from 'node:timers/promises';
import { Logger } from '@nestjs/common';
import { HandlerRegistry, QueueService, WorkerPool } from 'orchd/queue';
import { createStorage } from 'orchd/storage';

const { settings, ledger, maxActive, jobs } = JSON.parse(process.argv[2]);
/** Kills and random failures must never make a job dead. */
const PERSISTENT = { maxAttempts: 1000, backoff: { baseMs: 1, capMs: 5 } };
const REQUEUES = { maxRequeues: 1000 };

const record = (event, { id, epoch, group }, name) => appendFileSync(ledger, `${JSON.stringify({ event, id, epoch, group, name })}\n`);

async function step(job, ctx, name) {
  await ctx.step(name, async () => {
    record('start', job, name);
    await setTimeout(5 + Math.random() * 15);
    record('stop', job, name);
  });
  record('saved', job, name);
}

async function task(job, ctx) {
  await step(job, ctx, 'first');
  if (Math.random() < 0.15) throw new Error('a random failure');
  if (job.payload.sleeps) await ctx.sleep('rest', 10);
  await step(job, ctx, 'second');
  record('trigger', job, job.group.key);
  await queue.enqueue({ type: 'index', payload: job.group.key, debounce: { key: job.group.key, ms: 30, maxMs: 100 }, ...REQUEUES });
  return job.payload.value;
}

const sum = (values) => values.reduce((total, value) => total + value, 0);

Logger.overrideLogger(false);
const storage = await createStorage({ ...settings, lockWaitMs: Infinity, warn: () => undefined });
await storage.open();
const registry = new HandlerRegistry();
registry.register('task', task, PERSISTENT);
registry.register('index', async (job) => record('index', job, job.payload), PERSISTENT);
registry.register('static-parent', async (_, ctx) => sum(await (await ctx.outcomes()).results()), PERSISTENT);
registry.register('dynamic-parent', async (job, ctx) => sum(await (await ctx.children('tasks', job.payload)).results()), PERSISTENT);
const pool = new WorkerPool(storage, registry, {
  queues: { default: { workers: 8, maxActive } },
  ...(storage.capabilities.shared && { leaseMs: 1000 }),
});
const queue = new QueueService(storage, registry, {}, pool);
await queue.enqueueMany(jobs);
pool.start();
record('ready', { id: process.pid });

for (;;) {
  const { ready, delayed, active } = await storage.counts();
  if (ready + delayed + active === 0) record('drained', { id: process.pid });
  await setTimeout(50);
}
