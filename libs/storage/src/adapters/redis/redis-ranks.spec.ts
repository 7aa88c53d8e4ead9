import type { JobRecord, NewJob, StorageAdapter } from '../../contract/index.js';
import { add, drain, eventually, LEASE_MS, newJob, take, useRedis } from './adapter.fixture.js';
import { describeRedis } from './redis-server.fixture.js';

describeRedis('ranks in Redis', () => {
  const redis = useRedis();
  let adapter: StorageAdapter;
  let parent: JobRecord;

  beforeEach(async () => {
    // A repair at the start could hide a fault.
    await redis.server.do('hset', redis.space.key('fmt'), 'audited', Date.now());
    ({ adapter } = await redis.space.opened());
    await add(adapter, { id: 'parent' });
    parent = (await take(adapter))[0]!;
    await add(adapter, { id: 'ordinary' });
  });

  async function addChildren(children: readonly Partial<NewJob>[]): Promise<string[]> {
    const jobs = children.map((child) => newJob({ ...child, parent: 'parent' }));
    return (await adapter.enqueue(jobs, { lease: parent })).map(({ id }) => id);
  }

  const times = (length: number, fields: Partial<NewJob> = {}): Partial<NewJob>[] => Array.from({ length }, () => fields);
  const hintKeys = (): Promise<string[]> => redis.space.keys('*rank*');
  const claimIds = async (limit: number, types?: string[]): Promise<string[]> =>
    (await adapter.claim({ queue: 'default', limit, owner: 'test', leaseMs: LEASE_MS, types })).map(({ id }) => id);

  it('keep their order across types and within a millisecond, and leave no key and no new format', async () => {
    const ids = await addChildren(times(100).flatMap(() => [{ type: 'a' }, { type: 'b:1' }, { type: 'a' }]));
    expect(await drain(adapter)).toEqual([...ids, 'ordinary']);
    expect(await hintKeys()).toEqual([]);
    expect(await redis.space.formatVersion()).toBe('5');
  });

  it('keep their order if the stream is ahead of the clock', async () => {
    await redis.server.do('xsetid', redis.space.key('s:default:5'), '4102444800000-99997');
    const ids = await addChildren(times(5));
    expect(await drain(adapter)).toEqual([...ids, 'ordinary']);
  });

  it('cost a claim for some types nothing for the jobs of other types', async () => {
    await addChildren(times(1000, { type: 'other' }));
    const [wanted] = await addChildren([{}]);
    await redis.server.do('config', 'resetstat');
    expect(await claimIds(1, ['fault'])).toEqual([wanted]);
    expect(Number(/total_commands_processed:(\d+)/.exec(String(await redis.server.do('info', 'stats')))![1])).toBeLessThan(40);
  });

  it('leave no hint of a job that was cancelled, deleted or moved', async () => {
    await addChildren(['cancelled', 'deleted', 'lowered', 'delayed'].map((id) => ({ id })));
    await adapter.cancel('cancelled');
    await adapter.deleteJob('deleted');
    await adapter.updateJob('lowered', { priority: 1 });
    await adapter.updateJob('delayed', { runAt: Date.now() + LEASE_MS });
    expect(await hintKeys()).toEqual([]);
    expect(await drain(adapter)).toEqual(['ordinary', 'lowered']);
  });

  it('apply behind more stale hints than one script removes', async () => {
    const stale = Array.from({ length: 1500 }, (_, i) => [0, `0 000000000000001-${String(i).padStart(10, '0')}`]);
    await addChildren([{ id: 'child' }]);
    await redis.server.do('zadd', redis.space.key('c:ranks:default 5:fault'), ...stale.flat());
    expect(await claimIds(1)).toEqual(['child']);
    expect(await hintKeys()).toEqual([]);
  });

  it.each(['ranked', 'c:ranks:default 5:fault', 's:default:5'])('are restored by the index repair after %s was deleted', async (key) => {
    await addChildren([{ id: 'child' }]);
    await redis.server.do('del', redis.space.key(key));
    await redis.space.requestRepair();
    await eventually(async () => {
      expect(await hintKeys()).toEqual(['c:ranks:default 5:fault', 'ranked']);
      expect(await adapter.counts()).toMatchObject({ ready: 2 });
    });
    expect(await drain(adapter)).toEqual(['child', 'ordinary']);
  });

  it.each<[string, (key: string) => Promise<unknown>]>([
    ['was deleted', (key) => redis.server.do('del', key)],
    [
      'version 2.0.0 has rebuilt without them',
      async (key) => {
        const score = Number(await redis.server.do('zscore', key, '2 new'));
        await redis.server.do('zadd', key, 'XX', score + 1, '2 child');
      },
    ],
  ])('are restored in a wait queue that %s', async (_, damage) => {
    const group = { key: 'acme', limit: 2 };
    await adapter.enqueue(['holder', 'waiter', 'new'].map((id) => newJob({ id, group, queue: 'other' })));
    const [, waiter] = await adapter.claim({ queue: 'other', limit: 2, owner: 'test', leaseMs: LEASE_MS });
    await adapter.enqueue([newJob({ id: 'child', group, queue: 'other', parent: 'waiter' })], { lease: waiter! });
    const key = redis.space.key('c:wait:other acme');
    await damage(key);
    await redis.space.requestRepair();
    await eventually(async () => expect(await redis.server.do('zrange', key, 0, -1)).toEqual(['2 child', '2 new']));
  });

  it('lose their stale hints in the index repair', async () => {
    await addChildren([{ id: 'gone', type: 'a' }, { type: 'b' }]);
    await redis.server.do('del', redis.space.key('j:gone'));
    await redis.server.do('hset', redis.space.key('ranked'), 'unused', ' 9:a ');
    await redis.space.requestRepair();
    await eventually(async () => expect(await redis.server.do('hvals', redis.space.key('ranked'))).toEqual([' 5:b ']));
    expect(await hintKeys()).toEqual(['c:ranks:default 5:b', 'ranked']);
  });

  it('lose the hint that a worker of version 2.0.0 has left of a job that it took', async () => {
    await addChildren([{ id: 'taken' }]);
    const key = redis.space.key('c:ranks:default 5:fault');
    const [hint] = (await redis.server.do('zrange', key, 0, -1)) as string[];
    expect(await claimIds(1)).toEqual(['taken']);
    await redis.server.do('zadd', key, 0, hint!);
    await redis.server.do('hset', redis.space.key('ranked'), 'default', ' 5:fault ');
    await redis.space.requestRepair();
    await eventually(async () => expect(await hintKeys()).toEqual([]));
    expect(await drain(adapter)).toEqual(['ordinary']);
  });

  it('determine the order of an export, but not the age of the backlog', async () => {
    await adapter.enqueue(times(1000).map(newJob));
    const [child] = await addChildren([{}]);
    const { runAt } = (await adapter.get('ordinary'))!;
    expect(await adapter.backlog({ sample: true })).toMatchObject([{ oldestAt: runAt }]);
    await adapter.release(parent, { forChildren: true });
    const ids: string[] = [];
    for await (const { id } of (await adapter.exportAll()).jobs) ids.push(id);
    expect(ids.slice(0, 2)).toEqual([child, 'ordinary']);
    expect([ids.length, new Set(ids).size]).toEqual([1003, 1003]);
  });
});
