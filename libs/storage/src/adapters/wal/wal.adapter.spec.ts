import type { NewJob } from '../../contract/index.js';
import { describeStorageAdapter } from '../../testing/index.js';
import { settled } from './log/log.fixture.js';
import { WalFixture } from './wal.fixture.js';

// The random walks are in walks.slow.spec.ts.
describeStorageAdapter('WalStorageAdapter', {
  create: () => new WalFixture(),
  sample: new WalFixture().adapter,
  seeds: 0,
});

it('aborts its replay when it is closed, and loses nothing', async () => {
  const fixture = new WalFixture({ segmentBytes: 4096 });
  const { adapter } = fixture;
  await adapter.open();
  await adapter.enqueue(Array.from({ length: 200 }, (_, i) => ({ id: `job-${i}`, queue: 'q', type: 't', payload: 'null' })));
  await adapter.close();
  const opening = adapter.open();
  const closing = adapter.close();
  await expect(opening).rejects.toMatchObject({ code: 'not_open' });
  await closing;
  await adapter.open();
  expect((await adapter.counts()).ready).toBe(200);
  await fixture.dispose();
});

const CLAIM = { queue: 'q', owner: 'me', leaseMs: 60_000 };

function newJobs(count: number): NewJob[] {
  return Array.from({ length: count }, () => ({ queue: 'q', type: 't', payload: 'null' }));
}

it('resumes claims once large results are written', async () => {
  const fixture = new WalFixture({ maxWaitingBytes: 1000 });
  const { adapter } = fixture;
  await adapter.open();
  await adapter.enqueue(newJobs(2));
  const [first] = await adapter.claim({ ...CLAIM, limit: 1 });
  const acked = adapter.ack(first!, 'x'.repeat(2000));
  // The clock does not advance in this test.
  const next = adapter.claim({ ...CLAIM, limit: 1, waitMs: 10_000 });
  await acked;
  expect(await next).toHaveLength(1);
  await fixture.dispose();
});

it('reserves the last space on a full disk for settles, not for progress and log lines', async () => {
  const fixture = new WalFixture();
  const { adapter, disk, clock } = fixture;
  await adapter.open();
  await adapter.enqueue(newJobs(1));
  const [job] = await adapter.claim({ ...CLAIM, limit: 1 });
  disk.capacityBytes = disk.usedBytes;
  while (adapter.health().state === 'open') {
    await adapter.enqueue([{ queue: 'other', type: 't', payload: 'x'.repeat(5000) }]).catch(() => undefined);
    await settled();
  }
  for (let second = 0; second < 400; second++) {
    clock.advance(1000);
    await adapter.extend([{ lease: job!, log: ['y'.repeat(500)] }], 60_000);
  }
  await settled();
  await adapter.ack(job!);
  expect(await adapter.get(job!.id)).toMatchObject({ state: 'done', log: Array(20).fill('y'.repeat(500)) });
  await fixture.dispose();
});

it('is not writable while the disk has not responded for 30 seconds, and recovers by itself', async () => {
  const fixture = new WalFixture();
  const { adapter, clock, fs } = fixture;
  await adapter.open();
  let answer!: () => void;
  fs.gate = () => new Promise((resolve) => (answer = resolve));
  const enqueued = adapter.enqueue(newJobs(1));
  await settled();
  clock.advance(30_000);
  expect(adapter.health()).toMatchObject({ state: 'open', writable: true });
  clock.advance(1000);
  expect(adapter.health()).toMatchObject({ state: 'open', writable: false, reason: 'the disk has not answered for 31 s' });
  fs.gate = undefined;
  answer();
  await enqueued;
  await settled();
  expect(adapter.health()).toMatchObject({ writable: true, reason: null });
  await fixture.dispose();
});

it('records in each segment that no queue is paused, in case the earlier segments are removed', async () => {
  const fixture = new WalFixture({ segmentBytes: 4096 });
  const { adapter, disk } = fixture;
  await adapter.open();
  await adapter.pause('q');
  await adapter.resume('q');
  for (let round = 0; round < 20; round++) await adapter.enqueue(newJobs(20));
  const segments = [...disk.names].filter(([name]) => name.endsWith('.log')).map(([, { cache }]) => cache.toString());
  expect(segments.length).toBeGreaterThan(5);
  for (const text of segments.slice(1)) expect(text).toContain('["q",[]]\n');
  await fixture.dispose();
});

// A replay counts the turns of new jobs, and each of these histories takes a turn that it does not count.
it.each<[string, (adapter: WalFixture['adapter']) => Promise<unknown>]>([
  [
    'a retry that has to wait for its slot',
    async (adapter) => {
      const group = { key: 'g', limit: 1 };
      await adapter.enqueue(['holder', 'parked'].map((id) => ({ id, queue: 'other', type: 't', payload: '1', group })));
      await adapter.cancel('parked');
      await adapter.redrive('parked');
    },
  ],
  [
    'a promotion during an enqueue',
    async (adapter) => {
      await adapter.enqueue([{ id: 'late', queue: 'other', type: 't', payload: '1', delayMs: 1000 }]);
      await Promise.all([adapter.enqueue([{ queue: 'other', type: 't', payload: '1' }]), adapter.promote('late')]);
    },
  ],
])('keeps the position of an updated job across a restart, after %s', async (_, history) => {
  const fixture = new WalFixture();
  await fixture.adapter.open();
  await history(fixture.adapter);
  await fixture.adapter.enqueue(['z', 'y', 'x'].map((id) => ({ id, queue: 'q', type: 't', payload: '1' })));
  await fixture.adapter.updateJob('z', { payload: '2' });
  const claimed = await (await fixture.reopen()).claim({ ...CLAIM, limit: 3 });
  await fixture.dispose();
  expect(claimed.map(({ id }) => id)).toEqual(['z', 'y', 'x']);
});
