// Nothing is written after `compact()`, because a later flush would hide a run that has not started.
import { jest } from '@jest/globals';
import { setImmediate } from 'node:timers/promises';
import type { JobTable, StandaloneEntry } from '../../job-table/index.js';
import { Compactor, type CompactedLog } from './compactor.js';
import type { LogExtent, WriteReceipt } from './log/write-ahead-log.js';
import type { TextEvictor } from './text-evictor.js';

const SEGMENT_BYTES = 10_000;

/** The log has one closed segment, unless `extent` has more. `live` has the bytes of one live record for each segment. */
function setUp(extent: Partial<LogExtent>, live: number[]) {
  const now: LogExtent = { state: 'open', bytes: 0, openingBytes: 0, oldestSegment: 1, currentSegment: 2, currentOffset: 0, ...extent };
  const calls: string[] = [];
  const durable = jest.fn(() => Promise.resolve());
  const log: CompactedLog = {
    segmentBytes: SEGMENT_BYTES,
    extent: () => now,
    append() {
      calls.push('copy');
      return { segment: now.currentSegment, bodyBytes: 0, durable } as unknown as WriteReceipt;
    },
    async removeOldest(segment) {
      calls.push(`remove ${segment}`);
      Object.assign(now, { oldestSegment: segment + 1, bytes: now.currentOffset });
    },
    prepareAhead: () => undefined,
  };
  const compactor = new Compactor({} as JobTable, log, {} as TextEvictor);
  const event = { kind: 'save', id: 'a', createdAt: 1, value: { name: 'step', state: null, text: '1' } };
  for (const [i, bytes] of live.entries())
    if (bytes > 0) compactor.add({ toEvent: () => event } as unknown as StandaloneEntry, i + 1, bytes);
  return { compactor, calls, durable, extent: now };
}

async function settled(): Promise<void> {
  for (let turn = 0; turn < 10; turn++) await setImmediate();
}

const COPIED = ['copy', 'remove 1'];

it.each<[string, Partial<LogExtent>, number[], string[]]>([
  ['deletes a segment without live records, although the log is only slightly too large', { bytes: 100 }, [], ['remove 1']],
  ['copies if the disk is full', { state: 'full', bytes: 11_300 }, [1000], COPIED],
  ['copies after half a segment of new records', { bytes: 7400, currentOffset: 5100 }, [1000], COPIED],
  ['copies if the log is half a segment too large', { bytes: 7300 }, [1000], COPIED],
  ['copies a nearly empty segment, although the log is not too large', { bytes: 20_200, currentSegment: 3 }, [200, 10_000], COPIED],
  ['waits if the log is only slightly too large', { bytes: 12_100, currentOffset: 4900 }, [1000], []],
  ['waits if the log is not too large', { bytes: 7300, currentOffset: 5100 }, [1000], []],
  ['waits on a full disk if no whole segment would be freed', { state: 'full', bytes: 11_200 }, [1000], []],
  ['leaves the short segments of a small log alone', { bytes: 19_900, currentSegment: 3 }, [200, 10_000], []],
  ['leaves the current segment alone', { bytes: 50_000, currentSegment: 1 }, [], []],
])('%s', async (_, extent, live, expected) => {
  const { compactor, calls } = setUp(extent, live);
  compactor.compact();
  await settled();
  expect(calls).toEqual(expected);
});

it('keeps a segment whose copies have failed', async () => {
  const { compactor, calls, durable } = setUp({ bytes: 7300 }, [1000]);
  durable.mockImplementation(() => Promise.reject(new Error('no space')));
  compactor.compact();
  await settled();
  expect(calls).toEqual(['copy']);
});

it('runs again for a segment that was closed during a run', async () => {
  const { compactor, calls, durable, extent } = setUp({ bytes: 7300 }, [1000]);
  durable.mockImplementationOnce(async () => {
    Object.assign(extent, { currentSegment: 3 });
    Object.defineProperty(extent, 'bytes', { get: () => 7300, set: () => undefined });
    compactor.compact();
  });
  compactor.compact();
  await settled();
  await settled();
  expect(calls).toEqual([...COPIED, 'copy', 'remove 2']);
});

it('starts no run after it was stopped', async () => {
  const { compactor, calls } = setUp({ bytes: 100 }, []);
  await compactor.stop();
  compactor.compact();
  await settled();
  expect(calls).toEqual([]);
});
