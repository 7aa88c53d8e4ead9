// Every built-in storage has most capabilities, but a user's adapter may have none.
import { PoolFixture, until } from './pool.fixture.js';

describe('a pool on an adapter that has only the core', () => {
  let f: PoolFixture;

  beforeEach(async () => {
    f = await PoolFixture.create({ workers: 1 });
    f.storage.keepOnlyCore();
    f.handle('job');
    f.pool.start();
  });
  afterEach(() => f.close());

  it('runs a job and stores its result', async () => {
    const id = await f.enqueue('job');
    (await f.entry(1)).resolve(7);
    expect(await f.inState(id, 'done')).toMatchObject({ starts: 1, result: '7' });
  });

  it('retries a job until it has no attempts left', async () => {
    const id = await f.enqueue('job', { maxAttempts: 2 });
    (await f.entry(1)).reject(new Error('first'));
    await until(async () => (await f.record(id)).attempts === 1, 'the first failure');
    f.clock.advance(10);
    (await f.entry(2)).reject(new Error('second'));
    expect(await f.inState(id, 'dead')).toMatchObject({ attempts: 2, error: { message: 'second' } });
  });

  it('aborts the signal of a job that is cancelled', async () => {
    const id = await f.enqueue('job');
    const { signal } = (await f.entry(1)).ctx;
    await f.queue.cancel(id);
    await until(() => signal.aborted, 'the signal');
    expect(signal.reason).toMatchObject({ reason: 'cancelled' });
  });
});
