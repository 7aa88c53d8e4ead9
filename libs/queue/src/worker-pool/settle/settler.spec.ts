import { jest } from '@jest/globals';
import { OrchdError } from '@orchd/storage';
import { SnoozeJob } from '../../handler/thrown-outcomes.js';
import { PoolFixture, turns, until } from '../pool.fixture.js';

const unknown = new OrchdError('outcome_unknown', 'no answer');

describe('Settler', () => {
  let fixture: PoolFixture;

  async function start(shared = false): Promise<void> {
    fixture = await PoolFixture.create({ leaseMs: 9000 });
    if (shared) fixture.storage.share();
    fixture.handle('job');
    fixture.pool.start();
  }

  afterEach(() => fixture.close());

  it.each(['outcome_unknown', 'storage_unavailable', 'storage_full', 'storage_busy', 'storage_slow'] as const)(
    'retries a settle that failed with %s until it is accepted',
    async (code) => {
      await start();
      const id = await fixture.enqueue('job');
      fixture.storage.fail('ack', new OrchdError(code, 'not now'));
      (await fixture.entry(1)).resolve('kept');
      for (let tries = 1; tries < 20; tries++) {
        await until(() => fixture.storage.calls.ack === tries, `try ${tries}`);
        await turns();
        fixture.clock.advance(1000);
      }
      await turns();
      fixture.storage.heal('ack');
      fixture.clock.advance(1000);
      expect(await fixture.inState(id, 'done')).toMatchObject({ result: '"kept"', starts: 1 });
      expect(fixture.logged.filter((line) => line.includes('cannot store the outcome'))).toHaveLength(1);
    },
  );

  it('turns an outcome that the storage will never accept into a failure, so that the job does not stay active', async () => {
    await start();
    const id = await fixture.enqueue('job', { maxAttempts: 1 });
    fixture.storage.fail('release', new OrchdError('invalid_argument', 'inMs: must be an integer'));
    (await fixture.entry(1)).reject(new SnoozeJob(5));
    const message = 'its outcome could not be stored: inMs: must be an integer';
    expect(await fixture.inState(id, 'dead')).toMatchObject({ attempts: 1, error: { code: 'failed', message } });
    expect(fixture.storage.calls.release).toBe(1);
  });

  it('completes a job without its result if the storage rejects the result, and does not run it again', async () => {
    await start();
    const id = await fixture.enqueue('job');
    jest.spyOn(fixture.storage, 'ack').mockRejectedValueOnce(new OrchdError('invalid_argument', 'result: must not exceed 9 characters'));
    (await fixture.entry(1)).resolve('much too long');
    const lost = 'its result could not be stored: result: must not exceed 9 characters';
    expect(await fixture.inState(id, 'done')).toMatchObject({
      starts: 1,
      result: '{"$lost":"longer than the storage accepts"}',
      log: [lost],
    });
    expect(fixture.logged).toContain(`job ${id} (job) is done, but ${lost}`);
  });

  it('warns once a minute about the lost values of a type, and lists them in the log of every job', async () => {
    await start();
    for (const n of [1, 2, 3]) {
      const id = await fixture.enqueue('job');
      (await fixture.entry(n)).resolve({ a: NaN, b: new Map() });
      expect((await fixture.inState(id, 'done')).log).toHaveLength(2);
      fixture.clock.advance(30_000);
    }
    expect(fixture.warned.filter((line) => line.includes('is done, but'))).toHaveLength(2);
  });

  it('gives up if the storage rejects the fallback too', async () => {
    await start();
    await fixture.enqueue('job');
    for (const verb of ['release', 'nack'] as const) fixture.storage.fail(verb, new OrchdError('invalid_argument', 'no'));
    (await fixture.entry(1)).reject(new SnoozeJob(5));
    await until(() => fixture.logged.some((line) => line.includes('gave up')), 'the last word');
    expect(fixture.storage.calls).toMatchObject({ release: 1, nack: 1 });
  });

  it('also retries reporting a failure, and counts the retry of the job once', async () => {
    await start();
    const id = await fixture.enqueue('job');
    fixture.storage.fail('nack', unknown);
    (await fixture.entry(1)).reject(new Error('no'));
    await until(() => fixture.storage.calls.nack === 1, 'the first try');
    fixture.storage.heal('nack');
    fixture.clock.advance(1000);
    await until(async () => (await fixture.record(id)).attempts === 1, 'the nack');
    expect((await fixture.queue.stats()).retried).toBe(1);
  });

  it('keeps retrying the requeue of a hung job, because nothing else would requeue it', async () => {
    fixture = await PoolFixture.create({ heartbeatTimeoutMs: 200 });
    fixture.handle('job');
    fixture.pool.start();
    const id = await fixture.enqueue('job');
    await fixture.entry(1);
    fixture.storage.fail('requeue', unknown);
    fixture.clock.advance(260);
    await until(() => fixture.storage.calls.requeue === 1, 'the first try');
    fixture.storage.heal('requeue');
    fixture.clock.advance(20);
    await fixture.entry(2);
    expect(await fixture.record(id)).toMatchObject({ requeues: 1 });
    expect((await fixture.queue.stats()).requeued).toBe(1);
  });

  it('retries a failed ack on a shared storage for as long as the lease lasts', async () => {
    await start(true);
    const id = await fixture.enqueue('job');
    fixture.storage.fail('ack', unknown);
    (await fixture.entry(1)).resolve('kept');
    await turns();
    for (let s = 0; s < 7; s++) {
      fixture.clock.advance(1000);
      await turns();
    }
    expect(fixture.storage.calls.ack).toBe(8);
    fixture.storage.heal('ack');
    fixture.clock.advance(1000);
    expect(await fixture.inState(id, 'done')).toMatchObject({ result: '"kept"', starts: 1 });
  });

  it('gives up when the lease expires on a shared storage, which requeues the job by itself', async () => {
    await start(true);
    await fixture.enqueue('job');
    fixture.storage.fail('ack', unknown);
    (await fixture.entry(1)).resolve();
    for (let s = 0; s < 15; s++) {
      await turns();
      fixture.clock.advance(1000);
    }
    const { ack } = fixture.storage.calls;
    fixture.clock.advance(10_000);
    await turns();
    expect(fixture.storage.calls.ack).toBe(ack);
    expect(fixture.logged.filter((line) => line.includes('gave up'))).toHaveLength(1);
  });

  it('does not retry after a permanent error', async () => {
    await start();
    await fixture.enqueue('job');
    fixture.storage.fail('ack', new Error('a bug in an adapter'));
    (await fixture.entry(1)).resolve();
    await until(() => fixture.logged.some((line) => line.includes('gave up')), 'the log line');
    fixture.clock.advance(10_000);
    await turns();
    expect(fixture.storage.calls.ack).toBe(1);
  });

  it('counts a lost lease and does nothing else', async () => {
    await start();
    await fixture.enqueue('job');
    fixture.storage.fail('ack', new OrchdError('lease_lost', 'not yours'));
    (await fixture.entry(1)).resolve();
    await until(async () => (await fixture.queue.stats()).staleRejected === 1, 'the count');
    fixture.clock.advance(10_000);
    await turns();
    expect(fixture.storage.calls.ack).toBe(1);
  });
});
