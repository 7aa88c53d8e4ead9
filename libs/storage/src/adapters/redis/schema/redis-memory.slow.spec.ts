import { hasCode } from '../../../contract/index.js';
import { add, all, drain, eventually, FAILED, LEASE_MS, newJob, take, useRedis } from '../adapter.fixture.js';
import { describeRedis } from '../redis-server.fixture.js';

const LARGE = 'x'.repeat(10_000);

describeRedis('a full Redis', () => {
  // Redis 8 counts the memory of Lua, and needs about 3 MB without any job.
  const redis = useRedis('test', '--maxmemory', '6mb', '--maxmemory-policy', 'noeviction');

  /** Enqueues until a job is rejected, and resolves with the accepted ids. */
  async function fill(adapter: Parameters<typeof add>[0]): Promise<string[]> {
    const ids: string[] = [];
    try {
      for (;;) ids.push(await add(adapter, { payload: LARGE }));
    } catch (error) {
      expect(hasCode(error, 'storage_full')).toBe(true);
      return ids;
    }
  }

  it('rejects new jobs with storage_full, and lets the existing ones be processed', async () => {
    const { adapter } = await redis.space.opened();
    const early = [
      await add(adapter, { priority: 9 }),
      await add(adapter, { priority: 9, maxAttempts: 1 }),
      await add(adapter, { priority: 9 }),
    ];
    const [acked, nacked, cancelled] = await take(adapter, 3);
    const ids = await fill(adapter);
    await redis.server.do('config', 'set', 'maxmemory', '2mb'); // Now smaller jobs do not fit either.
    await eventually(async () => expect(await adapter.checkHealth()).toMatchObject({ state: 'full', writable: false }));
    await expect(adapter.enqueue([newJob(), newJob()])).rejects.toMatchObject({ code: 'storage_full' });
    expect(await adapter.extend([{ lease: acked!, progress: { percent: 5, note: null }, log: ['still here'] }], LEASE_MS)).toEqual([
      'held',
    ]);
    await adapter.ack(acked!, 'result');
    await adapter.nack(nacked!, FAILED, { retryInMs: 0 });
    await adapter.cancel(cancelled!.id);
    await adapter.requeue(cancelled!, 'hung');
    await expect(adapter.redrive(nacked!.id)).rejects.toMatchObject({ code: 'storage_full' });
    expect((await drain(adapter)).sort()).toEqual([...ids].sort());
    expect((await all(adapter)).length).toBe(ids.length + early.length);
    while ((await adapter.prune({ keepFinished: 1, keepFinishedMs: 0, keepDeadMs: 0 })) > 0);
    await redis.server.do('config', 'set', 'maxmemory', '6mb');
    await eventually(async () => expect(await adapter.checkHealth()).toMatchObject({ state: 'open', writable: true }));
    await adapter.redrive(nacked!.id);
    await add(adapter, { payload: LARGE });
  });

  it('can be opened so that its jobs can be processed', async () => {
    const first = await redis.space.opened();
    const ids = await fill(first.adapter);
    await first.adapter.close();
    await redis.server.do('config', 'set', 'maxmemory', '1mb');
    const { adapter } = await redis.space.opened();
    expect(adapter.health()).toMatchObject({ state: 'full', writable: false });
    expect((await drain(adapter)).sort()).toEqual([...ids].sort());
  });

  it('accepts a batch completely or not at all', async () => {
    const { adapter } = await redis.space.opened();
    let taken = 0;
    for (let refused = false; !refused;) {
      const batch = Array.from({ length: 50 }, () => newJob({ payload: LARGE.slice(0, 3000) }));
      refused = await adapter.enqueue(batch).then(
        () => false,
        () => true,
      );
      if (!refused) taken += batch.length;
      expect((await adapter.counts()).ready).toBe(taken);
    }
    expect((await all(adapter)).length).toBe(taken);
  });

  it('is not opened while it is configured to evict keys', async () => {
    await redis.server.do('config', 'set', 'maxmemory-policy', 'allkeys-lru');
    const { adapter } = await redis.space.adapter();
    await expect(adapter.open()).rejects.toMatchObject({ code: 'storage_unavailable', message: expect.stringContaining('allkeys-lru') });
    expect(adapter.health().state).toBe('closed');
    await redis.server.do('config', 'set', 'maxmemory-policy', 'volatile-lru');
    await adapter.open();
    await add(adapter);
  });

  it('is not opened while it evicts keys, and is no longer used once it starts to, even if CONFIG is denied', async () => {
    const policy = (name: string): Promise<unknown> => redis.server.do('config', 'set', 'maxmemory-policy', name);
    await redis.server.do('acl', 'setuser', 'narrow', 'on', '>pass', '~*', '&*', '+@all', '-config');
    const { adapter } = await redis.space.adapter({ url: `redis://narrow:pass@127.0.0.1:${redis.server.port}` });
    await policy('allkeys-random');
    await expect(adapter.open()).rejects.toMatchObject({ code: 'storage_unavailable', message: expect.stringContaining('allkeys-random') });
    await policy('noeviction');
    await adapter.open();
    expect(adapter.capabilities.durability).toBe('memory');
    await policy('allkeys-lru');
    await eventually(async () =>
      expect(await adapter.checkHealth()).toMatchObject({ writable: false, reason: expect.stringContaining('allkeys-lru') }),
    );
  });

  it('stops being used as soon as eviction is turned on, and is used again when it is turned off', async () => {
    const { adapter } = await redis.space.opened();
    await redis.server.do('config', 'set', 'maxmemory-policy', 'allkeys-lru');
    await eventually(async () =>
      expect(await adapter.checkHealth()).toMatchObject({ writable: false, reason: expect.stringContaining('allkeys-lru') }),
    );
    await expect(add(adapter)).rejects.toMatchObject({ code: 'storage_unavailable', message: expect.stringContaining('allkeys-lru') });
    await redis.server.do('config', 'set', 'maxmemory-policy', 'noeviction');
    await eventually(() => expect(adapter.health().writable).toBe(true));
    await add(adapter);
    expect(redis.space.warnings).toEqual([
      'Redis has no append-only file, so restarting it loses jobs',
      'lost the connection to Redis',
      'reconnected to Redis',
    ]);
  });
});
