import { readFileSync } from 'node:fs';
import type { JobRecord, StorageAdapter } from '../../contract/index.js';
import { drain, eventually, useRedis, type TestRedis } from './adapter.fixture.js';
import { describeRedis } from './redis-server.fixture.js';

type Pairs = Record<string, string>;

/** The content of one key, under the name of its Redis type. */
interface StoredKey {
  readonly string?: string;
  readonly hash?: Pairs;
  readonly list?: string[];
  readonly set?: string[];
  readonly zset?: Pairs;
  readonly stream?: Pairs;
  /** How many entries of the stream have been delivered, and not settled. */
  readonly pending?: number;
}

/** A namespace as a released version writes it, and its jobs. Every later version must read it, so these files must never change. */
interface Golden {
  readonly keys: Record<string, StoredKey>;
  readonly jobs: JobRecord[];
}

function readGolden(name: string): Golden {
  return JSON.parse(readFileSync(new URL(`golden/${name}.json`, import.meta.url), 'utf8')) as Golden;
}

function* commandsToRestore(key: string, { string, hash, list, set, zset, stream, pending }: StoredKey): Generator<string[]> {
  if (string) yield ['set', key, string];
  if (hash) yield ['hset', key, ...Object.entries(hash).flat()];
  if (list) yield ['rpush', key, ...list];
  if (set) yield ['sadd', key, ...set];
  if (zset) yield ['zadd', key, ...Object.entries(zset).flatMap(([member, score]) => [score, member])];
  if (stream) yield ['xgroup', 'create', key, 'orchd', '0', 'mkstream'];
  for (const [entry, id] of Object.entries(stream ?? {})) yield ['xadd', key, entry, 'j', id];
  if (pending) yield ['xreadgroup', 'group', 'orchd', 'orchd', 'count', String(pending), 'streams', key, '>'];
}

async function restore({ server, space }: TestRedis, golden: Golden): Promise<StorageAdapter> {
  for (const [name, content] of Object.entries(golden.keys)) {
    for (const command of commandsToRestore(space.key(name), content)) await server.do(...command);
  }
  // A recent repair keeps the adapter from rebuilding the indexes, which would hide a change of their format.
  await server.do('hset', space.key('fmt'), 'audited', Date.now());
  return (await space.opened()).adapter;
}

for (const version of ['0.1.0', '0.2.0']) {
  describeRedis(`a namespace that version ${version} wrote in format 4`, () => {
    const redis = useRedis();
    const golden = readGolden(`format-4-${version}`);

    it('has the same jobs, and counts them', async () => {
      const adapter = await restore(redis, golden);
      expect((await adapter.list()).jobs).toMatchObject(golden.jobs);
      expect(await adapter.counts()).toMatchObject({ delayed: 1, ready: 3, active: 1, done: 1, dead: 1, cancelled: 1 });
      expect(await adapter.schedules()).toHaveLength(version === '0.1.0' ? 0 : 1);
    });

    it('finishes every job once, including the one whose worker is gone', async () => {
      const adapter = await restore(redis, golden);
      expect(await drain(adapter)).toEqual(['urgent', 'retrying', 'ready']);
      await adapter.reap(10);
      await adapter.promote('delayed');
      await adapter.redrive('dead');
      const finished: string[] = [];
      await eventually(async () => {
        finished.push(...(await drain(adapter)));
        expect(finished.toSorted()).toEqual(['active', 'dead', 'delayed']);
      });
    });
  });
}

describeRedis('a namespace that version 0.3.0 wrote in format 5', () => {
  const redis = useRedis();
  const golden = readGolden('format-5');
  let adapter: StorageAdapter;

  beforeEach(async () => {
    adapter = await restore(redis, golden);
  });

  it('has the same jobs, counts, unique keys and saved values', async () => {
    expect(await Promise.all(golden.jobs.map(({ id }) => adapter.get(id)))).toEqual(golden.jobs);
    expect(await adapter.queues()).toEqual([{ queue: 'default', paused: false, ready: 1, active: 0, waitingForSlot: 3 }]);
    expect(await adapter.getByKey('mail', 'sync:acme')).toEqual(golden.jobs.find(({ unique }) => unique));
    expect((await adapter.saved('parent', { of: 'steps' })).values).toEqual([
      { name: 'charge', state: null, text: '{"id":7}' },
      { name: 'empty', state: null, text: '' },
    ]);
    expect((await adapter.saved('parent', { of: 'outcomes' })).values).toEqual([
      { name: 'cancelled', state: 'cancelled', text: null },
      { name: 'dead', state: 'dead', text: 'no: never' },
      { name: 'done', state: 'done', text: '42' },
      { name: 'large', state: 'done', text: null, omitted: true },
    ]);
  });

  it('continues its groups in order, and wakes the parent', async () => {
    expect(await drain(adapter)).toEqual(['ready']);
    await adapter.promote('retrying');
    expect(await drain(adapter)).toEqual(['retrying', 'urgent', 'z', 'a', 'parent']);
  });
});

