import { hasCode, type NewJob } from '../../contract/index.js';
import { settled } from './log/log.fixture.js';
import { HEADER_BYTES } from './log/segments/segment-header.js';
import type { WalStorageAdapter } from './wal.adapter.js';
import { WalFixture } from './wal.fixture.js';

const SEGMENT_BYTES = 64 * 1024;
const FILE_BYTES = SEGMENT_BYTES + HEADER_BYTES;
const FAR_MS = 1e11;
const BATCH = 100;
const ANCIENT: NewJob = { id: 'ancient', queue: 'default', type: 'noop', payload: '{}', delayMs: FAR_MS };

async function open(capacityBytes = Infinity, segmentBytes = SEGMENT_BYTES): Promise<WalFixture> {
  const fixture = new WalFixture({ segmentBytes });
  fixture.disk.capacityBytes = capacityBytes;
  await fixture.adapter.open();
  return fixture;
}

function jobs(count: number, job: Partial<NewJob> = {}): NewJob[] {
  return Array.from({ length: count }, () => ({ queue: 'default', type: 'noop', payload: 'x'.repeat(200), ...job }));
}

/** Enqueues and completes jobs, and prunes all but the last hundred. */
async function churn(adapter: WalStorageAdapter, rounds: number, look: () => void = () => undefined): Promise<void> {
  for (let round = 0; round < rounds; round++) {
    await adapter.enqueue(jobs(BATCH));
    const claimed = await adapter.claim({ queue: 'default', limit: BATCH, owner: 'test', leaseMs: 1000 });
    await Promise.all(claimed.map((job) => adapter.ack(job)));
    await adapter.prune({ keepFinished: BATCH, keepFinishedMs: 0, keepDeadMs: 0 });
    await settled(40);
    look();
  }
}

async function forgetAll(adapter: WalStorageAdapter): Promise<void> {
  for (;;) {
    const { jobs: some } = await adapter.list({ state: 'delayed', limit: BATCH });
    if (some.length === 0) return;
    await Promise.all(some.map(({ id }) => adapter.cancel(id)));
    await adapter.prune({ keepFinished: 1, keepFinishedMs: 0, keepDeadMs: 0 });
    await settled(40);
  }
}

/** The size of the directory including spares, minus 2.5 times the live records, in segments. The documented limit is 3. */
function segmentsBeside({ disk, adapter }: WalFixture): number {
  const { liveBytes = 0 } = adapter.health().figures;
  return (disk.usedBytes - 2.5 * liveBytes) / FILE_BYTES;
}

function expectBounded(fixture: WalFixture): void {
  expect(segmentsBeside(fixture)).toBeLessThanOrEqual(3);
}

/** Tracks the maximum in every turn of the event loop, until the returned function is called. */
function watchPeak(fixture: WalFixture): () => number {
  let peak = 0;
  let next: NodeJS.Immediate;
  const look = () => {
    peak = Math.max(peak, segmentsBeside(fixture));
    next = setImmediate(look);
  };
  look();
  return () => {
    clearImmediate(next);
    return peak;
  };
}

/** Enqueues until the disk is full. */
async function fill(adapter: WalStorageAdapter): Promise<void> {
  for (;;) {
    try {
      await adapter.enqueue(jobs(BATCH / 10, { delayMs: FAR_MS }));
    } catch (error) {
      if (hasCode(error, 'storage_full')) return;
      throw error;
    }
  }
}

