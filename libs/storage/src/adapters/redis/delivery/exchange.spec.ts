import { add, take, useRedis } from '../adapter.fixture.js';
import { describeRedis } from '../redis-server.fixture.js';
import { ackOp } from './delivery-ops.js';
import { splitBetweenClaims } from './exchange-calls.js';

describe('splitBetweenClaims', () => {
  const ack = ackOp({ id: 'job', epoch: 1 }, null);
  const claim = { request: { queue: 'default', limit: 8, owner: 'test', leaseMs: 1000 }, limit: 8, promote: true };

  it('keeps a single claim with all operations', () => {
    expect(splitBetweenClaims([ack, claim, ack])).toBe(3);
  });

  it('leaves half of the claims to the second batch', () => {
    expect(splitBetweenClaims([ack, ack, ack, claim, claim])).toBe(4);
  });
});

describeRedis('a settle and a claim in one turn of the event loop', () => {
  const redis = useRedis();

  async function withRunningJob() {
    const { adapter } = await redis.space.opened();
    await add(adapter, { id: 'first' });
    await add(adapter, { id: 'second' });
    const [first] = await take(adapter);
    return { adapter, first: first! };
  }

  it('settles first, even if the claim was called first', async () => {
    const { adapter, first } = await withRunningJob();
    const claiming = adapter.claim({ queue: 'default', limit: 1, owner: 'test', leaseMs: 60_000, maxActive: 1 });
    await adapter.ack(first);
    expect(await claiming).toMatchObject([{ id: 'second', startedAt: (await adapter.get('first'))!.finishedAt }]);
  });

  it('stores the settle although the claim fails', async () => {
    const { adapter, first } = await withRunningJob();
    await redis.server.do('set', redis.space.key('held'), 'not a sorted set');
    const [claimed, acked] = await Promise.allSettled([take(adapter), adapter.ack(first)]);
    expect(claimed).toMatchObject({ reason: { code: 'outcome_unknown', message: expect.stringContaining('WRONGTYPE') as string } });
    expect(acked.status).toBe('fulfilled');
    expect(await adapter.get('first')).toMatchObject({ state: 'done' });
  });

  it('serves the claim although the settle fails', async () => {
    const { adapter, first } = await withRunningJob();
    await redis.server.do('set', redis.space.key('done'), 'not a sorted set');
    const [claimed, acked] = await Promise.allSettled([take(adapter), adapter.ack(first)]);
    expect(acked).toMatchObject({ reason: { code: 'outcome_unknown' } });
    expect(claimed).toMatchObject({ value: [{ id: 'second' }] });
  });

  it('does both on a full Redis', async () => {
    const { adapter, first } = await withRunningJob();
    await redis.server.do('config', 'set', 'maxmemory', '1');
    try {
      const [claimed] = await Promise.all([take(adapter), adapter.ack(first)]);
      expect(claimed).toMatchObject([{ id: 'second' }]);
    } finally {
      await redis.server.do('config', 'set', 'maxmemory', '0');
    }
  });
});
