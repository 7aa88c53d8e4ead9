import { add, all, drain, eventually, LEASE_MS, newJob, take, useRedis } from '../adapter.fixture.js';
import { FORMAT_VERSION } from '../schema/format.js';
import { describeRedis } from '../redis-server.fixture.js';

const SHORT_LEASE_MS = 1000;

describeRedis('Redis whose keys were changed by hand', () => {
  const redis = useRedis();

  it.each([
    ['ZREM', (key: string, id: string) => ['zrem', key, id]],
    ['DEL', (key: string) => ['del', key]],
  ])('restores the leases of running jobs that were lost by %s, for at most one lease duration', async (_, damage) => {
    const { adapter } = await redis.space.opened();
    await add(adapter, { id: 'dead' });
    await add(adapter, { id: 'living' });
    const [, living] = await take(adapter, 2, SHORT_LEASE_MS);
    for (const id of ['dead', 'living']) await redis.server.do(...damage(redis.space.key('lease'), id));
    await redis.space.requestRepair();
    await eventually(async () => {
      expect(await adapter.extend([{ lease: living! }], SHORT_LEASE_MS)).toEqual(['held']);
      await adapter.reap(100);
      expect(await adapter.get('dead')).toMatchObject({ state: 'ready', requeues: 1 });
    });
    await adapter.ack(living!);
  });

  it.each([
    [
      'is in the future because the clock was set back',
      (key: string) => ['zadd', key, Date.now() + 600_000, 'a', Date.now() + 600_000, 'b'],
    ],
    ['was overwritten by another program', (key: string) => ['set', key, 'x']],
  ])('keeps serving a rate-limited queue although its counter %s', async (_, damage) => {
    const { adapter } = await redis.space.opened();
    await redis.server.do(...damage(redis.space.key('begun:default')));
    await Promise.all(Array.from({ length: 6 }, () => add(adapter)));
    const claim = { queue: 'default', limit: 4, owner: 'test', leaseMs: LEASE_MS, waitMs: 5000, rate: { jobs: 2, perMs: 50 } };
    for (let round = 0; round < 3; round++) expect(await adapter.claim(claim)).toHaveLength(2);
  });

  it('makes ready jobs claimable again after their stream was deleted, and lets running jobs finish', async () => {
    const { adapter } = await redis.space.opened();
    const ids = await Promise.all([1, 2, 3, 4].map((n) => add(adapter, { id: `job-${n}`, ...(n === 4 && { priority: 9 }) })));
    const [running] = await take(adapter);
    expect(running!.id).toBe('job-4');
    await redis.server.do('del', redis.space.key('s:default:5'), redis.space.key('s:default:9'));
    const waiting = adapter.claim({ queue: 'default', limit: 3, owner: 'test', leaseMs: LEASE_MS, waitMs: 30_000 });
    const jobs = await eventually(async () => {
      const done = [...(await waiting), ...(await take(adapter, 3))];
      expect(done.length).toBeGreaterThan(0);
      return done;
    });
    for (const job of jobs) await adapter.ack(job);
    await eventually(async () => {
      await drain(adapter);
      expect((await adapter.counts()).done).toBe(ids.length - 1);
    });
    await adapter.ack(running!);
  });

  it('does not redeliver a running job after the consumer group was recreated, and reassigns it to its process', async () => {
    const { adapter } = await redis.space.opened();
    await add(adapter, { id: 'running' });
    const [running] = await take(adapter);
    await add(adapter, { id: 'waiting' });
    await redis.server.do('xgroup', 'destroy', redis.space.key('s:default:5'), 'orchd');
    expect((await take(adapter, 5)).map(({ id }) => id)).toEqual(['waiting']);
    expect(await redis.server.do('xpending', redis.space.key('s:default:5'), 'orchd')).toEqual([
      2,
      expect.anything(),
      expect.anything(),
      expect.anything(),
    ]);
    await adapter.ack(running!);
    expect((await adapter.get('running'))?.state).toBe('done');
  });

  it('still finds jobs behind those of other types after the consumer group was recreated', async () => {
    const { adapter } = await redis.space.opened();
    const claim = { queue: 'default', limit: 1, owner: 'test', leaseMs: LEASE_MS, types: ['mail'] };
    for (const type of ['video', 'mail', 'mail']) await add(adapter, { type });
    const [first] = await adapter.claim(claim);
    await redis.server.do('xgroup', 'destroy', redis.space.key('s:default:5'), 'orchd');
    const [second] = await adapter.claim(claim);
    expect([first, second]).toMatchObject([{ type: 'mail' }, { type: 'mail' }]);
    expect(await adapter.claim(claim)).toEqual([]);
    expect(await take(adapter, 5)).toMatchObject([{ type: 'video' }]);
    expect(await adapter.counts()).toMatchObject({ ready: 0, active: 3 });
    for (const job of [first!, second!]) await adapter.ack(job);
  });

  it('continues after all keys were flushed, reports that, and serves waiting claims', async () => {
    const { adapter } = await redis.space.opened();
    await add(adapter);
    const [lost] = await take(adapter);
    const waiting = adapter.claim({ queue: 'default', limit: 1, owner: 'test', leaseMs: LEASE_MS, waitMs: 60_000 });
    await redis.server.do('flushall');
    await eventually(async () => {
      await adapter.checkHealth();
      expect(redis.space.warnings).toContain('Redis has lost the jobs and the paused queues of this namespace');
    });
    await expect(adapter.ack(lost!)).rejects.toMatchObject({ code: 'lease_lost' });
    const id = await add(adapter);
    expect((await waiting).map((job) => job.id)).toEqual([id]);
    expect(await adapter.counts()).toMatchObject({ ready: 0, active: 1 });
  });

  it('skips and removes the entries of jobs that do not exist', async () => {
    const { adapter } = await redis.space.opened();
    await add(adapter, { id: 'first' });
    for (let i = 0; i < 2500; i += 500) {
      const entries = Array.from({ length: 500 }, (_, n) => `redis.call('XADD', KEYS[1], '*', 'j', 'nobody-${i + n}')`);
      await redis.server.do('eval', entries.join('\n'), 1, redis.space.key('s:default:5'));
    }
    await add(adapter, { id: 'last' });
    const found: string[] = [];
    await eventually(async () => {
      found.push(...(await take(adapter, 10)).map(({ id }) => id));
      expect(found).toEqual(['first', 'last']);
    });
    expect(await redis.server.do('xlen', redis.space.key('s:default:5'))).toBe(2);
  });

  it('rebuilds every index from the hashes when a process starts, with correct counts', async () => {
    const first = await redis.space.opened();
    for (const id of ['ready-1', 'ready-2', 'active', 'done', 'dead', 'cancelled'])
      await add(first.adapter, { id, priority: id.startsWith('ready') ? 5 : 9 });
    await add(first.adapter, { id: 'delayed', delayMs: 3_600_000, dedupeKey: 'key', fingerprint: 'f' });
    const [active, done, dead] = await take(first.adapter, 3);
    await first.adapter.ack(done!);
    await first.adapter.nack(dead!, { code: 'failed', message: 'no' }, { dead: true });
    await first.adapter.cancel('cancelled');
    const before = await all(first.adapter);
    const counts = await first.adapter.counts();
    const indexes = ['s:default:5', 's:default:9', 'lanes', 'lease', 'delayed', 'done', 'dead', 'cancelled', 'ids', 'i:', 'd:key', 'fmt'];
    await redis.server.do('del', ...indexes.map((name) => redis.space.key(name)));
    const { adapter } = await redis.space.opened();
    await eventually(async () => expect(await adapter.counts()).toEqual(counts));
    expect(await all(adapter)).toEqual(before);
    const [again] = await adapter.enqueue([{ queue: 'other', type: 'other', payload: '', dedupeKey: 'key', fingerprint: 'f' }]);
    expect(again).toMatchObject({ id: 'delayed', created: false });
    expect((await drain(adapter)).sort()).toEqual(['ready-1', 'ready-2']);
    await adapter.ack(active!);
  });

  it('drops a job whose hash was deleted', async () => {
    const first = await redis.space.opened();
    for (const id of ['gone', 'there']) await add(first.adapter, { id, payload: 'x'.repeat(1000) });
    await redis.server.do('del', redis.space.key('j:gone'));
    await redis.space.requestRepair();
    const { adapter } = await redis.space.opened();
    await eventually(async () => expect(await adapter.counts()).toMatchObject({ ready: 1 }));
    await eventually(async () => expect(await redis.server.do('exists', redis.space.key('p:gone'))).toBe(0));
    expect((await take(adapter, 5)).map(({ id }) => id)).toEqual(['there']);
  });

  it('rejects a namespace in another format, and changes nothing in it', async () => {
    const first = await redis.space.opened();
    await add(first.adapter);
    await first.adapter.close();
    await redis.server.do('hset', redis.space.key('fmt'), 'version', '1');
    const { adapter } = await redis.space.adapter();
    for (let attempt = 0; attempt < 2; attempt++) await expect(adapter.open()).rejects.toMatchObject({ code: 'storage_damaged' });
    expect(await redis.server.do('hget', redis.space.key('fmt'), 'version')).toBe('1');
  });

  it('stops writing if the format changes while it runs, and resumes when the format is restored', async () => {
    const { adapter } = await redis.space.opened();
    await redis.server.do('hset', redis.space.key('fmt'), 'version', '99');
    await eventually(async () =>
      expect(await adapter.checkHealth()).toMatchObject({ writable: false, reason: expect.stringContaining('format 99') }),
    );
    await expect(add(adapter)).rejects.toMatchObject({ code: 'storage_unavailable' });
    await redis.server.do('hset', redis.space.key('fmt'), 'version', FORMAT_VERSION);
    await eventually(() => expect(adapter.health().writable).toBe(true));
    await add(adapter);
  });

  it('rebuilds indexes despite keys that are not jobs, whatever their names', async () => {
    const first = await redis.space.opened();
    await add(first.adapter, { id: 'job' });
    await first.adapter.close();
    await redis.server.do('set', redis.space.key('j:zzz'), 'foreign');
    await redis.server.do('del', redis.space.key('lanes'), redis.space.key('s:default:5'), redis.space.key('fmt'));
    const { adapter } = await redis.space.opened();
    await eventually(async () => expect(await drain(adapter)).toEqual(['job']));
    expect(await redis.server.do('get', redis.space.key('j:zzz'))).toBe('foreign');
  });

  it('finds waiting jobs again after their list of streams was deleted, even if a new list was created', async () => {
    const { adapter } = await redis.space.opened();
    for (const priority of [1, 5]) await add(adapter, { id: `job-${priority}`, priority });
    await redis.server.do('del', redis.space.key('lanes'));
    await add(adapter, { id: 'later' });
    await redis.space.requestRepair();
    const found: string[] = [];
    await eventually(async () => {
      found.push(...(await drain(adapter)));
      expect(found.sort()).toEqual(['job-1', 'job-5', 'later']);
    });
  });

  it('keeps serving other jobs and admitting new processes when foreign keys have replaced a job and a stream', async () => {
    const { adapter } = await redis.space.opened();
    for (const id of ['first', 'taken', 'last']) await add(adapter, { id });
    await add(adapter, { id: 'astray', queue: 'other', priority: 7 });
    await add(adapter, { id: 'astray-too', queue: 'other', priority: 7, delayMs: 1 });
    await add(adapter, { id: 'delayed', delayMs: 1 });
    await redis.server.do('del', redis.space.key('s:other:7'));
    for (const key of ['j:taken', 's:other:7']) await redis.server.do('set', redis.space.key(key), 'foreign');
    const later = (await redis.space.opened()).adapter;
    const found: string[] = [];
    while (found.length < 3) {
      const jobs = await later.claim({ queue: 'default', limit: 9, owner: 'test', leaseMs: LEASE_MS, waitMs: 10_000 });
      for (const job of jobs) await later.ack(job);
      found.push(...jobs.map(({ id }) => id));
    }
    expect(found.sort()).toEqual(['delayed', 'first', 'last']);
    expect(later.health()).toMatchObject({ state: 'open' });
  });

  it('stores no job of a batch if a foreign key has replaced one of its streams, for a known or a new priority (R12)', async () => {
    const { adapter } = await redis.space.opened();
    await add(adapter, { priority: 9 });
    await drain(adapter);
    for (const priority of [9, 7]) {
      await redis.server.do('del', redis.space.key(`s:default:${priority}`));
      await redis.server.do('lpush', redis.space.key(`s:default:${priority}`), 'foreign');
      const batch = [newJob({ id: 'first' }), newJob({ id: 'second', priority })];
      await expect(adapter.enqueue(batch)).rejects.toMatchObject({ code: 'outcome_unknown' });
      expect(await adapter.get('first')).toBeNull();
    }
  });

  it.each([
    ['new ids', {}],
    ['given ids, one of them delayed', { id: 'later', delayMs: 60_000 }],
  ])('stores none of the jobs that are enqueued together if a foreign key has replaced one of their streams: %s', async (_, fields) => {
    const { adapter } = await redis.space.opened();
    await redis.server.do('lpush', redis.space.key('s:default:7'), 'foreign');
    const together = await Promise.allSettled([add(adapter, fields), add(adapter, { priority: 7 })]);
    expect(together.map(({ status }) => status)).toEqual(['rejected', 'rejected']);
    expect(await all(adapter)).toEqual([]);
    await add(adapter, fields);
    expect(await all(adapter)).toHaveLength(1);
  });
});
