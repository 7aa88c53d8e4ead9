// Retakes docs/dashboard.png. A shop runs for an hour on a manual clock, and its carrier is down for the last nine minutes.
import { join } from 'node:path';
import { setTimeout } from 'node:timers/promises';
import { createTestQueue } from 'orchd/testing';
import { root } from '../run.mjs';
import { withDashboard } from './with-dashboard.mjs';

const MINUTE_MS = 60_000;
let minute = 0;
const fail = (message) => Promise.reject(new Error(message));
const queue = await createTestQueue({
  startAt: (Math.floor(Date.now() / MINUTE_MS) - 59) * MINUTE_MS,
  log: { debug() {}, warn() {}, error: console.error },
  queues: { orders: { workers: 8 }, mail: { workers: 4 }, reports: { workers: 1 } },
  handlers: {
    order: (_job, ctx) => ctx.step('ship', () => minute > 50 && fail('503 carrier unavailable'), { maxAttempts: 12 }),
    receipt: { maxAttempts: 1, handle: ({ payload }) => payload === 0 && minute % 20 === 7 && fail('550 mailbox does not exist') },
    report: () => undefined,
  },
});
await queue.pause('reports');
const add = (length, type, name) => queue.enqueueMany(Array.from({ length }, (_, payload) => ({ type, queue: name, payload })));
for (; minute < 59; minute++) {
  await add(16 + ((minute * 7) % 9), 'order', 'orders');
  await add(8 + (minute % 4), 'receipt', 'mail');
  if (minute === 46) await add(2, 'report', 'reports');
  await queue.advance(MINUTE_MS);
}
// Short steps let the process send its heartbeats.
for (let second = 0; second < 6; second++) await queue.advance(1000);
await withDashboard(queue, '', async (page) => {
  await Promise.all(['Why jobs are retrying', 'Job types in the last hour'].map((text) => page.getByText(text).waitFor()));
  // The API measures the arrivals in real time, so the last minute runs at that pace.
  for (let second = 0; second < 48; second++) {
    if (second % 3 === 0) await add(1, 'order', 'orders');
    if (second % 6 === 0) await add(1, 'receipt', 'mail');
    await Promise.all([queue.advance(1000), setTimeout(1000)]);
  }
  await page.screenshot({ path: join(root, 'docs/dashboard.png') });
});
