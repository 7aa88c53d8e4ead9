import { setImmediate } from 'node:timers/promises';
import { LIMITS, type StorageAdapter } from '../../../contract/index.js';
import { ManualClock } from '../../../testing/index.js';
import { add, newJob, useRedis } from '../adapter.fixture.js';
import { describeRedis } from '../redis-server.fixture.js';

// With these settings, the adapter does not split a batch in two.
const SYNCED = ['--appendonly', 'yes', '--appendfsync', 'always'];
// One command of these tests syncs up to 30 MB to disk, which can exceed the default timeout on a busy machine.
const PATIENT = { commandTimeoutMs: 3_600_000 };

describeRedis('concurrent calls on Redis', () => {
  const redis = useRedis('file', ...SYNCED);
  let adapter: StorageAdapter;

  beforeEach(async () => {
    // Neither an index repair nor a timer may add commands.
    await redis.server.do('hset', redis.space.key('fmt'), 'audited', Date.now());
    ({ adapter } = await redis.space.opened({ ...PATIENT, clock: new ManualClock() }));
    // A call is repeated, and loses its position, if Redis does not have its script yet.
    await Promise.all([adapter.get('missing'), adapter.deleteJob('missing'), adapter.counts()]);
  });

  const fill = async (length: number, payload = '{}') =>
    (await adapter.enqueue(Array.from({ length }, () => newJob({ payload })))).map(({ id }) => id);
  const getAll = (ids: string[]) => Promise.all(ids.map(async (id) => (await adapter.get(id))?.id));
  const damage = (id: string) => redis.server.do('set', redis.space.key(`j:${id}`), 'not a hash');

  async function count(command: string, action: () => Promise<unknown>): Promise<number> {
    await redis.server.do('config', 'resetstat');
    await action();
    return Number(new RegExp(`cmdstat_${command}:calls=(\\d+)`).exec(String(await redis.server.do('info', 'commandstats')))?.[1]);
  }

  it('read up to 64 jobs in one script call, after two separate reads', async () => {
    const ids = await fill(101);
    expect(await count('evalsha', async () => expect(await getAll(['missing', ...ids])).toEqual([undefined, ...ids]))).toBe(4);
  });

  it('change the jobs of a list in batches, and fail only for a damaged job and its batch', async () => {
    const ids = await fill(300);
    await damage(ids[299]!);
    let outcomes: unknown[] = [];
    const cancel = async () => (outcomes = await adapter.changeJobs(ids, { method: 'cancel' }));
    expect(await count('evalsha', cancel)).toBeLessThan(10);
    expect(outcomes.slice(0, 256)).toEqual(Array(256).fill(true));
    expect(outcomes[299]).toMatchObject({ code: 'outcome_unknown' });
  });

  it.each(['deleteJob', 'doDeleteJob'])('reach an overridden %s for each job of a list', async (name) => {
    const ids = await fill(2);
    const seen: string[] = [];
    Object.assign(adapter, { [name]: async (id: string) => seen.push(id) < 0 });
    expect(await adapter.changeJobs(ids, { method: 'deleteJob' })).toEqual([false, false]);
    expect(seen).toEqual(ids);
  });

  it('list outlines, unless the list is overridden', async () => {
    await add(adapter, { meta: { tenant: 'acme' } });
    const listedMeta = async () => (await adapter.list({ outline: 'plain' })).jobs[0]!.meta;
    expect(await listedMeta()).toBeUndefined();
    adapter.list = adapter.list.bind(adapter);
    expect(await listedMeta()).toEqual({ tenant: 'acme' });
  });

  it('read separately after a large job, until 64 small ones have followed', async () => {
    const ids = await fill(64);
    await getAll(await fill(1, JSON.stringify('x'.repeat(100_000))));
    expect([await count('evalsha', () => getAll(ids)), await count('evalsha', () => getAll(ids))]).toEqual([64, 3]);
  });

  it('do not overtake an earlier get, even behind large jobs', async () => {
    const ids = await fill(5, JSON.stringify('x'.repeat(400_000)));
    const [found] = await Promise.all([getAll([...ids, 'new']), add(adapter, { id: 'new' }), adapter.deleteJob(ids[4]!)]);
    expect(found).toEqual([...ids, undefined]);
  });

  it('finish their reads if the storage is closed at once', async () => {
    const ids = await fill(5);
    expect((await Promise.all([getAll(ids), adapter.close()]))[0]).toEqual(ids);
  });

  it('repeat their reads after a lost connection', async () => {
    const ids = await fill(5);
    const { adapter: reader, wire } = await redis.space.opened({ ...PATIENT, outageWaitMs: 60_000 });
    const reads = Promise.all(ids.map((id) => reader.get(id)));
    wire.cut();
    wire.heal();
    expect(await reads).toMatchObject(ids.map((id) => ({ id })));
  });

  it('fail only the get of a damaged job', async () => {
    const id = await add(adapter);
    await damage('bad');
    const outcomes = await Promise.allSettled([getAll([id, id]), adapter.get('bad'), adapter.get(id)]);
    expect(outcomes).toMatchObject([{}, { reason: { code: 'storage_unavailable' } }, { value: { id } }]);
  });

  describe('for saved values', () => {
    const steps = (id: string) => adapter.saved(id, { of: 'steps', maxBytes: LIMITS.largeSavedBytes });

    /** Each job gets three steps and a signal, which contain its id and have this size. */
    async function started(sizes: number[]): Promise<string[]> {
      await fill(sizes.length);
      const jobs = await adapter.claim({ queue: newJob().queue, limit: sizes.length, owner: 'spec', leaseMs: 60_000 });
      for (const [i, job] of jobs.entries()) {
        await Promise.all(['a', 'b', 'c'].map((name) => adapter.save(job, name, job.id.padEnd(sizes[i]!, name))));
        await adapter.signal(job.id, 'go', JSON.stringify(job.id));
      }
      return jobs.map(({ id }) => id);
    }

    it.each([
      ['steps', steps],
      ['signals', (id: string) => adapter.signals(id, { name: 'go' })],
    ])('read the %s of 64 jobs in one script call', async (_, read: (id: string) => Promise<unknown>) => {
      const ids = [...(await started(Array<number>(63).fill(0))), 'missing'];
      const separate: unknown[] = [];
      for (const id of ids) separate.push(await read(id));
      expect(await count('evalsha', async () => expect(await Promise.all(ids.map(read))).toEqual(separate))).toBeLessThanOrEqual(2);
    });

    it.each([
      ['steps', (id: string) => adapter.saved(id, { of: 'steps', limit: 1000 })],
      ['signals', (id: string) => adapter.signals(id, { name: 'other' })],
    ])('do not block the server with the %s of many jobs that have hundreds', async (_, read: (id: string) => Promise<unknown>) => {
      await fill(12);
      const jobs = await adapter.claim({ queue: newJob().queue, limit: 12, owner: 'spec', leaseMs: 60_000 });
      const names = Array.from({ length: 400 }, (_, i) => `name-${i}`);
      await Promise.all(jobs.flatMap((job) => names.flatMap((name) => [adapter.save(job, name, '1'), adapter.signal(job.id, name, '1')])));
      expect(await count('evalsha', () => Promise.all(jobs.map(({ id }) => read(id))))).toBeGreaterThanOrEqual(4);
    });

    it('return the same pages behind huge jobs', async () => {
      const ids = await started([0, 300_000, 0, 1_000_000, 200_000, 0]);
      const separate: unknown[] = [];
      for (const id of ids) separate.push(await steps(id));
      expect(await Promise.all([...ids, ...ids].map(steps))).toEqual([...separate, ...separate]);
    });

    it('fail only for a damaged job, and finish if the storage is closed at once', async () => {
      const [id] = await started([0]);
      await damage('bad');
      const outcomes = await Promise.allSettled([steps(id!), steps('bad'), steps(id!), adapter.close()]);
      const whole = { value: { values: [{ name: 'a' }, { name: 'b' }, { name: 'c' }] } };
      expect(outcomes).toMatchObject([whole, { reason: { code: 'storage_unavailable' } }, whole, { status: 'fulfilled' }]);
    });
  });

  it('share the index writes of jobs without a group or parent', async () => {
    const ids = await fill(20);
    expect(await count('zadd', () => Promise.all(ids.map((id) => adapter.cancel(id))))).toBe(1);
    expect(await count('zrem', () => Promise.all(ids.map((id) => adapter.redrive(id))))).toBe(3);
    expect(await count('hset', () => Promise.all(ids.map((id) => adapter.deleteJob(id))))).toBe(21);
    expect(await adapter.counts()).toMatchObject({ ready: 0, cancelled: 0 });
  });

  it("free a group's slot only after cancelling the large jobs that wait for it", async () => {
    const job = newJob({ payload: JSON.stringify('x'.repeat(400_000)), group: { key: 'acme', limit: 1 } });
    const ids = (await adapter.enqueue([job, job, job, job, job])).map(({ id }) => id);
    const cancels = ids.map((id) => adapter.cancel(id));
    await cancels[0];
    expect(await adapter.counts()).toMatchObject({ ready: 0, cancelled: 5 });
    await Promise.all(cancels);
  });

  it('cancel a job after its retry, even if that retry waits for an earlier one', async () => {
    const ids = await fill(4, JSON.stringify('x'.repeat(600_000)));
    await Promise.all(ids.map((id) => adapter.cancel(id)));
    const [cancelled] = (await Promise.all([...ids.map((id) => adapter.redrive(id)), adapter.cancel(ids[3]!)])).slice(-1);
    expect([cancelled!.state, (await adapter.get(ids[3]!))!.state]).toEqual(['cancelled', 'cancelled']);
  });

  it('cancel a job after its quiet retry, even if that retry waits behind large jobs', async () => {
    const ids = await fill(4, JSON.stringify('x'.repeat(600_000)));
    await Promise.all(ids.map((id) => adapter.cancel(id)));
    await Promise.all([...ids.map((id) => adapter.redrive(id, { quiet: id === ids[3] })), adapter.cancel(ids[3]!, { quiet: true })]);
    expect(await adapter.counts()).toMatchObject({ ready: 3, cancelled: 1 });
  });

  it('change large jobs in one script call if they are quiet', async () => {
    const ids = await fill(5, JSON.stringify('x'.repeat(600_000)));
    expect(await count('evalsha', () => Promise.all(ids.map((id) => adapter.cancel(id, { quiet: true }))))).toBe(1);
  });

  it.each<[string, (id: string) => Promise<unknown>]>([
    ['a signal', (id) => adapter.signal(id, 'note', '1')],
    ['an update', (id) => adapter.updateJob(id, { priority: 2 })],
  ])("free no group's slot for a job that is cancelled with its holder after %s", async (_, revise) => {
    const job = newJob({ group: { key: 'acme', limit: 1 } });
    const [holder, next] = (await adapter.enqueue([job, job])).map(({ id }) => id);
    const calls = [revise(next!), adapter.cancel(next!)];
    await adapter.cancel(holder!);
    expect(await adapter.counts()).toMatchObject({ ready: 0, cancelled: 2 });
    await Promise.all(calls);
  });

  it('retry a job after its cancellation, even if the reply to an update arrives in between', async () => {
    for (const id of await fill(20)) {
      const updated = adapter.updateJob(id, { priority: 2 });
      await setImmediate();
      await Promise.all([updated, adapter.cancel(id), adapter.redrive(id)]);
    }
    expect(await adapter.counts()).toMatchObject({ ready: 20, cancelled: 0 });
  });

  it('do not cancel a job before its earlier signal, even if the update of another job is unanswered', async () => {
    const [other, ...ids] = await fill(21);
    // This loads the script.
    await adapter.updateJob(other!, { priority: 1 });
    for (const id of ids) {
      const updated = adapter.updateJob(other!, { priority: 2 });
      await setImmediate();
      expect((await Promise.all([updated, adapter.signal(id, 'note', '1'), adapter.cancel(id)]))[1]).toBe(true);
    }
  });

  it('keep the later of two updates of a large job, although another job is cancelled in between', async () => {
    const [ids, [other]] = [await fill(100, JSON.stringify('x'.repeat(10_000))), await fill(1)];
    await adapter.updateJob(other!, { priority: 1 });
    const calls = ids.map((id) => adapter.updateJob(id, { priority: 1 }));
    await setImmediate();
    await Promise.all([...calls, adapter.updateJob(ids[99]!, { priority: 2 }), adapter.cancel(other!)]);
    expect(await adapter.get(ids[99]!)).toMatchObject({ priority: 2 });
  });

  it('keep the order of large retries, although another job is cancelled in between', async () => {
    const [ids, [other]] = [await fill(200, JSON.stringify('x'.repeat(10_000))), await fill(1)];
    await adapter.updateJob(other!, { priority: 1 });
    for (const id of ids) await adapter.cancel(id);
    const retries = ids.map((id) => adapter.redrive(id));
    await setImmediate();
    await Promise.all([...retries, adapter.cancel(other!)]);
    const claimed: string[] = [];
    while (claimed.length < ids.length) {
      const jobs = await adapter.claim({ queue: 'default', limit: 200, owner: 'test', leaseMs: 60_000 });
      claimed.push(...jobs.map(({ id }) => id));
    }
    expect(claimed).toEqual(ids);
  });

  it.each(['after', 'between'])('do not cancel a job before its signal, if the cancellations come %s 300 updates', async (position) => {
    const [others, ids] = [await fill(300), await fill(300)];
    await adapter.updateJob(others[0]!, { priority: 1 });
    const calls: Promise<unknown>[] = [];
    for (const [i, id] of ids.entries()) {
      calls.push(adapter.updateJob(others[i]!, { priority: 2 }), adapter.signal(id, 'note', '1'));
      if (position === 'between') calls.push(adapter.cancel(id));
    }
    if (position === 'after') calls.push(...ids.toReversed().map((id) => adapter.cancel(id)));
    expect((await Promise.allSettled(calls)).filter(({ status }) => status === 'rejected')).toHaveLength(0);
  });

  it("free no group's slot if updates separate the cancellations of its jobs", async () => {
    const job = newJob({ group: { key: 'acme', limit: 1 } });
    const [ids, [other]] = [(await adapter.enqueue([job, job, job])).map(({ id }) => id), await fill(1)];
    await adapter.updateJob(other!, { priority: 1 });
    const updated = adapter.updateJob(other!, { priority: 2 });
    const calls = ids.flatMap((id) => [adapter.cancel(id), adapter.updateJob(id, { priority: 2 })]);
    await calls[0];
    expect(await adapter.counts()).toMatchObject({ ready: 1, cancelled: 3 });
    await Promise.all([updated, ...calls]);
  });

  it.each<[string, (id: string) => Promise<unknown>, object]>([
    ['a cancellation', (id) => adapter.cancel(id), { state: 'cancelled' }],
    ['an update', (id) => adapter.updateJob(id, { priority: 3 }), { priority: 3 }],
  ])('let no later call overtake %s while the update of another job is unanswered', async (_, change, expected) => {
    const [other, ...ids] = await fill(21);
    await adapter.updateJob(other!, { priority: 1 });
    for (const id of ids) {
      const calls: Promise<unknown>[] = [adapter.updateJob(other!, { priority: 2 })];
      await setImmediate();
      calls.push(change(id));
      await setImmediate();
      expect(await adapter.get(id)).toMatchObject(expected);
      await Promise.all(calls);
    }
  });

  it('cancel a job without waiting for the large retries of others, and leave no key behind', async () => {
    const [ids, [other]] = [await fill(20, JSON.stringify('x'.repeat(600_000))), await fill(1)];
    await adapter.updateJob(other!, { priority: 1 });
    for (const id of ids) await adapter.cancel(id);
    let retried = 0;
    const retries = ids.map((id) => adapter.redrive(id).then(() => retried++));
    await retries[0];
    await adapter.cancel(other!);
    expect(retried).toBeLessThan(ids.length);
    await Promise.all(retries);
    expect(await redis.server.do('keys', redis.space.key('cut:*'))).toEqual([]);
  });

  it('retry, cancel and retry a job in the order of the calls', async () => {
    for (const id of await fill(20)) {
      await adapter.redrive((await adapter.cancel(id)).id);
      await adapter.cancel(id);
      const retried = adapter.redrive(id);
      await setImmediate();
      const jobs = await Promise.all([retried, adapter.cancel(id), adapter.redrive(id)]);
      expect(jobs.map(({ state }) => state)).toEqual(['ready', 'cancelled', 'ready']);
    }
  });

  it.each([
    ['succeeds', true],
    ['is rejected', false],
  ])('report the cancellation of a job whose postponed retry %s, although the storage closes', async (_, succeeds) => {
    const ids = await fill(4, JSON.stringify('x'.repeat(600_000)));
    for (const id of succeeds ? ids : ids.slice(0, 3)) await adapter.cancel(id);
    const retries = Promise.allSettled(
      ids.map((id) => adapter.redrive(id, { states: succeeds || id !== ids[3] ? ['cancelled'] : ['dead'] })),
    );
    const [cancelled] = await Promise.all([adapter.cancel(ids[3]!), adapter.close()]);
    expect([(await retries)[3]!.status, cancelled.state]).toEqual([succeeds ? 'fulfilled' : 'rejected', 'cancelled']);
  });

  it("cancel the holder of a group's slot although cancellations of large jobs keep arriving", async () => {
    const ids = await fill(100, JSON.stringify('x'.repeat(300_000)));
    const holder = await add(adapter, { group: { key: 'acme', limit: 1 } });
    const cancelled = adapter.cancel(holder).then(() => ids.length);
    const cancelRest = async () => {
      while (ids.length > 0) await adapter.cancel(ids.pop()!);
    };
    await Promise.all(Array.from({ length: 10 }, cancelRest));
    expect(await cancelled).toBeGreaterThan(50);
  });

  it('do not shorten a claim because an earlier one has nearly filled the reply', async () => {
    const payload = JSON.stringify('x'.repeat(100_000));
    for (const queue of ['a', 'b']) await adapter.enqueue(Array.from({ length: 5 }, () => newJob({ queue, payload })));
    const claims = await Promise.all(['a', 'b'].map((queue) => adapter.claim({ queue, limit: 5, owner: 'test', leaseMs: 60_000 })));
    expect(claims.map(({ length }) => length)).toEqual([5, 5]);
  });

  it('index the jobs that were changed before a damaged one', async () => {
    const id = await add(adapter);
    await damage('bad');
    const cancels = Promise.allSettled([adapter.cancel(id), adapter.cancel('bad')]);
    // The count is sent before the failure can start an index repair.
    await setImmediate();
    expect(await adapter.counts()).toMatchObject({ cancelled: 1 });
    expect((await cancels)[1]).toMatchObject({ reason: { code: 'outcome_unknown' } });
  });
});
