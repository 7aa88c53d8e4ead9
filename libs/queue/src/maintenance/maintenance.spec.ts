import { LIMITS, OrchdError, type PrunePolicy } from '@orchd/storage';
import { PoolFixture, turns, until } from '../worker-pool/pool.fixture.js';

describe('Maintenance by a worker pool', () => {
  let fixture: PoolFixture;

  afterEach(() => fixture.close());

  it('reaps a shared storage twice a second, continues while there is more, and counts the reaped jobs', async () => {
    fixture = await PoolFixture.create();
    fixture.storage.share();
    const answers = [100, 100, 7];
    fixture.storage.reap = () => Promise.resolve(answers.shift() ?? 0);
    fixture.pool.start();
    fixture.clock.advance(600);
    await until(() => answers.length === 0, 'three reaps');
    await turns();
    expect((await fixture.queue.stats()).requeued).toBe(207);
  });

  it.each([
    { leaseMs: 30_000, afterOpenMs: 3000 },
    { leaseMs: 2000, afterOpenMs: 2000 },
  ])('reaps with a grace of $afterOpenMs ms after opening if a lease lasts $leaseMs ms (R8)', async ({ leaseMs, afterOpenMs }) => {
    fixture = await PoolFixture.create({ leaseMs });
    fixture.storage.share();
    const graces: unknown[] = [];
    fixture.storage.reap = (_limit, grace) => {
      graces.push(grace);
      return Promise.resolve(0);
    };
    fixture.pool.start();
    fixture.clock.advance(600);
    await until(() => graces.length > 0, 'a reap');
    expect(graces).toEqual([{ afterOpenMs }]);
  });

  /** Advances the clock in small steps, and lets the calls of each step finish. */
  async function pass(ms: number): Promise<void> {
    for (let passed = 0; passed < ms; passed += 100) {
      fixture.clock.advance(100);
      await turns(1);
    }
  }

  it('reaps rarely while no lease is about to expire, and still finds an expired lease within 600 ms', async () => {
    fixture = await PoolFixture.create();
    fixture.storage.share();
    const expiresMs = fixture.clock.monoMs() + 30_000;
    const reapedAt: number[] = [];
    fixture.storage.reap = () => Promise.resolve(reapedAt.push(fixture.clock.monoMs()) && 0);
    fixture.storage.nextLeaseExpiryMs = () => Math.max(0, expiresMs - (reapedAt.at(-1) ?? expiresMs));
    fixture.pool.start();
    await pass(30_700);
    expect(reapedAt.filter((at) => at < expiresMs).length).toBeLessThan(11);
    expect(reapedAt.at(-1)).toBeGreaterThanOrEqual(expiresMs);
  });

  it('prunes an idle shared storage rarely, and promptly again once a job has finished', async () => {
    fixture = await PoolFixture.create();
    fixture.storage.share();
    let prunes = 0;
    fixture.storage.prune = () => Promise.resolve(++prunes && 0);
    fixture.pool.start();
    await pass(20_000);
    expect(prunes).toBe(1);
    const [job] = await fixture.storage.enqueue([{ queue: 'other', type: 'job', payload: '{}' }]);
    await fixture.storage.cancel(job!.id);
    await pass(3100);
    expect(prunes).toBe(2);
  });

  it('never reaps a storage that is not shared (R8)', async () => {
    fixture = await PoolFixture.create();
    let reaps = 0;
    fixture.storage.reap = () => {
      reaps++;
      return Promise.resolve(0);
    };
    fixture.pool.start();
    for (let i = 0; i < 10; i++) {
      fixture.clock.advance(1000);
      await turns();
    }
    expect(reaps).toBe(0);
  });

  it('extends its own leases before it reaps if it was late itself (R8)', async () => {
    fixture = await PoolFixture.create();
    fixture.storage.share();
    fixture.handle('job');
    const order: string[] = [];
    const extend = fixture.storage.extend.bind(fixture.storage);
    fixture.storage.extend = async (...args) => {
      const outcomes = await extend(...args);
      order.push('extended');
      return outcomes;
    };
    fixture.storage.reap = () => {
      order.push('reaped');
      return Promise.resolve(0);
    };
    fixture.pool.start();
    await fixture.enqueue('job');
    await fixture.entry(1);
    fixture.clock.stall(60_000);
    // The connection did not survive the sleep either.
    fixture.storage.fail('extend', new OrchdError('storage_unavailable', 'reconnecting'));
    fixture.clock.advance(600);
    await turns();
    expect(order).toEqual([]);
    fixture.storage.heal('extend');
    fixture.clock.advance(600);
    await until(() => order.includes('reaped'), 'the reaper');
    expect(order[0]).toBe('extended');
  });

  it('prunes according to its policy, and takes another step whenever a step reaches its limit', async () => {
    fixture = await PoolFixture.create({ keepFinished: 5, keepFinishedMs: 6, keepDeadMs: 7 });
    const asked: PrunePolicy[] = [];
    fixture.storage.prune = (policy) => {
      asked.push(policy);
      return Promise.resolve(asked.length < 3 ? LIMITS.prune : 10);
    };
    fixture.pool.start();
    fixture.clock.advance(3000);
    await until(() => asked.length === 3, 'three steps');
    await turns();
    expect(asked).toEqual(Array(3).fill({ keepFinished: 5, keepFinishedMs: 6, keepDeadMs: 7 }));
  });

  it('does not block shutdown when the storage does not respond', async () => {
    fixture = await PoolFixture.create();
    let asked = false;
    fixture.storage.prune = () => {
      asked = true;
      return new Promise(() => undefined);
    };
    fixture.pool.start();
    fixture.clock.advance(3000);
    await until(() => asked, 'the call to prune');
    const stopping = fixture.pool.finish();
    await turns();
    fixture.clock.advance(1000);
    await stopping;
  });
});
