import { DiscardJob } from './handler/thrown-outcomes.js';
import { PoolFixture } from './worker-pool/pool.fixture.js';

describe('retry and runNow', () => {
  it('change the job', async () => {
    const f = await PoolFixture.create();
    const { queue } = f;
    f.handle('job');
    const id = await f.enqueue('job', { delayMs: 60_000 });
    expect(await queue.runNow(id)).toMatchObject({ state: 'ready' });
    f.pool.start();
    (await f.entry(1)).reject(new DiscardJob('no'));
    await f.inState(id, 'dead');
    expect(await queue.retry(id)).toMatchObject({ state: 'ready', attempts: 0 });
    (await f.entry(2)).reject(new DiscardJob('no'));
    await f.inState(id, 'dead');
    expect(await queue.bulk('retry', { type: 'job' })).toMatchObject({ count: 1, nextCursor: null });
    (await f.entry(3)).resolve();
    await f.inState(id, 'done');
    await f.close();
  });
});
