import type { JobRecord, NewJob, StorageAdapter } from '../../contract/index.js';
import { add, drain, eventually, newJob, take, useRedis } from './adapter.fixture.js';
import { describeRedis } from './redis-server.fixture.js';

const HOUR_MS = 3_600_000;
const GROUP = { key: 'acme', limit: 1 };
const RATED = { ...GROUP, rate: { jobs: 1, perMs: HOUR_MS } };
const APPROVAL = { forSignal: { name: 'approval', seen: 0 } };

async function takeNew(adapter: StorageAdapter, fields: Partial<NewJob> = {}): Promise<JobRecord> {
  await add(adapter, fields);
  return (await take(adapter))[0]!;
}

function addGroups(adapter: StorageAdapter, count: number, key: (i: number) => string): Promise<unknown> {
  return adapter.enqueue(Array.from({ length: count }, (_, i) => newJob({ group: { ...GROUP, key: key(i) } })));
}

describeRedis('group holds and signals on Redis', () => {
  const redis = useRedis();

  describe('the format version', () => {
    it('stays 5 while no time and no signal is stored', async () => {
      const { adapter } = await redis.space.opened();
      const job = await takeNew(adapter, { group: GROUP });
      await add(adapter, { group: GROUP });
      await adapter.save(job, 'step', '', { note: 'note' });
      await adapter.resumeGroup('default', 'acme');
      await adapter.release(await takeNew(adapter), { inMs: HOUR_MS, holdGroup: true });
      await expect(adapter.signal('missing', 'approval', '')).rejects.toMatchObject({ code: 'not_found' });
      expect((await adapter.groups('default')).groups).toMatchObject([{ key: 'acme', waiting: 1, slots: 1, hold: null }]);
      expect(await redis.space.formatVersion()).toBe('5');
    });

    it.each<[string, (adapter: StorageAdapter) => Promise<unknown>]>([
      ['a delayed job with a rate', (adapter) => add(adapter, { group: RATED, delayMs: HOUR_MS })],
      ['a hold', async (adapter) => adapter.release(await takeNew(adapter, { group: GROUP }), { inMs: HOUR_MS, holdGroup: true })],
      ['a pause', (adapter) => adapter.pauseGroup('default', 'acme')],
      ['a signal', async (adapter) => adapter.signal(await add(adapter), 'approval', '')],
      ['a wait for a signal', async (adapter) => adapter.release(await takeNew(adapter), APPROVAL)],
    ])('becomes 6 with %s, and stays 6', async (_, use) => {
      await use((await redis.space.opened()).adapter);
      await add((await redis.space.opened()).adapter, { unique: { key: 'key' } });
      expect(await redis.space.formatVersion()).toBe('6');
    });
  });

  it('keeps the options of a signalled job, whatever their length', async () => {
    const { adapter } = await redis.space.opened();
    for (let length = 36; length < 44; length++) {
      const before = (await adapter.get(await add(adapter, { type: 't'.repeat(length) })))!;
      await adapter.signal(before.id, 'approval', '');
      expect(await adapter.get(before.id)).toEqual(before);
      const claim = { queue: 'default', limit: 1, owner: 'test', leaseMs: HOUR_MS, types: [before.type] };
      expect(await adapter.claim(claim)).toMatchObject([{ id: before.id, type: before.type }]);
    }
  });

  it('returns more large signals than one reply holds', async () => {
    const { adapter } = await redis.space.opened();
    const id = await add(adapter);
    const texts = Array.from({ length: 20 }, (_, i) => String(i).padEnd(60_000));
    for (const text of texts) await adapter.signal(id, 'part', text);
    expect((await adapter.signals(id, { limit: 19 })).map(({ text }) => text)).toEqual(texts.slice(0, 19));
  });

  it('leaves no key behind once the jobs are deleted and the times have expired', async () => {
    const { adapter } = await redis.space.opened();
    const job = await takeNew(adapter, { group: { ...GROUP, rate: { jobs: 1, perMs: 20 } } });
    await adapter.save(job, 'step', '', { note: 'note' });
    await adapter.signal(job.id, 'comment', '', { key: 'key' });
    await adapter.release(job, APPROVAL);
    await adapter.pauseGroup('default', 'acme', { forMs: 50 });
    await adapter.pauseGroup('default', 'resumed');
    const parked = await add(adapter, { group: { ...GROUP, key: 'resumed' } });
    await adapter.deleteJob(parked);
    await adapter.resumeGroup('default', 'resumed');
    await adapter.cancel(job.id);
    await eventually(async () => {
      await adapter.prune({ keepFinishedMs: 1, keepFinished: 0, keepDeadMs: 1 });
      expect(await redis.space.keys()).toEqual(['ctl', 'fmt', 'ids', 'lanes', 's:default:5']);
    });
  });

  it('finds the largest groups among more jobs than it examines, and reports if some are missing', async () => {
    // Each batch is one command, which can exceed the default timeout on a slow machine.
    const { adapter } = await redis.space.opened({ commandTimeoutMs: HOUR_MS });
    await addGroups(adapter, 4000, (i) => `large-${i % 4}`);
    const large = [0, 1, 2, 3].map((i) => ({ key: `large-${i}`, waiting: 999 }));
    expect(await adapter.groups('default')).toMatchObject({ groups: large, isPartial: false });
    await addGroups(adapter, 2400, (i) => `small-${i % 1200}`);
    expect(await adapter.groups('default', { limit: 4 })).toMatchObject({ groups: large, isPartial: true });
  });

  it('rebuilds the timers, the list of paused groups and the version, and deletes the signals of a lost job', async () => {
    const first = (await redis.space.opened()).adapter;
    await first.ack(await takeNew(first, { group: RATED }));
    await add(first, { id: 'parked', group: RATED });
    await first.pauseGroup('default', 'idle');
    const keys = await redis.space.keys('c:*');
    await first.signal(await add(first, { id: 'lost' }), 'approval', '');
    const groups = await first.groups('default');
    await first.close();
    await redis.server.do(
      'del',
      ...['held', 'c:paused:default', 'c:wait:default acme', 'j:lost', 'fmt'].map((key) => redis.space.key(key)),
    );

    const { adapter } = await redis.space.opened();
    await eventually(async () => expect(await redis.space.keys('c:*')).toEqual(keys));
    await eventually(async () => expect((await adapter.pendingJobs(2 * HOUR_MS)).queues).toMatchObject([{ waiting: 1 }]));
    expect(await adapter.groups('default')).toEqual(groups);
    expect(await redis.space.formatVersion()).toBe('6');
    expect(await drain(adapter)).toEqual([]);
  });

  it('wakes a combined wait in the index repair if version 2.0.0 has stored its second signal without waking it', async () => {
    // A repair at the start could wake the jobs before the test has looked at them.
    await redis.server.do('hset', redis.space.key('fmt'), 'audited', Date.now());
    const { adapter } = await redis.space.opened();
    const forSignal = { name: 'yes', seen: 0, others: [{ name: 'no', seen: 0 }] };
    const parent = await takeNew(adapter, { id: 'join' });
    await adapter.enqueue([newJob({ queue: 'children', parent: 'join' })], { lease: parent });
    await adapter.release(parent, { forSignal, forChildren: true });
    for (const id of ['race', 'waiting']) await adapter.release(await takeNew(adapter, { id }), { forSignal });

    for (const [id, name] of Object.entries({ join: 'no', race: 'no', waiting: 'other' })) {
      // Version 2.0.0 does not read this field.
      const key = redis.space.key(`j:${id}`);
      const any = (await redis.server.do('hget', key, 'any')) as string;
      await redis.server.do('hdel', key, 'any');
      await adapter.signal(id, name, '');
      await redis.server.do('hset', key, 'any', any);
    }
    expect(await adapter.counts()).toMatchObject({ delayed: 3 });

    await redis.space.requestRepair();
    await eventually(async () => expect(await adapter.counts()).toMatchObject({ delayed: 1 }));
    expect((await drain(adapter)).sort()).toEqual(['join', 'race']);
  });
});
