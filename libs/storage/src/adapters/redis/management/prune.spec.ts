import { add, all, drain, useRedis } from '../adapter.fixture.js';
import { describeRedis } from '../redis-server.fixture.js';

const NO_LIMIT = { keepFinishedMs: 0, keepFinished: 0, keepDeadMs: 0 };
const KEEP_THREE = { ...NO_LIMIT, queues: { default: { ...NO_LIMIT, keepFinished: 3 } } };

describeRedis('the sets of the retention rules', () => {
  const redis = useRedis();

  async function withThreeSortedJobs() {
    const { adapter } = await redis.space.opened();
    for (const id of ['b', 'c', 'd']) await add(adapter, { id });
    await drain(adapter);
    expect(await adapter.prune(KEEP_THREE)).toBe(0);
    return adapter;
  }

  it('do not count a job that was deleted without updating them', async () => {
    const adapter = await withThreeSortedJobs();
    await redis.server.do('zrem', redis.space.key('done'), 'c');
    await redis.server.do('del', redis.space.key('j:c'));
    await add(adapter, { id: 'e' });
    await drain(adapter);
    expect(await adapter.prune(KEEP_THREE)).toBe(0);
  });

  it('include a job that arrives with an earlier finish time, as in an import', async () => {
    const adapter = await withThreeSortedJobs();
    await add(adapter, { id: 'a' });
    await drain(adapter);
    await redis.server.do('zadd', redis.space.key('done'), 1, 'a');
    expect(await adapter.prune(KEEP_THREE)).toBe(1);
    expect((await all(adapter)).map(({ id }) => id)).toEqual(['b', 'c', 'd']);
  });

  it('lose a job when it is deleted, and disappear with the last rule', async () => {
    const adapter = await withThreeSortedJobs();
    await adapter.forget('c');
    expect(await redis.server.do('zrange', redis.space.key('kept:done:default'), 0, -1)).toEqual(['b', 'd']);
    await adapter.prune(NO_LIMIT);
    expect(await redis.space.keys('kept*')).toEqual([]);
  });
});