describe('the compactor', () => {
  it('preserves schedules and meta while they are changed, deleted and recreated, with power cuts in between', async () => {
    const fixture = await open();
    const stored = new Map<string, string>();
    const set = async (name: string, text: string | null) => {
      const change = { name, expected: stored.get(name) ?? null, next: text === null ? null : { text, dueAt: 1 } };
      if (text === null) stored.delete(name);
      else stored.set(name, text);
      expect(await fixture.adapter.changeSchedule(change)).toBe(true);
    };
    await fixture.adapter.enqueue([{ ...ANCIENT, meta: { tenant: 'acme' } }]);
    // This is more than one segment, and the second half is never touched again.
    for (let i = 0; i < 200; i++) await set(`s${i}`, 'x'.repeat(500));
    for (let round = 0, step = 0; round < 6; round++) {
      let isChurning = true;
      const churned = churn(fixture.adapter, 15).finally(() => (isChurning = false));
      while (isChurning) {
        const name = `s${(++step * 37) % 100}`;
        await Promise.all([set(name, `first ${step}`), set(name, step % 3 === 0 ? null : `second ${step}`)]);
      }
      await churned;
      await settled(400);
      expectBounded(fixture);
      await fixture.crash();
      expect(new Map((await fixture.adapter.schedules()).map(({ name, text }) => [name, text]))).toEqual(stored);
    }
    expect(await fixture.adapter.get('ancient')).toMatchObject({ meta: { tenant: 'acme' } });
    await fixture.dispose();
  });

  it.each([0, 2000])('limits disk usage under churn, with one very old delayed job and %i others', async (standing) => {
    const fixture = await open();
    const { adapter } = fixture;
    await adapter.enqueue([ANCIENT]);
    if (standing > 0) await adapter.enqueue(jobs(standing, { delayMs: FAR_MS }));
    await churn(adapter, 60, () => expectBounded(fixture));
    expect(await adapter.get('ancient')).toMatchObject({ state: 'delayed' });
    expect((await adapter.counts()).delayed).toBe(standing + 1);

    const reopened = await fixture.crash();
    expect(await reopened.get('ancient')).toMatchObject({ state: 'delayed' });
    expect((await reopened.counts()).delayed).toBe(standing + 1);
    await fixture.dispose();
  });

  it('limits disk usage during a retry storm, even while segments start and end', async () => {
    const fixture = await open();
    const { adapter } = fixture;
    await adapter.enqueue([ANCIENT, ...jobs(BATCH / 4, { maxAttempts: 1000 })]);
    const peak = watchPeak(fixture);
    for (let attempt = 0; attempt < 100; attempt++) {
      const claimed = await adapter.claim({ queue: 'default', limit: BATCH, owner: 'test', leaseMs: 1000 });
      expect(claimed).toHaveLength(BATCH / 4);
      const failure = { code: 'failed', message: 'e'.repeat(200) } as const;
      await Promise.all(claimed.map((job) => adapter.nack(job, failure, { retryInMs: 0 })));
      await settled(40);
    }
    expect(peak()).toBeLessThanOrEqual(3);
    await fixture.dispose();
  });

  it('frees disk space after the live jobs are gone, even without traffic', async () => {
    const fixture = await open();
    const { adapter, disk } = fixture;
    await adapter.enqueue([ANCIENT]);
    for (let i = 0; i < 40; i++) await adapter.enqueue(jobs(BATCH, { delayMs: FAR_MS }));
    expect(disk.usedBytes).toBeGreaterThan(12 * FILE_BYTES);
    await forgetAll(adapter);
    await settled(400);
    expectBounded(fixture);
    await fixture.dispose();
  });

  it('uses the actual segment size of a small disk, not the configured one', async () => {
    const fixture = await open(20 * FILE_BYTES, 16 * 2 ** 20);
    const { adapter } = fixture;
    await adapter.enqueue([ANCIENT]);
    await churn(adapter, 60);
    expect(adapter.health()).toMatchObject({ state: 'open' });
    await fixture.dispose();
  });

  it('does not block closing when there is no space for its copies', async () => {
    const { adapter, disk } = await open(Infinity, 8 * 1024);
    for (let batch = 0; batch < 6; batch++) await adapter.enqueue(jobs(BATCH, { delayMs: FAR_MS }));
    const { jobs: some } = await adapter.list({ limit: 500 });
    // Other files immediately take the space that a removed segment frees.
    disk.capacityBytes = 0;
    for (const [i, { id }] of some.entries()) if (i % 3 > 0) adapter.cancel(id).catch(() => undefined);
    await settled(100);
    adapter.prune({ keepFinished: 1, keepFinishedMs: 0, keepDeadMs: 0 }).catch(() => undefined);
    await settled(400);
    expect(adapter.health()).toMatchObject({ state: 'full' });
    await adapter.close();
  });

  it('frees a full disk when jobs are discarded, and the storage continues', async () => {
    const fixture = await open(20 * FILE_BYTES);
    const { adapter } = fixture;
    await fill(adapter);
    expect(adapter.health().state).toBe('full');
    await forgetAll(adapter);
    await settled(400);
    await fixture.advance(1000);
    await settled(400);
    expect(adapter.health().state).toBe('open');
    await adapter.enqueue([ANCIENT]);
    await fixture.dispose();
  });
});
