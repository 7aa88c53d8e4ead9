import type { NewJob } from '../../contract/index.js';
import { WalStorageAdapter } from './index.js';
import { MemoryFileSystem } from './log/disk/memory-file-system.fixture.js';
import { settled } from './log/log.fixture.js';
import { WalFixture } from './wal.fixture.js';

const CLAIM = { queue: 'q', limit: 10, owner: 'me', leaseMs: 60_000 };
const JOB = { queue: 'q', type: 't', payload: '{}' };
const HOUR_MS = 3_600_000;

const rated = (count: number): NewJob[] =>
  Array.from({ length: count }, () => ({ ...JOB, group: { key: 'g', limit: 10, rate: { jobs: 1, perMs: 1000 } } }));

describe('the times of groups in the write-ahead log', () => {
  let fixture: WalFixture;
  beforeEach(async () => {
    fixture = new WalFixture();
    await fixture.adapter.open();
  });
  afterEach(() => fixture.dispose());

  it('cause no sync when a job is admitted, and still survive a killed process', async () => {
    const { adapter, fs, clock, disk } = fixture;
    await settled();
    let syncs = 0;
    fs.gate = async () => {
      syncs++;
    };
    await adapter.enqueue(rated(3));
    expect(await adapter.claim(CLAIM)).toHaveLength(1);
    await settled();
    expect(syncs).toBe(1);
    fs.gate = undefined;
    clock.advance(1000);
    expect(await adapter.claim(CLAIM)).toHaveLength(1);
    disk.kill();
    fixture.adapter = new WalStorageAdapter({ dir: '/data', fs: new MemoryFileSystem(disk), clock });
    await fixture.adapter.open();
    expect(await fixture.adapter.claim(CLAIM)).toEqual([]);
  });

  it('do not move when the wall clock jumps', async () => {
    const { adapter, clock } = fixture;
    await adapter.enqueue(rated(2));
    await adapter.claim(CLAIM);
    clock.jumpWall(HOUR_MS);
    expect(await adapter.claim(CLAIM)).toEqual([]);
    clock.jumpWall(-2 * HOUR_MS);
    clock.advance(1000);
    expect(await adapter.claim(CLAIM)).toHaveLength(1);
  });

  it('last no longer than their whole duration after a restart on an earlier wall clock', async () => {
    await fixture.adapter.pauseGroup('q', 'g', { forMs: 5000 });
    await fixture.adapter.enqueue(rated(1));
    fixture.clock.jumpWall(-HOUR_MS);
    const adapter = await fixture.reopen();
    fixture.clock.advance(4999);
    expect(await adapter.claim(CLAIM)).toEqual([]);
    fixture.clock.advance(1);
    expect(await adapter.claim(CLAIM)).toHaveLength(1);
  });

  it('are not written again with each segment', async () => {
    const { adapter, disk } = fixture;
    await adapter.pauseGroup('q', 'a tenant');
    for (let round = 0; round < 20; round++) await adapter.enqueue([{ ...JOB, payload: 'x'.repeat(10_000) }]);
    const segments = [...disk.names].filter(([name]) => name.endsWith('.log')).map(([, { cache }]) => cache.toString());
    expect(segments.length).toBeGreaterThan(2);
    expect(segments.filter((text) => text.includes('a tenant'))).toHaveLength(1);
  });

  it.each(['a claim', 'pruning', 'a restart'])('are dropped by %s once they have expired', async (cause) => {
    const { adapter, clock } = fixture;
    await adapter.pauseGroup('q', 'paused', { forMs: 1000 });
    await adapter.enqueue(rated(1));
    await adapter.ack((await adapter.claim(CLAIM))[0]!, null, { remove: true });
    expect(adapter.health().figures.liveBytes).toBeGreaterThan(0);
    clock.advance(2000);
    if (cause === 'a claim') await adapter.claim(CLAIM);
    else if (cause === 'pruning') await adapter.prune({ keepFinished: 0, keepFinishedMs: 0, keepDeadMs: 0 });
    else await fixture.reopen();
    expect(fixture.adapter.health().figures.liveBytes).toBe(0);
  });
});
