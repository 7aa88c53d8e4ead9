import type { Clock } from '../../contract/index.js';
import { ManualClock } from '../../testing/index.js';
import { WalStorageAdapter } from './index.js';
import { settled } from './log/log.fixture.js';
import { MemoryDisk } from './log/disk/memory-disk.fixture.js';
import { MemoryFileSystem } from './log/disk/memory-file-system.fixture.js';
import { WalFixture } from './wal.fixture.js';

const JOB = { queue: 'q', type: 't', payload: '1' };
const CLAIM = { queue: 'q', limit: 1, owner: 'me', leaseMs: 5000, holder: ['a:1', 5000] } as const;

async function withLease(fixture: WalFixture) {
  await fixture.adapter.open();
  await fixture.adapter.enqueue([JOB]);
  return (await fixture.adapter.claim(CLAIM))[0]!;
}

it('keeps a stored lease when the segment with its claim is compacted away', async () => {
  const fixture = new WalFixture({ segmentBytes: 4096 });
  const job = await withLease(fixture);
  const [firstSegment] = [...fixture.disk.names.keys()].filter((name) => name.endsWith('.log'));
  while (fixture.disk.names.has(firstSegment!)) {
    const [other] = await fixture.adapter.enqueue([{ ...JOB, queue: 'other', payload: 'x'.repeat(1000) }]);
    await fixture.adapter.cancel(other!.id);
    await fixture.adapter.forget(other!.id);
  }
  expect(await (await fixture.crash()).claim(CLAIM)).toEqual([job]);
  await fixture.dispose();
});

it.each(['release', 'requeue'] as const)('writes the %s of a stored lease before it responds', async (verb) => {
  const fixture = new WalFixture({ fsync: 'never', segmentBytes: 65_536 });
  const job = await withLease(fixture);
  await (verb === 'release' ? fixture.adapter.release(job) : fixture.adapter.requeue(job, 'hung'));
  expect(await (await fixture.crash()).get(job.id)).toMatchObject({ state: 'ready' });
  await fixture.dispose();
});

it('does not return a job to a repeated claim if the first claim was aborted and has released it', async () => {
  const fixture = new WalFixture();
  const { adapter } = fixture;
  await adapter.open();
  await adapter.enqueue([JOB]);
  const stop = new AbortController();
  const claims = [adapter.claim({ ...CLAIM, signal: stop.signal }), adapter.claim(CLAIM)];
  stop.abort();
  expect(await Promise.all(claims)).toEqual([[], []]);
  expect(await adapter.counts()).toMatchObject({ ready: 1 });
  await fixture.dispose();
});

it('requeues the jobs of other processes before it exports them', async () => {
  const fixture = new WalFixture();
  const { id } = await withLease(fixture);
  expect([...(await fixture.reopen()).exportJobs().jobs]).toMatchObject([{ id, state: 'ready' }]);
  await fixture.dispose();
});

it('reaps without being asked, and does not count the time during which the process was blocked', async () => {
  const timers = new ManualClock();
  let blockedMs = 0;
  const clock: Clock = { wallMs: () => timers.wallMs(), monoMs: () => timers.monoMs() + blockedMs, setTimer: timers.setTimer.bind(timers) };
  const adapter = new WalStorageAdapter({ dir: '/data', fs: new MemoryFileSystem(new MemoryDisk()), clock, segmentBytes: 65_536 });
  await adapter.open();
  await adapter.enqueue([JOB]);
  const [job] = await adapter.claim(CLAIM);
  blockedMs = 60_000;
  expect(await adapter.reap(10)).toBe(0);
  timers.advance(4000);
  expect(await adapter.get(job!.id)).toMatchObject({ state: 'active' });
  timers.advance(2000);
  await settled();
  expect(await adapter.get(job!.id)).toMatchObject({ state: 'ready', requeues: 1 });
  await adapter.close();
});
