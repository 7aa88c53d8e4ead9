import { readFileSync } from 'node:fs';

// Uses the given amount of CPU time, in slices. With `beats: 'inside'` it sends a heartbeat about every millisecond. With 'between' it
// sends one only after each `sliceMs`, as the Go prototype did.
export function handle({ payload: { workMs, sliceMs, beats } }, ctx) {
  const end = cpuMs() + workMs;
  for (let next = cpuMs() + sliceMs; cpuMs() < end;) {
    let x = 0;
    for (let i = 0; i < 100_000; i++) x = (x * 31 + i) | 0;
    if (beats === 'inside') ctx.heartbeat();
    else if (cpuMs() >= next) {
      ctx.heartbeat();
      next = cpuMs() + sliceMs;
    }
  }
}

/** Returns the CPU time of this thread. Node 20 has no API for it, so it is read from Linux. */
function cpuMs() {
  const [nanoseconds] = readFileSync('/proc/thread-self/schedstat', 'utf8').split(' ');
  return Number(nanoseconds) / 1e6;
}
