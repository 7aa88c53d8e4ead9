import fs from 'node:fs';
import os from 'node:os';
import path from 'node:path';
import { performance } from 'node:perf_hooks';
import { median } from './statistics.mjs';

const SYNCS = 200;
/** A sync that is faster than this did not reach a disk. */
const FASTEST_SYNC_MS = 0.02;
/** Other programs may use this many cores on average without distorting a run. */
const MAX_BUSY_CORES = 0.2;
const NEVER_WOKEN = new Int32Array(new SharedArrayBuffer(4));

/** Describes the conditions of a run, without identifying the machine. */
export function describeMachine(folder) {
  return {
    date: new Date().toISOString().slice(0, 10),
    node: process.version,
    platform: `${os.platform()} ${os.arch()}`,
    cores: os.availableParallelism(),
    cpu: os.cpus()[0]?.model.trim() ?? 'unknown',
    busy_cores: Number(busyCores().toFixed(2)),
    fdatasync_median_ms: Number(median(syncTimes(folder)).toFixed(4)),
  };
}

/** Returns the reasons not to trust a run. There are none on an idle machine with a real disk. */
export function objections({ busy_cores, fdatasync_median_ms }) {
  const list = [];
  if (busy_cores > MAX_BUSY_CORES) list.push(`Other programs were using ${busy_cores} cores at the start.`);
  if (fdatasync_median_ms < FASTEST_SYNC_MS)
    list.push(`The disk does not sync (${fdatasync_median_ms} ms). Set BENCH_DIR to a directory on a real disk.`);
  return list;
}

/** Samples the CPU use for a second. The load average would still include the build that precedes every run. */
function busyCores() {
  const busyMs = () => os.cpus().reduce((sum, { times }) => sum + times.user + times.nice + times.sys + times.irq, 0);
  const before = busyMs();
  Atomics.wait(NEVER_WOKEN, 0, 0, 1000);
  return (busyMs() - before) / 1000;
}

/** Returns the milliseconds that each write and fdatasync to a preallocated file takes. The thread sleeps for `pauseMs` before each. */
export function syncTimes(folder, count = SYNCS, pauseMs = 0) {
  const file = path.join(folder, 'fdatasync.probe');
  const descriptor = fs.openSync(file, 'w');
  const record = Buffer.alloc(512, 1);
  try {
    fs.writeSync(descriptor, Buffer.alloc(record.length * count));
    fs.fsyncSync(descriptor);
    return Array.from({ length: count }, (_, i) => {
      if (pauseMs > 0) Atomics.wait(NEVER_WOKEN, 0, 0, pauseMs);
      const start = performance.now();
      fs.writeSync(descriptor, record, 0, record.length, i * record.length);
      fs.fdatasyncSync(descriptor);
      return performance.now() - start;
    });
  } finally {
    fs.closeSync(descriptor);
    fs.rmSync(file);
  }
}
