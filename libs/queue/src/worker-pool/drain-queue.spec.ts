import { jest } from '@jest/globals';
import { OrchdError } from '@orchd/storage';
import { PoolFixture, turns, until } from './pool.fixture.js';

let fixture: PoolFixture;

beforeEach(async () => {
  fixture = await PoolFixture.create({ queues: { default: 1, mail: 1 } });
  fixture.handle('job');
  fixture.pool.start();
});

afterEach(() => fixture.close());

describe('WorkerPool.drain with a queue', () => {
  it('waits for the stored outcomes of that queue alone, and claims nothing until setWorkers is called', async () => {
    const running = await fixture.enqueue('job', { queue: 'mail' });
    const mail = await fixture.entry(1);
    let isDrained = false;
    const drained = Promise.resolve(fixture.pool.drain('mail')).then(() => (isDrained = true));
    const waiting = await fixture.enqueue('job', { queue: 'mail' });
    await fixture.enqueue('job');
    expect((await fixture.entry(2)).job.queue).toBe('default');
    expect([isDrained, mail.ctx.shutdown.aborted, fixture.pool.draining]).toEqual([false, false, false]);

    fixture.storage.fail('ack', new OrchdError('storage_unavailable', 'down'));
    mail.resolve();
    await turns();
    expect(isDrained).toBe(false);
    fixture.storage.heal('ack');
    fixture.clock.advance(5000);
    await drained;
    expect([(await fixture.record(running)).state, (await fixture.record(waiting)).state]).toEqual(['done', 'ready']);

    fixture.pool.setWorkers('mail', 1);
    expect((await fixture.entry(3)).job.id).toBe(waiting);
  });

  it('resolves when a shutdown has released the jobs', async () => {
    const id = await fixture.enqueue('job', { queue: 'mail' });
    await fixture.entry(1);
    const drained = fixture.pool.drain('mail');
    fixture.pool.hurry();
    await Promise.all([drained, fixture.pool.finish()]);
    expect((await fixture.record(id)).state).toBe('ready');
  });

  it('runs a partial batch at once', async () => {
    fixture.pool.setWorkers('mail', 5);
    fixture.registry.register('row', { handleBatch: () => undefined }, { batch: { size: 5, waitMs: 20_000 } });
    const id = await fixture.enqueue('row', { queue: 'mail' });
    await until(() => fixture.pool.partialBatches().length === 1, 'a partial batch');
    const drained = fixture.pool.drain('mail');
    expect(fixture.pool.partialBatches()).toEqual([]);
    await drained;
    expect((await fixture.record(id)).state).toBe('done');
  });

  it('waits until the job of an open claim has been released', async () => {
    await fixture.pool.drain('mail');
    const id = await fixture.enqueue('job', { queue: 'mail' });
    const claim = fixture.storage.claim.bind(fixture.storage);
    const responses: (() => void)[] = [];
    jest.spyOn(fixture.storage, 'claim').mockImplementation(async (request) => {
      const jobs = await claim(request);
      if (jobs.length > 0) await new Promise<void>((resolve) => responses.push(resolve));
      return jobs;
    });
    fixture.pool.setWorkers('mail', 1);
    await until(() => responses.length === 1, 'a claim');
    const record = Promise.resolve(fixture.pool.drain('mail')).then(() => fixture.record(id));
    await turns();
    responses[0]!();
    expect((await record).state).toBe('ready');
  });

  it('rejects a queue that the pool does not serve', async () => {
    await expect(fixture.pool.drain('mial')).rejects.toMatchObject({ code: 'invalid_argument', field: 'queue' });
    expect(fixture.pool.draining).toBe(false);
  });

  it('still drains the whole pool as the listener of a signal', () => {
    void fixture.pool.drain('SIGTERM');
    expect(fixture.pool.draining).toBe(true);
  });
});
