import { JOB_STATES, sumQueueStates, type StorageAdapter } from '../../../contract/index.js';
import { WALKS } from '../../../testing/chapters/walk.js';
import { describeChapters } from '../../../testing/describe-storage-adapter.js';
import { all, drain, eventually, FAILED, newJob, take, useRedis } from '../adapter.fixture.js';
import { redisKit } from '../kit.fixture.js';
import { describeRedis } from '../redis-server.fixture.js';
import { readCounters, recount, RECOUNT_STEP } from './count.lua.js';

const HOUR_MS = 3_600_000;

async function countedByScan(adapter: StorageAdapter) {
  return sumQueueStates((await all(adapter)).map(({ queue, state }) => ({ queue, state, jobs: 1 })));
}

describeRedis('the counters of delayed and finished jobs', () => {
  const redis = useRedis('file', '--appendonly', 'yes', '--appendfsync', 'always');
  const recounted = (): Promise<unknown> => redis.server.do('hget', redis.space.key('fmt'), 'recounted');

  /** Leaves done, dead, cancelled and delayed jobs in two queues. */
  async function fill(adapter: StorageAdapter, jobs: number): Promise<void> {
    for (let added = 0; added < jobs; added += 100) {
      await adapter.enqueue(Array.from({ length: 100 }, () => newJob()));
      const later = await adapter.enqueue(
        Array.from({ length: 100 }, (_, i) => newJob({ queue: i % 3 === 0 ? 'default' : 'other', delayMs: HOUR_MS + ((i * 7919) % 100) })),
      );
      await adapter.cancel(later[1]!.id);
      await adapter.nack((await take(adapter))[0]!, FAILED, { dead: true });
      await drain(adapter);
    }
  }

  describe('are never rebuilt in', () => {
    const kit = redisKit(redis);
    beforeEach(() => redis.server.do('flushall'));
    describeChapters(WALKS, {
      ...kit,
      seeds: 1,
      concurrent: false,
      async create() {
        const fixture = await kit.create();
        const dispose = async (): Promise<void> => {
          try {
            const adapter = await fixture.second!();
            expect(await adapter.queueStates()).toEqual(await countedByScan(adapter));
            const [format] = (await redis.server.do('keys', '*:fmt')) as string[];
            expect(await redis.server.do('hget', format!, 'recounted')).toBeNull();
          } finally {
            await fixture.dispose?.();
          }
        };
        return { ...fixture, dispose };
      },
    });
  });

  it('are read without looking at a job', async () => {
    const { adapter } = await redis.space.opened();
    await fill(adapter, 500);
    const expected = await countedByScan(adapter);
    // Without access to the members of the sets, only the counters can give this answer.
    await redis.server.do('acl', 'setuser', 'default', '-zrange', '-zrevrange');
    try {
      expect(await adapter.queueStates()).toEqual(expected);
      expect((await adapter.queueStates('other')).queues).toEqual(expected.queues.slice(1));
    } finally {
      await redis.server.do('acl', 'setuser', 'default', '+@all');
    }
  });

  it('survive a restart of Redis', async () => {
    const { adapter } = await redis.space.opened();
    await fill(adapter, 200);
    const expected = await countedByScan(adapter);
    await redis.server.kill();
    await redis.server.begin();
    await eventually(async () => expect(await adapter.queueStates()).toEqual(expected));
    expect(await recounted()).toBeNull();
  });

  it.each([
    ['are missing', ['del']],
    ['have another type', ['set', 'damaged']],
    ['are too high', ['hincrby', 'done other', '3']],
    ['are not numbers', ['hset', 'done default', 'many']],
  ])('stop no job if they %s, and are rebuilt', async (_, [command, ...args]) => {
    const { adapter } = await redis.space.opened();
    await fill(adapter, 600);
    await redis.server.do(command!, redis.space.key('counts'), ...args);
    await fill(adapter, 100);
    expect(await adapter.queueStates()).toEqual(await countedByScan(adapter));
    expect(await recounted()).not.toBeNull();
  });

  it('stay exact although jobs change between the steps of a rebuild', async () => {
    const { adapter } = await redis.space.opened();
    await fill(adapter, 2 * RECOUNT_STEP + 500);
    await redis.server.do('del', redis.space.key('counts'));
    const run = (source: string) => redis.server.do('eval', source, 1, redis.space.key('fmt'), '', '0') as Promise<[unknown, number]>;
    let [, uncounted] = await run(recount.source);
    const startedAt = await recounted();
    let steps = 0;
    for (; uncounted > 0; steps++, [, uncounted] = await run(recount.source)) {
      const jobs = (await all(adapter)).filter((_, i) => i % 97 === steps);
      for (const [i, { id, state }] of jobs.entries()) {
        if (state !== 'delayed') await adapter.forget(id).catch(() => undefined);
        else if (i % 3 === 0) await adapter.cancel(id);
        else if (i % 3 === 1) await adapter.promote(id);
        else await adapter.updateJob(id, { runAt: Date.now() + HOUR_MS * (i % 2 === 0 ? 2 : 0.5) });
      }
      await fill(adapter, 100);
      await adapter.prune({ keepFinishedMs: 0, keepFinished: 2400, keepDeadMs: 0, keepDead: 20 });
    }
    expect(steps).toBeGreaterThan(2);
    expect((await run(readCounters.source))[1]).toBe(0);
    expect(await adapter.queueStates()).toEqual(await countedByScan(adapter));
    expect(await recounted()).toBe(startedAt);
  });

  it('report what is known if they cannot be rebuilt, because Redis rejects writes', async () => {
    const { adapter } = await redis.space.opened();
    await fill(adapter, 100);
    await redis.server.do('del', redis.space.key('counts'));
    await redis.server.do('config', 'set', 'min-replicas-to-write', '1');
    try {
      expect((await adapter.queueStates()).partial).toEqual(JOB_STATES.filter((state) => state !== 'ready' && state !== 'active'));
    } finally {
      await redis.server.do('config', 'set', 'min-replicas-to-write', '0');
    }
  });
});
