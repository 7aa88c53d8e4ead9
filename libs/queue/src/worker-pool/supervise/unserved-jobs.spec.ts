import { PoolFixture, turns } from '../pool.fixture.js';

const HOUR_MS = 3_600_000;

describe('UnservedJobsWatch', () => {
  let fixture: PoolFixture;

  afterEach(() => fixture.close());

  const warnings = (): string[] => fixture.logged.filter((line) => line.includes('are waiting in the queue'));

  /** Advances the clock in steps, so that each scan can finish. */
  async function pass(ms: number): Promise<void> {
    for (let passed = 0; passed < ms; passed += 15_000) {
      fixture.clock.advance(15_000);
      await turns();
    }
  }

  it('reports only jobs of unknown types and of queues that no worker serves, with their count and age', async () => {
    fixture = await PoolFixture.create();
    fixture.handle('job');
    fixture.pool.start();
    await fixture.enqueueRaw({ type: 'job' });
    for (let i = 0; i < 3; i++) await fixture.enqueueRaw({ type: 'lost' });
    const oldestAt = fixture.clock.wallMs();
    fixture.clock.advance(1000);
    await fixture.enqueueRaw({ type: 'job', queue: 'renamed' });
    const rest = { hasMore: false, oldestAt };
    expect(await fixture.queue.unserved()).toEqual([
      { ...rest, queue: 'default', type: 'lost', ready: 3, reason: 'no_handler' },
      { ...rest, queue: 'renamed', type: 'job', ready: 1, oldestAt: oldestAt + 1000, reason: 'no_workers' },
    ]);
  });

  it('warns once about a move into its storage that has not finished', async () => {
    fixture = await PoolFixture.create();
    await fixture.storage.changeRecord({ kind: 'migration-unfinished', name: 'source', text: 'wal:/data' });
    fixture.pool.start();
    await pass(60_000);
    expect(fixture.logged.filter((line) => line.includes('the move from wal:/data has not finished'))).toHaveLength(1);
  });

  it('warns about each type once, and again after an hour or when it reappears', async () => {
    fixture = await PoolFixture.create();
    fixture.handle('job');
    fixture.pool.start();
    const ids = [await fixture.enqueueRaw({ type: 'lost' }), await fixture.enqueueRaw({ type: 'lost' })];
    await pass(60_000);
    expect(warnings()).toHaveLength(1);
    expect(warnings()[0]).toMatch(/'lost' are waiting in the queue 'default' \(2, the oldest for \d+ s\): this process has no handler/);
    await pass(HOUR_MS);
    expect(warnings()).toHaveLength(2);
    for (const id of ids) await fixture.storage.cancel(id);
    await pass(30_000);
    await fixture.enqueueRaw({ type: 'lost' });
    await pass(30_000);
    expect(warnings()).toHaveLength(3);
  });

  it('reports jobs on a shared storage once the oldest has waited a minute, but not while other processes take them', async () => {
    fixture = await PoolFixture.create();
    fixture.storage.share();
    fixture.handle('job');
    fixture.pool.start();
    for (let i = 0; i < 5; i++) {
      await fixture.enqueueRaw({ type: 'theirs' });
      fixture.clock.advance(1);
    }
    for (let i = 0; i < 4; i++) {
      await pass(45_000);
      const [job] = await fixture.storage.claim({ queue: 'default', types: ['theirs'], limit: 1, owner: 'another', leaseMs: 1000 });
      await fixture.storage.ack(job!);
    }
    expect(warnings()).toEqual([]);
    expect(await fixture.queue.unserved()).toEqual([]);
    await pass(90_000);
    expect(warnings()).toHaveLength(1);
    expect(await fixture.queue.unserved()).toMatchObject([{ type: 'theirs', ready: 1, reason: 'no_handler' }]);
  });

  it('scans only samples, and counts all jobs and types when a program asks', async () => {
    fixture = await PoolFixture.create();
    fixture.storage.share();
    fixture.handle('job');
    fixture.pool.start();
    const front = { queue: 'default', type: 'lost', ready: 900, oldestAt: fixture.clock.wallMs(), hasMore: false };
    const all = [front, { ...front, type: 'behind' }];
    let fullCounts = 0;
    fixture.storage.backlog = async (options) => {
      if (options?.sample) return [{ ...front, ready: 10, hasMore: true }];
      fullCounts++;
      return all;
    };
    await pass(120_000);
    expect(await fixture.queue.unserved({ sample: true })).toMatchObject([{ ready: 10, hasMore: true }]);
    expect(fullCounts).toBe(0);
    expect([await fixture.queue.unserved(), await fixture.queue.unserved()]).toMatchObject([all, all]);
    expect(fullCounts).toBe(1);
  });

  it('reports the last known values while the storage does not respond', async () => {
    fixture = await PoolFixture.create();
    fixture.handle('job');
    fixture.pool.start();
    await fixture.enqueueRaw({ type: 'lost' });
    const known = await fixture.queue.unserved();
    expect(known).toHaveLength(1);
    fixture.storage.backlog = () => Promise.reject(new Error('gone'));
    expect(await fixture.queue.unserved()).toEqual(known);
  });
});
