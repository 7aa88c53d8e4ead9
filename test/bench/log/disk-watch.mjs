import { readdirSync, statSync } from 'node:fs';
import { join } from 'node:path';

const INTERVAL_MS = 100;

/** Returns the size of all files in a directory, which can change while it is being read. */
export function folderBytes(folder) {
  let sum = 0;
  for (const name of readdirSync(folder)) sum += statSync(join(folder, name), { throwIfNoEntry: false })?.size ?? 0;
  return sum;
}

/**
 * Compares a log's size on disk with its live data ten times a second. The log has ten seconds to shrink, so it is compared with the most
 * live data in that period. Returns a `stop()` function, which returns the results.
 */
export function watchDisk(storage, folder, segmentBytes) {
  const seen = { samples: 0, max_bytes: 0, max_live_bytes: 0, max_segments_above: 0 };
  const lately = [];
  const look = () => {
    const bytes = folderBytes(folder);
    lately.push(storage.health().figures.liveBytes);
    if (lately.length > FOLLOWS_WITHIN_MS / INTERVAL_MS) lately.shift();
    const live = Math.max(...lately);
    seen.samples++;
    seen.max_bytes = Math.max(seen.max_bytes, bytes);
    seen.max_live_bytes = Math.max(seen.max_live_bytes, live);
    seen.max_segments_above = Math.max(seen.max_segments_above, (bytes - LIVE_MULTIPLE * live) / segmentBytes);
  };
  const timer = setInterval(look, INTERVAL_MS);
  return {
    stop() {
      clearInterval(timer);
      return seen;
    },
  };
}

/** The log is designed to use at most 2.5 times its live data plus 3 segments. */
export const LIVE_MULTIPLE = 2.5;
const FOLLOWS_WITHIN_MS = 10_000;
