import { AsyncLocalStorage } from 'node:async_hooks';
import { OrchdError } from '@orchd/storage';
import { DiscardJob, SnoozeJob } from './handler/thrown-outcomes.js';
import { poolSettings, type WorkerPoolOptions } from './worker-pool/pool-options.js';
import { PoolFixture, turns, until } from './worker-pool/pool.fixture.js';

describe('WorkerPool', () => {
  let fixture: PoolFixture;

  afterEach(() => fixture.close());

  it('runs a job and stores what its handler returned', async () => {
    fixture = await PoolFixture.create();
    fixture.registry.register('double', (job) => ({ twice: 2 * (job.payload as { n: number }).n }));
    fixture.pool.start();
    const id = await fixture.enqueue('double', { payload: { n: 21 } });
    await fixture.inState(id, 'done');
    expect(await fixture.queue.get(id)).toMatchObject({ state: 'done', result: { twice: 42 }, starts: 1, attempts: 0 });
  });

  it('stores no result for a handler that returns nothing', async () => {
    fixture = await PoolFixture.create();
    fixture.registry.register('quiet', () => undefined);
    fixture.pool.start();
    const { result } = await fixture.inState(await fixture.enqueue('quiet'), 'done');
    expect(result).toBeNull();
  });

  it('starts each delivery in its own async context, not that of the request or of an earlier job', async () => {
    const store = new AsyncLocalStorage<string>();
    fixture = await PoolFixture.create({ workers: 2 });
    for (const type of ['one', 'other']) {
      fixture.registry.register(type, async () => {
        const before = store.getStore();
        store.enterWith('an earlier job');
        await turns(1);
        return before;
      });
    }
    fixture.pool.start();
    for (let i = 0; i < 6; i++) {
      const ids = await store.run('a request', () => Promise.all(['one', 'other', 'one'].map((type) => fixture.enqueue(type))));
      for (const id of ids) expect((await fixture.inState(id, 'done')).result).toBeNull();
    }
  });

  it('passes the epoch and attempt of the delivery to the handler', async () => {
    fixture = await PoolFixture.create();
    fixture.handle('job');
    fixture.pool.start();
    await fixture.enqueue('job');
    const first = await fixture.entry(1);
    expect(first.ctx.attempt).toBe(1);
    first.reject(new Error('once more'));
    await until(() => fixture.storage.calls.nack === 1, 'the nack');
    fixture.clock.advance(10);
    const second = await fixture.entry(2);
    expect(second.ctx.attempt).toBe(2);
    expect(second.ctx.epoch).toBeGreaterThan(first.ctx.epoch);
    second.resolve();
  });

  it('never runs more jobs than it has workers, and no job waits while a worker is free', async () => {
    fixture = await PoolFixture.create({ workers: 3 });
    fixture.handle('job');
    for (let i = 0; i < 10; i++) await fixture.enqueue('job');
    fixture.pool.start();
    for (let done = 0; done < 10; done++) {
      await fixture.entry(Math.min(10, done + 3));
      expect((await fixture.queue.stats()).counts.active).toBe(Math.min(3, 10 - done));
      fixture.entries[done]!.resolve();
      await until(async () => (await fixture.queue.stats()).counts.done === done + 1, 'the ack');
    }
    expect(fixture.mostBusy).toBeLessThanOrEqual(3);
  });

  it('makes one claim for all workers that became free in one turn', async () => {
    fixture = await PoolFixture.create({ workers: 8 });
    let left = 80;
    fixture.registry.register('noop', () => {
      left--;
    });
    await fixture.queue.enqueueMany(Array.from({ length: 80 }, () => ({ type: 'noop' })));
    fixture.pool.start();
    await until(() => left === 0, 'all jobs');
    // One more claim is waiting for the next job.
    await turns();
    expect(fixture.storage.calls.claim).toBe(11);
  });

  it('lets timers and I/O run while jobs finish immediately', async () => {
    fixture = await PoolFixture.create({ workers: 1 });
    const order: string[] = [];
    fixture.registry.register('noop', () => {
      order.push('job');
    });
    await fixture.queue.enqueueMany(Array.from({ length: 50 }, () => ({ type: 'noop' })));
    setImmediate(() => order.push('other work'));
    fixture.pool.start();
    await until(() => order.length === 51, 'all jobs');
    expect(order.indexOf('other work')).toBeLessThan(5);
  });

  it('does not wait for an ack before the next job', async () => {
    fixture = await PoolFixture.create({ workers: 1 });
    fixture.handle('job');
    fixture.storage.hang('ack');
    await fixture.enqueue('job');
    await fixture.enqueue('job');
    fixture.pool.start();
    (await fixture.entry(1)).resolve();
    await fixture.entry(2);
    expect(fixture.storage.calls.ack).toBe(1);
  });

  it('claims the next job in the same turn as the ack, before a storage starts its end-of-turn write', async () => {
    fixture = await PoolFixture.create({ workers: 1 });
    fixture.handle('job');
    const order: string[] = [];
    const { ack, claim } = fixture.storage;
    fixture.storage.ack = (...args) => {
      order.push('ack');
      setImmediate(() => order.push('write'));
      return ack.apply(fixture.storage, args);
    };
    fixture.storage.claim = (...args) => {
      order.push('claim');
      return claim.apply(fixture.storage, args);
    };
    fixture.pool.start();
    await fixture.enqueue('job');
    const { resolve } = await fixture.entry(1);
    order.length = 0;
    resolve();
    await turns();
    expect(order).toEqual(['ack', 'claim', 'write']);
  });

  it('serves each queue with its own workers', async () => {
    fixture = await PoolFixture.create({ queues: { default: 1, mail: 2 } });
    fixture.handle('job');
    fixture.handle('mail', { queue: 'mail' });
    fixture.pool.start();
    await fixture.enqueue('job');
    await fixture.enqueue('job');
    for (let i = 0; i < 3; i++) await fixture.enqueue('mail');
    await fixture.entry(3);
    await turns();
    expect(fixture.entries.map(({ job }) => job.queue).sort()).toEqual(['default', 'mail', 'mail']);
  });

  it('retries a failed job after its backoff, and counts the retry', async () => {
    fixture = await PoolFixture.create();
    fixture.handle('job');
    fixture.pool.start();
    const id = await fixture.enqueue('job', { backoff: { baseMs: 1000 } });
    (await fixture.entry(1)).reject(new Error('no'));
    expect(await fixture.inState(id, 'delayed')).toMatchObject({ attempts: 1, error: { code: 'failed', message: 'no' } });
    fixture.clock.advance(999);
    await turns();
    expect(fixture.entries).toHaveLength(1);
    fixture.clock.advance(1);
    (await fixture.entry(2)).resolve();
    expect(await fixture.inState(id, 'done')).toMatchObject({ starts: 2, attempts: 1 });
    expect(await fixture.queue.stats()).toMatchObject({ submitted: 1, retried: 1 });
  });

  it('marks a job dead after its last attempt, even if that is its first', async () => {
    fixture = await PoolFixture.create();
    fixture.registry.register('fail', () => Promise.reject(new TypeError('never')));
    fixture.pool.start();
    const id = await fixture.enqueue('fail', { maxAttempts: 1 });
    expect(await fixture.inState(id, 'dead')).toMatchObject({ attempts: 1, error: { code: 'failed', message: 'TypeError: never' } });
    expect((await fixture.queue.stats()).retried).toBe(0);
  });

  it('runs a redriven job from attempt 1 again', async () => {
    fixture = await PoolFixture.create();
    fixture.handle('job');
    fixture.pool.start();
    const id = await fixture.enqueue('job', { maxAttempts: 1 });
    (await fixture.entry(1)).reject(new Error('no'));
    await fixture.inState(id, 'dead');
    await fixture.queue.retry(id);
    const second = await fixture.entry(2);
    expect(second.ctx.attempt).toBe(1);
    second.resolve();
    await fixture.inState(id, 'done');
  });

  it('marks a discarded job dead at once', async () => {
    fixture = await PoolFixture.create();
    fixture.registry.register('discard', () => Promise.reject(new DiscardJob('no such user')));
    fixture.pool.start();
    const record = await fixture.inState(await fixture.enqueue('discard'), 'dead');
    expect(record).toMatchObject({ attempts: 1, error: { code: 'discarded', message: 'no such user' } });
  });

  it('runs a snoozed job again later without charging an attempt', async () => {
    fixture = await PoolFixture.create();
    fixture.handle('job');
    fixture.pool.start();
    const id = await fixture.enqueue('job', { maxAttempts: 1 });
    (await fixture.entry(1)).reject(new SnoozeJob(5000));
    expect(await fixture.inState(id, 'delayed')).toMatchObject({ attempts: 0, releases: 1 });
    fixture.clock.advance(5000);
    const again = await fixture.entry(2);
    expect(again.ctx.attempt).toBe(1);
  });

  it('leaves a job without a handler untouched, however many others run, until one is registered', async () => {
    fixture = await PoolFixture.create({ workers: 1 });
    fixture.registry.register('job', () => 'done');
    fixture.pool.start();
    const id = await fixture.enqueueRaw({ type: 'late', maxAttempts: 1 });
    const before = await fixture.record(id);
    for (let i = 0; i < 20; i++) await fixture.inState(await fixture.enqueue('job'), 'done');
    expect(await fixture.record(id)).toEqual(before);
    fixture.registry.register('late', () => 'done');
    expect(await fixture.inState(id, 'done')).toMatchObject({ starts: 1, attempts: 0 });
  });

  it('releases unknown types with a growing delay and no attempt charged, if the storage cannot filter by type', async () => {
    fixture = await PoolFixture.create();
    fixture.storage.ignoreTypes();
    fixture.registry.register('job', () => 'done');
    fixture.pool.start();
    const id = await fixture.enqueueRaw({ type: 'unknown', maxAttempts: 1 });
    for (const [releases, delayMs] of [1000, 2000, 4000].entries()) {
      await until(async () => (await fixture.record(id)).releases === releases + 1, `release ${releases + 1}`);
      expect(await fixture.record(id)).toMatchObject({ state: 'delayed', attempts: 0 });
      fixture.clock.advance(delayMs - 1);
      await turns();
      expect((await fixture.record(id)).releases).toBe(releases + 1);
      fixture.clock.advance(1);
    }
    await fixture.inState(await fixture.enqueue('job'), 'done');
  });

  it('fails a job whose payload is invalid JSON because it bypassed the queue', async () => {
    fixture = await PoolFixture.create();
    fixture.handle('job');
    fixture.pool.start();
    const id = await fixture.enqueueRaw({ payload: '{', maxAttempts: 1 });
    expect((await fixture.inState(id, 'dead')).error?.message).toBe('the payload is not JSON');
    expect(await fixture.queue.get(id)).toMatchObject({ payload: '{' });
  });

  it('waits while claims on the storage fail, and then continues', async () => {
    fixture = await PoolFixture.create();
    fixture.handle('job');
    fixture.storage.fail('claim', new OrchdError('storage_unavailable', 'gone'));
    fixture.pool.start();
    await fixture.enqueue('job');
    for (let tries = 1; tries < 12; tries++) {
      await until(() => fixture.storage.calls.claim === tries, `try ${tries}`);
      fixture.clock.advance(1000);
    }
    fixture.storage.heal('claim');
    fixture.clock.advance(1000);
    await fixture.entry(1);
    expect(fixture.logged.filter((line) => line.includes('cannot claim'))).toHaveLength(1);
  });

  it('does not spin on a storage that returns empty claims immediately', async () => {
    fixture = await PoolFixture.create();
    fixture.handle('job');
    fixture.storage.claim = () => {
      fixture.storage.calls.claim++;
      return Promise.resolve([]);
    };
    fixture.pool.start();
    await turns(50);
    expect(fixture.storage.calls.claim).toBe(1);
    fixture.clock.advance(10);
    await turns(50);
    expect(fixture.storage.calls.claim).toBe(2);
  });

  it('claims no more jobs than it has workers, even when some finish immediately and others do not', async () => {
    fixture = await PoolFixture.create({ workers: 8 });
    fixture.registry.register('fast', () => fixture.clock.stall(0.1)); // Time passes while the handler computes.
    fixture.handle('slow');
    await fixture.queue.enqueueMany(Array.from({ length: 40 }, (_, i) => ({ type: i % 8 < 2 ? 'fast' : 'slow' })));
    fixture.pool.start();
    await fixture.entry(8);
    expect(fixture.storage.calls.release).toBe(0);
  });

  it('polls again when a long poll returns nothing', async () => {
    fixture = await PoolFixture.create();
    fixture.handle('job');
    fixture.pool.start();
    for (let i = 1; i <= 3; i++) {
      await until(() => fixture.storage.calls.claim === i, `poll ${i}`);
      fixture.clock.advance(10_000);
    }
    await fixture.enqueue('job');
    await fixture.entry(1);
  });

  it('starts no more jobs of a queue than its rate allows', async () => {
    fixture = await PoolFixture.create({ queues: { default: { workers: 8, rate: { jobs: 2, perMs: 1000 } } } });
    fixture.handle('job');
    for (let i = 0; i < 5; i++) await fixture.enqueue('job');
    fixture.pool.start();
    for (const begun of [2, 4, 5]) {
      await fixture.entry(begun);
      await turns();
      expect(fixture.entries).toHaveLength(begun);
      fixture.clock.advance(1000);
    }
  });

  it('has lenient defaults for timeouts, leases and the shutdown grace period', () => {
    const patient = { heartbeatTimeoutMs: null, timeoutMs: 0, leaseMs: 30_000, shutdownGraceMs: 25_000 };
    expect(poolSettings({ queues: { reports: 4, mail: 3 } })).toMatchObject({ ...patient, threads: 7 });
  });

  it.each([
    [{ workers: 0 }, 'workers'],
    [{ queues: {} }, 'queues'],
    [{ queues: { 'a b': 1 } }, 'queues'],
    [{ queues: { mail: 1.5 } }, 'queues.mail'],
    [{ queues: { mail: { workers: 0 } } }, 'queues.mail.workers'],
    [{ queues: { mail: { workers: 1, rate: null as never } } }, 'queues.mail.rate'],
    [{ queues: { mail: { workers: 1, rate: { jobs: 0, perMs: 1 } } } }, 'queues.mail.rate.jobs'],
    [{ queues: { mail: { workers: 1, rate: { jobs: 1, perMs: 3_600_001 } } } }, 'queues.mail.rate.perMs'],
    [{ queues: { mail: 1 }, workers: 4 }, 'workers'],
    [{ heartbeatTimeoutMs: 0 }, 'heartbeatTimeoutMs'],
    [{ leaseMs: NaN }, 'leaseMs'],
    [{ shutdownGraceMs: -1 }, 'shutdownGraceMs'],
    [{ keepFinished: '1' as never }, 'keepFinished'],
    [{ concurrency: 50 } as WorkerPoolOptions, 'concurrency'],
  ])('rejects %j and reports the field', async (options, field) => {
    fixture = await PoolFixture.create();
    await expect(PoolFixture.create(options)).rejects.toMatchObject({ code: 'invalid_argument', field });
  });
});
