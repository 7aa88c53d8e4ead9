// node management-child.mjs MEASUREMENT JSON: runs one measurement in its own process, and prints the result as one line of JSON.
import assert from 'node:assert/strict';
import { percentile } from './lib/statistics.mjs';
import * as sides from './management/sides.mjs';

const BATCH = 1000;
const ENQUEUE_EVERY_MS = 5;
const MEMORY_SAMPLES = 20;

async function fill(side, jobs, delayMs, note) {
  for (let first = 0; first < jobs; first += BATCH) {
    const orders = Array.from({ length: BATCH }, (_, i) => String(first + i));
    await side.add(orders, delayMs, note);
  }
}

/** The enqueues do not wait for each other, and count from the time at which they were due, so a blocked event loop is included. */
async function withEnqueues(side, action) {
  const latencies = [];
  const startMs = performance.now();
  const sendDue = () => {
    for (let dueMs; (dueMs = startMs + latencies.length * ENQUEUE_EVERY_MS) <= performance.now();) {
      const fromMs = dueMs;
      latencies.push(side.addOther().then(() => performance.now() - fromMs));
    }
  };
  const timer = setInterval(sendDue, 1);
  await action();
  const ms = performance.now() - startMs;
  clearInterval(timer);
  sendDue();
  return { ms, enqueueP99Ms: percentile(await Promise.all(latencies), 99) };
}

async function bulk(side, jobs) {
  await fill(side, jobs, 3_600_000);
  const results = {};
  for (const { action, prepare, run, count } of side.actions(jobs)) {
    await prepare?.();
    results[action] = await withEnqueues(side, run);
    assert.equal(await count(), jobs, `${action} must change every job`);
  }
  return results;
}

async function search(side, jobs) {
  await fill(side, jobs);
  const startMs = performance.now();
  assert.equal(await side.find('4711'), 1);
  return { ms: performance.now() - startMs };
}

function liveBytes() {
  globalThis.gc();
  const { heapUsed, external } = process.memoryUsage();
  return heapUsed + external;
}

/** Memory is sampled during a second search, because the forced garbage collections would distort the time. */
async function payload(side, jobs) {
  await fill(side, jobs, undefined, 'x'.repeat(275));
  const startMs = performance.now();
  assert.equal(await side.findByPayload('4711'), 1);
  const ms = performance.now() - startMs;
  const before = liveBytes();
  let peak = before;
  let timer;
  const sample = () => {
    peak = Math.max(peak, liveBytes());
    timer = setTimeout(sample, ms / MEMORY_SAMPLES);
  };
  sample();
  await side.findByPayload('4711');
  clearTimeout(timer);
  return { ms, addedBytes: peak - before };
}

const [measurement, args] = process.argv.slice(2);
const { side, settings, jobs, checkout } = JSON.parse(args);
console.log(JSON.stringify(await { bulk, search, payload }[measurement](await sides[side](settings, checkout), jobs)));
process.exit(0); // The connections are still open.
