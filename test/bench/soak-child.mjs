// node --expose-gc soak-child.mjs JSON: runs one workload, and prints the heap after each number of jobs in `sizes` as one line of JSON.
import { setTimeout as sleep } from 'node:timers/promises';
import { loadPackage } from './lib/checkouts.mjs';
import { WORKLOADS } from './soak/workloads.mjs';

const { workload, settings, sizes, checkout } = JSON.parse(process.argv[2]);
const { request, handler, state } = WORKLOADS[workload];
const { createQueue } = await loadPackage('@orchd/queue/standalone', checkout);
const log = { debug: () => undefined, warn: () => undefined, error: () => undefined };
const queue = await createQueue({ ...settings, log, workers: 20, handlers: { soak: handler } });

const heaps = [];
let sent = 0;
for (const size of sizes) {
  while (sent < size) {
    await Promise.all(Array.from({ length: Math.min(100, size - sent) }, () => queue.enqueue({ type: 'soak', ...request(sent++) })));
  }
  await queue.untilEmpty();
  // Finalizers run between collections, and can release more.
  for (let i = 0; i < 3; i++) await sleep(50).then(() => globalThis.gc());
  heaps.push(process.memoryUsage().heapUsed);
}
const { counts } = await queue.stats();
await queue.close();
if (counts[state] !== sent) throw new Error(`expected ${sent} ${state} jobs, but found ${JSON.stringify(counts)}`);
console.log(JSON.stringify(heaps));
