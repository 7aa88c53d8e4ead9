import { setImmediate } from 'node:timers/promises';
import { isFinal, JobTable } from '../../job-table/index.js';
import type { StorageSite } from '../../moving/storage-site.js';
import type { WalStorageOptions } from './journal.js';
import { readMarker, writeMarker } from './log/disk/migrated-marker.js';
import { nodeFileSystem } from './log/disk/node-file-system.js';
import { findingsOf } from './log/recovery/inspection.js';
import { RecordDecoder } from './record-codec.js';
import { assertHoldsLog } from './wal-tools.js';
import { WalStorageAdapter } from './wal.adapter.js';

/** A process that counts the jobs of a log does not use that log, so it may not have the memory for all of it. */
const MAX_COUNTED = { records: 1_000_000, bytes: 64 * 2 ** 20 };

/** The lock of the open source keeps other processes out, so there are no clients to list and no concurrent markers. */
export function walSite(options: WalStorageOptions, signal: AbortSignal): StorageSite {
  const { dir } = options;
  return {
    marker: () => assertHoldsLog(dir).then(() => readMarker(nodeFileSystem, dir)),
    mark: (marker) => writeMarker(nodeFileSystem, dir, marker).then(() => true),
    async countWork() {
      const [table, decoder] = [new JobTable({ random: Math.random }), new RecordDecoder()];
      let records = 0;
      for await (const finding of findingsOf(nodeFileSystem, dir)) {
        if (finding.kind !== 'batch') continue;
        records += finding.lines.length;
        for (const line of finding.lines) table.jobs.apply(decoder.decode(line));
        if (records > MAX_COUNTED.records || table.jobs.memoryBytes > MAX_COUNTED.bytes) return null;
        await setImmediate(undefined, { signal });
      }
      let jobs = 0;
      for (const { state } of table.jobs.all()) if (!isFinal(state)) jobs++;
      return [jobs, table.jobs.schedules.all().length];
    },
    clients: () => Promise.resolve([]),
    source: () => new WalStorageAdapter({ ...options, force: true, lockWaitMs: 0 }),
  };
}
