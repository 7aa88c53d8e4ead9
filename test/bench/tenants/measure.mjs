// The measurements of tenants.bench.mjs. Each runs in a child process, on an empty storage.
import { fork } from 'node:child_process';
import { on, once } from 'node:events';
import { setTimeout } from 'node:timers/promises';
import { createQueue, RateLimited } from 'orchd';
import { countPostgres, countRedis } from '../idle/counters.mjs';

export { groupRate } from '../composition/measure.mjs';

export const QUOTA = { calls: 30, perMs: 1000, limit: 4, callMs: 20 };
const SMALL_JOBS = 20;
const BATCH = 1000;
const HOUR_MS = 3_600_000;

/** An API that allows each customer a number of calls in a fixed window. `call` resolves with the delay of a 429, or with 0. */
function mockApi() {
  const windows = new Map();
  const counts = { calls: 0, refused: 0, mostRefusedInWindow: 0 };
  async function call(customer) {
    const now = performance.now();
    if (!(windows.get(customer)?.until > now)) windows.set(customer, { until: now + QUOTA.perMs, calls: 0 });
    const window = windows.get(customer);
    const excess = ++window.calls - QUOTA.calls;
    counts.calls++;
    if (excess > 0) counts.refused++;
    counts.mostRefusedInWindow = Math.max(counts.mostRefusedInWindow, excess);
    await setTimeout(QUOTA.callMs);
    return excess > 0 ? Math.max(1, window.until - performance.now()) : 0;
  }
  return { call, counts };
}

/** Runs the jobs of a customer who exceeds the quota. A small customer is timed alone before, and again in the middle of that. */
export async function quota({ settings, jobs, rate }) {
  const api = mockApi();
  async function call({ group }) {
    const retryInMs = await api.call(group.key);
    if (retryInMs > 0) throw new RateLimited(retryInMs, { scope: 'group' });
  }
  const queue = await createQueue({ ...settings, workers: 32, handlers: { call } });
  async function timed(key, count) {
    const group = { key, limit: QUOTA.limit, ...(rate && { rate: { jobs: rate, perMs: QUOTA.perMs } }) };
    const start = performance.now();
    const added = await queue.enqueueMany(Array.from({ length: count }, () => ({ type: 'call', group })));
    for (const { id } of added) await queue.result(id);
    return performance.now() - start;
  }
  await timed('warm-up', SMALL_JOBS);
  const aloneMs = await timed('alone', SMALL_JOBS);
  api.counts.calls = 0;
  const [largeMs, smallMs] = await Promise.all([timed('large', jobs), setTimeout(1500).then(() => timed('small', SMALL_JOBS))]);
  return { ...api.counts, calls: api.counts.calls - SMALL_JOBS, largeMs, smallMs, aloneMs };
}

/** Makes `count` groups or jobs wait. It calls the storage directly, which is several times faster than running handlers. */
async function fill(settings, waitsFor, count) {
  const queue = await createQueue(settings);
  const { storage } = queue;
  // The first job of a rated group uses up the rate, and the second waits.
  const rated = (n) => ({ type: 'job', group: { key: `tenant-${n}`, limit: 2, rate: { jobs: 1, perMs: HOUR_MS } } });
  const requestsOf = (n) => (waitsFor === 'group' ? [rated(n), rated(n)] : [{ type: 'job' }]);
  const settle = (job) =>
    waitsFor === 'group' ? storage.ack(job, null, { remove: true }) : storage.release(job, { forSignal: { name: 'go', seen: 0 } });
  for (let settled = 0; settled < count;) {
    await queue.enqueueMany(Array.from({ length: BATCH }, (_, i) => requestsOf(settled + i)).flat());
    for (const end = settled + BATCH; settled < end;) {
      const jobs = await storage.claim({ queue: 'default', limit: BATCH, owner: 'bench', leaseMs: HOUR_MS, waitMs: 1000 });
      await Promise.all(jobs.map(settle));
      settled += jobs.length;
    }
  }
  await queue.close();
}

/** Returns the CPU time and the requests of an idle process in which `count` groups wait for their rate, or `count` jobs for a signal. */
export async function idle({ settings, waitsFor, count, idleMs }) {
  await fill(settings, waitsFor, count);
  const proxy = settings.postgresUrl && (await countPostgres(Number(new URL(settings.postgresUrl).port)));
  const throughProxy = proxy && { postgresUrl: settings.postgresUrl.replace(/:\d+\//, `:${proxy.port}/`) };
  await createQueue({ ...settings, ...throughProxy, workers: 64, handlers: { job: () => undefined } });
  globalThis.gc();
  await setTimeout(idleMs / 2);
  const counter = proxy ?? (settings.redisUrl && (await countRedis(Number(new URL(settings.redisUrl).port))));
  const [sent, cpu] = [counter?.read(0).sent, process.cpuUsage()];
  await setTimeout(idleMs);
  const { user, system } = process.cpuUsage(cpu);
  return { cpuMsPerSecond: (user + system) / idleMs, requestsPerSecond: counter && ((counter.read(0).sent - sent) * 1000) / idleMs };
}

/** Returns the milliseconds from sending each signal until the code after the wait runs in another process. */
export async function signalDelays({ settings, library, count }) {
  const worker = fork(new URL('signal-worker.mjs', import.meta.url), [library, JSON.stringify(settings), String(count)]);
  process.once('exit', () => worker.kill('SIGKILL'));
  const [ids] = await once(worker, 'message');
  const send = await SENDERS[library](settings);
  const wakes = on(worker, 'message');
  const delays = [];
  for (const id of ids) {
    await setTimeout(20);
    const sentAt = process.hrtime.bigint();
    await send(id);
    const [wokeAt] = (await wakes.next()).value;
    delays.push(Number(BigInt(wokeAt) - sentAt) / 1e6);
  }
  return delays;
}

const SENDERS = {
  async orchd(settings) {
    const queue = await createQueue({ ...settings, ...(settings.dataDir && { shareDataDir: true }) });
    return (id) => queue.signal(id, 'go', true);
  },
  async DBOS({ postgresUrl }) {
    const { DBOSClient } = await import('@dbos-inc/dbos-sdk');
    const client = await DBOSClient.create({ systemDatabaseUrl: postgresUrl });
    return (id) => client.send(id, true, 'go');
  },
};
