import type { StorageAdapter } from '../../../contract/index.js';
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

describeRedis('deleting children with large results', () => {
  const redis = useRedis();
  const ids = ['a', 'b', 'c', 'd', 'e', 'f'];

  it.each<[string, (adapter: StorageAdapter) => Promise<unknown>, number[]]>([
    ['a prune', (adapter) => adapter.prune({ ...NO_LIMIT, keepFinished: 1 }), [2, 2, 1]],
    ['concurrent deletions', (adapter) => Promise.all(ids.map((id) => adapter.deleteJob(id))), [1, 1, 1, 1, 1, 1]],
  ])('takes several scripts for %s, so that Redis is not blocked', async (_, remove, moves) => {
    const { adapter } = await redis.space.opened();
    const job = { queue: 'default', type: 'any', payload: '' };
    await adapter.enqueue([{ ...job, id: 'parent', queue: 'parents' }, ...ids.map((id) => ({ ...job, id, parent: 'parent' }))]);
    const children = await adapter.claim({ queue: 'default', limit: 6, owner: 'test', leaseMs: 60_000 });
    for (const child of children) await adapter.ack(child, 'x'.repeat(4 * 2 ** 20));
    await redis.server.do('config', 'set', 'slowlog-log-slower-than', 0, 'slowlog-max-len', 10_000);
    await redis.server.do('slowlog', 'reset');
    await remove(adapter);
    // The slow log has the commands of each script, and then the script itself.
    const entries = (await redis.server.do('slowlog', 'get', -1)) as [id: number, at: number, micros: number, args: string[]][];
    const trace = entries.map(([, , , [name, key]]) =>
      /^eval/i.test(name!) ? ' ' : name === 'HSET' && key!.includes('c:outcomes:') ? 'm' : '',
    );
    expect(
      trace
        .reverse()
        .join('')
        .match(/m+/g)!
        .map(({ length }) => length),
    ).toEqual(moves);
  });
});