describeRedis('a namespace with removal flags, a timed pause and shared records', () => {
  const redis = useRedis();
  const golden = readGolden('format-5-managed');

  it('has the same jobs, pauses and records, and removes a job when it is done', async () => {
    const adapter = await restore(redis, golden);
    expect((await adapter.list()).jobs).toEqual(golden.jobs);
    expect(await adapter.queues()).toContainEqual({ queue: 'later', paused: true, pausedUntil: Date.UTC(2100, 0), ready: 0, active: 0 });
    expect(await adapter.listRecords('setting', { prefix: 'mail' })).toMatchObject([{ name: 'mail', text: '{"workers": 2}' }]);
    expect(await drain(adapter)).toEqual(['removable']);
    expect(await adapter.get('removable')).toBeNull();
  });
});

describeRedis('a namespace that version 0.4.0 wrote in format 6', () => {
  const redis = useRedis();
  const golden = readGolden('format-6');

  it('has the same jobs, holds, signals and notes', async () => {
    const adapter = await restore(redis, golden);
    expect((await adapter.list()).jobs).toEqual(golden.jobs);
    expect((await adapter.groups('default')).groups).toMatchObject([
      { key: 'acme', waiting: 3, slots: 0, hold: { reason: 'rate_limited', until: Date.UTC(2100, 0) } },
      { key: 'idle tenant', waiting: 0, slots: 0, hold: { reason: 'paused', until: Date.UTC(2100, 0) } },
    ]);
    expect(await adapter.signals('waiting')).toMatchObject([
      { seq: 1, name: 'approval', key: 'first try', text: '{"by":"Ann"}' },
      { seq: 2, name: 'comment', key: null, text: '' },
    ]);
    expect((await adapter.saved('waiting', { of: 'steps' })).values).toEqual([{ name: 'read', state: null, text: '7', note: 'a note' }]);
  });

  it('continues its groups at their rate, and wakes the job that waits for a signal', async () => {
    const adapter = await restore(redis, golden);
    expect(await adapter.signal('waiting', 'approval', '', { key: 'first try' })).toBe(false);
    expect(await drain(adapter)).toEqual([]);
    await adapter.signal('waiting', 'approval', '');
    await adapter.resumeGroup('default', 'acme');
    expect(await drain(adapter)).toEqual(['waiting', 'limited', 'z']);
  });
});

describeRedis('a namespace with combined waits in format 6', () => {
  const redis = useRedis();
  const golden = readGolden('format-6-combined');

  it('has the same jobs, and wakes them with their second signal', async () => {
    const adapter = await restore(redis, golden);
    expect(await Promise.all(golden.jobs.map(({ id }) => adapter.get(id)))).toEqual(golden.jobs);
    for (const id of ['race', 'join']) await adapter.signal(id, 'no', '');
    expect(await drain(adapter)).toEqual(['race', 'join']);
  });
});

describeRedis('a namespace with clean-ups in format 7', () => {
  const redis = useRedis();
  const golden = readGolden('format-7');

  it('has the same jobs, and finishes the clean-up that has started', async () => {
    const adapter = await restore(redis, golden);
    expect((await adapter.list({ type: 'order' })).jobs).toEqual(golden.jobs);
    expect(await drain(adapter)).toEqual(['started']);
    expect(await adapter.get('started')).toMatchObject({ state: 'cancelled', cleanUp: 'done' });
  });
});

describeRedis('a namespace with ranks, kept slots and overrides in format 8', () => {
  const redis = useRedis();
  const golden = readGolden('format-8');

  it('has the same jobs and overrides', async () => {
    const adapter = await restore(redis, golden);
    expect(await Promise.all(golden.jobs.map(({ id }) => adapter.get(id)))).toEqual(golden.jobs);
    expect((await adapter.groups('default')).groups.map(({ key, waiting, slots, override }) => [key, waiting, slots, override])).toEqual([
      ['acme', 2, 1, { limit: 1 }],
      ['free tenant', 0, 0, { rate: null }],
      ['slow', 0, 0, { limit: 3, rate: { jobs: 5, perMs: 1000 } }],
    ]);
  });

  it('delivers by rank, and admits the next job when the sleeping one has finished', async () => {
    const adapter = await restore(redis, golden);
    expect(await drain(adapter)).toEqual(['approved', 'mail', 'ordinary']);
    await adapter.promote('asleep');
    expect(await drain(adapter)).toEqual(['asleep', 'page', 'lender', 'next']);
  });
});
