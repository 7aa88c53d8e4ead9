import type { Clock } from '../../../../runtime/clock.js';
import type { OpenFile } from '../disk/file-system.js';
import type { Warn } from '../recovery/repair.js';

const KEPT = 1024;
const SYNCS = 20;
const BUDGET_MS = 100;
/** No disk syncs this fast. A faster sync did not reach one, as on tmpfs or a volume mounted without barriers. */
const SUSPICIOUS_MS = 0.02;
/** A blocking sync is tried only if asynchronous syncs have just been this fast. */
const QUICK_MS = 1;
const PAGE = Buffer.alloc(4096);

/** The durations of recent syncs, in ms. */
export class SyncTimes {
  readonly #times: number[] = [];
  #next = 0;
  lastMs = 0;
  #beforeMs = 0;

  /** The faster of the last two syncs. A single slow one may have waited for the event loop rather than the disk. */
  get lowestMs(): number {
    return Math.min(this.lastMs, this.#beforeMs);
  }

  add(ms: number): void {
    this.#beforeMs = this.lastMs;
    this.lastMs = ms;
    this.#times[this.#next] = ms;
    this.#next = (this.#next + 1) % KEPT;
  }

  /** Both are 0 before the first sync. */
  percentiles(): { p50Ms: number; p99Ms: number } {
    // Every /stats request calls this. A typed array sorts in 0.03 ms, and an array with a comparator in 0.26 ms.
    const sorted = new Float64Array(this.#times).sort();
    const at = (share: number) => sorted[Math.min(sorted.length - 1, Math.floor(sorted.length * share))] ?? 0;
    return { p50Ms: at(0.5), p99Ms: at(0.99) };
  }
}

/** Times up to 20 syncs of a page of zeroes at `offset`, and warns if they are too fast to be real. */
export async function probeSyncs(file: OpenFile, offset: number, times: SyncTimes, clock: Clock, warn: Warn): Promise<void> {
  const start = clock.monoMs();
  for (let n = 0; n < SYNCS && clock.monoMs() - start < BUDGET_MS; n++) {
    await file.write(PAGE, PAGE.length, offset);
    const before = clock.monoMs();
    await file.sync();
    times.add(clock.monoMs() - before);
  }
  const { p50Ms } = times.percentiles();
  if (p50Ms > QUICK_MS) return;
  await file.write(PAGE, PAGE.length, offset);
  const blockingMs = file.timeSync();
  if (blockingMs >= SUSPICIOUS_MS) return;
  warn('The disk does not sync: acknowledged writes may be lost in a power cut.', { fdatasyncMs: blockingMs });
}
