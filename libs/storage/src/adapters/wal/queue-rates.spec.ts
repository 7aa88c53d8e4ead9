import { WalFixture } from './wal.fixture.js';

const CLAIM = { queue: 'q', limit: 10, owner: 'me', leaseMs: 60_000, rate: { jobs: 3, perMs: 60_000 } };

describe("a queue's rate after a restart of the write-ahead log", () => {
  let fixture: WalFixture;

  async function run(limit = 10, queue = 'q'): Promise<number> {
    const jobs = await fixture.adapter.claim({ ...CLAIM, limit, queue });
    for (const job of jobs) await fixture.adapter.ack(job);
    return jobs.length;
  }

  beforeEach(async () => {
    fixture = new WalFixture();
    await fixture.adapter.open();
    for (const queue of ['q', 'other']) await fixture.adapter.enqueue(Array(10).fill({ queue, type: 't', payload: '{}' }));
    await run(1);
    await fixture.advance(20_000);
    await run(1);
    await fixture.adapter.close();
  });
  afterEach(() => fixture.dispose());

  it('counts each earlier start once, until its period has passed', async () => {
    await fixture.advance(10_000);
    await fixture.reopen();
    expect([await run(10, 'other'), await run(), await run()]).toEqual([3, 1, 0]);
    await fixture.advance(29_999);
    expect(await run()).toBe(0);
    await fixture.advance(1);
    expect(await run()).toBe(1);
  });

  it('waits for at most one period if the wall clock has been set back', async () => {
    await fixture.jumpWall(-3_600_000);
    await fixture.reopen();
    expect(await run()).toBe(1);
    await fixture.advance(60_000);
    expect(await run()).toBe(3);
  });
});
