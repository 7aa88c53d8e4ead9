// Retakes docs/week.png. A shop runs for a week on a manual clock. Its mail provider fails for two hours one night, and a deploy makes
// invoices ten times slower. The picture is taken after a restart, so it shows what the write-ahead log has kept.
import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setImmediate as nextTurn, setTimeout as sleep } from 'node:timers/promises';
import { createQueue } from 'orchd';
import { ManualClock } from 'orchd/testing';
import { withDashboard } from './with-dashboard.mjs';
import { root } from '../run.mjs';

const MINUTE_MS = 60_000;
const HOUR_MS = 60 * MINUTE_MS;
const midnight = new Date().setHours(0, 0, 0, 0);
const outageAt = midnight - 94 * HOUR_MS;
const deployAt = midnight - 34 * HOUR_MS;
const clock = new ManualClock(Date.now() - 168 * HOUR_MS);
const dataDir = await mkdtemp(join(tmpdir(), 'orchd-week-'));

let running = 0;
async function work(ms) {
  running++;
  await new Promise((resolve) => clock.setTimer(ms, resolve));
  running--;
}

async function receipt() {
  await work(100);
  if (clock.wallMs() >= outageAt && clock.wallMs() < outageAt + 2 * HOUR_MS) throw new Error('503 mail provider unavailable');
}

function start(invoiceMs) {
  const handlers = { order: () => work(200), receipt, invoice: () => work(invoiceMs) };
  return createQueue({ dataDir, clock, handlers, workers: 32, log: { debug() {}, warn() {}, error() {} } });
}

async function runJobs(queue, counts) {
  const jobs = Object.entries(counts).flatMap(([type, length]) => Array.from({ length }, () => ({ type, maxAttempts: 1 })));
  await queue.enqueueMany(jobs);
  while (running < jobs.length) await sleep(1);
  while (running > 0) {
    clock.advance(100);
    await nextTurn();
  }
  while ((await queue.stats()).active > 0) await sleep(1);
}

async function runUntil(end, invoiceMs) {
  const queue = await start(invoiceMs);
  for (let at = clock.wallMs(); at < end; at += 15 * MINUTE_MS) {
    const load = 1 - Math.cos(((new Date(at).getHours() - 2) / 12) * Math.PI) + Math.random();
    await runJobs(queue, { order: 3 + 5 * load, receipt: 3 + 2 * load, invoice: 1 });
    // The timers that store the figures have to fire. The rest of the period is skipped.
    clock.advance(MINUTE_MS);
    await sleep(5);
    clock.jumpWall(Math.min(end, at + 15 * MINUTE_MS) - clock.wallMs());
  }
  await queue.close();
}

try {
  await runUntil(deployAt, 500);
  await runUntil(Date.now(), 5000);
  await withDashboard(await start(5000), '#/overview?range=week', async (page) => {
    await page.getByText('Mean run time by type').waitFor();
    const { y, height } = await page.locator('.activity').boundingBox();
    await page.screenshot({
      path: join(root, 'docs/week.png'),
      fullPage: true,
      clip: { x: 88, y: y - 12, width: 1352, height: height + 24 },
    });
  });
} finally {
  await rm(dataDir, { recursive: true });
}
