import type { StorageAdapter } from '../../contract/index.js';
import { add, drain, eventually, newJob, useRedis } from './adapter.fixture.js';
import { describeRedis } from './redis-server.fixture.js';

const GROUP = { key: 'acme', limit: 1 };

describeRedis('the last probe of a namespace', () => {
  const redis = useRedis();
  const format = (command: string, ...args: (string | number)[]): Promise<unknown> =>
    redis.server.do(command, redis.space.key('fmt'), ...args);

  /** Opens an adapter and probes. A recent repair keeps the adapter from starting its routine one. */
  async function open(): Promise<StorageAdapter> {
    await format('hsetnx', 'version', 4);
    await format('hset', 'audited', Date.now());
    const { adapter } = await redis.space.opened();
    await adapter.checkHealth();
    return adapter;
  }

  /** Versions before 0.3.0 stored `probed` without updating `counting` or `probed5`. */
  const storeOldProbe = (): Promise<unknown> => format('hincrby', 'probed', -1);

  it('causes a recount if a version without counters stored it, although the counters add up', async () => {
    const first = await open();
    await add(first, { queue: 'mail', delayMs: 3_600_000 });
    await first.close();
    // That version has replaced a job of another queue with this one.
    await redis.server.do('hset', redis.space.key('counts'), 'delayed mail', 0, 'delayed other', 1);
    await storeOldProbe();

    const adapter = await open();
    expect((await adapter.queueStates()).queues).toMatchObject([{ queue: 'mail', counts: { delayed: 1 } }]);
  });

  it('causes a repair if a version without groups stored it', async () => {
    const first = await open();
    await first.enqueue(['holder', 'next'].map((id) => newJob({ id, group: GROUP })));
    await first.close();
    // That version has deleted a job without releasing its slot.
    await redis.server.do('del', redis.space.key('j:holder'));
    await redis.server.do('xtrim', redis.space.key('s:default:5'), 'maxlen', 0);
    await storeOldProbe();

    const adapter = await open();
    await eventually(async () => expect(await adapter.get('next')).toMatchObject({ state: 'ready' }));
    expect(await drain(adapter)).toEqual(['next']);
  });

  it('causes neither if this version stored it, before or after the format was raised', async () => {
    const first = await open();
    const audited = await format('hget', 'audited');
    await add(first, { group: GROUP });
    for (let opened = 0; opened < 2; opened++) await (await redis.space.opened()).adapter.checkHealth();
    await first.queueStates();
    expect(await format('hmget', 'version', 'audited', 'uncounted', 'recounted')).toEqual(['5', audited, null, null]);
  });
});
