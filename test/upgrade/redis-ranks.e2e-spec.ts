// The last release must keep working with the ranks, kept slots and overrides that this version stores.
import { afterEach, beforeEach, expect, it } from '@jest/globals';
import * as current from 'orchd';
import type { CreateQueueOptions, Queue } from 'orchd';
import { createStorage } from 'orchd/storage';
import type { JobRecord, StorageAdapter, StorageSettings } from 'orchd/storage';
import { describeWith, eventually } from '../harness/index.js';
import { REDIS, RedisFixture } from '../harness/redis.js';
import { HISTORY, importRelease, LAST_RELEASE } from '../harness/releases.js';

const JOB = { queue: 'default', type: 'noop', payload: '{}' };
const PATIENCE_MS = 240_000;
const ignore = (): void => undefined;
const log = { debug: ignore, warn: ignore, error: ignore };

type Version = 'old' | 'new';

const claim = (storage: StorageAdapter, limit = 10): Promise<readonly JobRecord[]> =>
  storage.claim({ queue: 'default', limit, owner: 'test', leaseMs: 600_000, types: ['noop'] });
const idsOf = (jobs: readonly JobRecord[]): string[] => jobs.map(({ id }) => id);

describeWith([HISTORY, REDIS], `version ${LAST_RELEASE} on Redis`, () => {
  const opened: { close(): Promise<unknown> }[] = [];
  // Hooks run in the order of their definition, and the processes must close before the server stops.
  afterEach(() => Promise.all(opened.splice(0).map((each) => each.close())));
  const redis = new RedisFixture();
  let places = 0;
  let place: StorageSettings;

  const key = (name: string): string => `{${place.redisPrefix}}:${name}`;
  const hintKeys = (): Promise<unknown> => redis.server.do('keys', key('*rank*'));

  beforeEach(async () => {
    place = { storage: 'redis', redisUrl: redis.server.url, redisPrefix: `ranks-${++places}` };
    // An index repair at the start could hide a fault.
    await redis.server.do('hset', key('fmt'), 'audited', String(Date.now()));
  });

  async function open(version: Version): Promise<StorageAdapter> {
    const storage = await (version === 'old' ? (await importRelease()).createStorage : createStorage)(place);
    opened.push(storage);
    await storage.open();
    return storage;
  }

  it('continues a wait for other jobs after a rollback', async () => {
    const [old, upgraded] = [await open('old'), await open('new')];
    const job = { queue: 'default', type: 'noop', payload: '{}', group: { key: 'acme', limit: 1 } };
    await upgraded.enqueue(['waiting', 'next'].map((id) => ({ ...job, id })));
    await upgraded.release((await claim(upgraded))[0]!, { inMs: 3_600_000, forOthers: true });
    await old.ack((await claim(old))[0]!);
    await old.promote('waiting');
    await upgraded.release((await claim(old))[0]!, { forChildren: true });
    expect(idsOf(await claim(old))).toEqual(['waiting']);
  });

  it('finishes every workflow once in a mixed fleet, and after a rollback', async () => {
    const runs: { name: string; version: Version }[] = [];
    async function start(version: Version): Promise<Queue> {
      const handlers: CreateQueueOptions['handlers'] = {
        line: ({ id }) => runs.push({ name: id, version }),
        page: ({ group }, ctx) => ctx.children('lines', [{ type: 'line', group }, { type: 'line' }]).results(),
        async document({ id, group }, ctx) {
          await ctx.children('pages', [{ type: 'page', group }, { type: 'page' }]);
          await ctx.waitForSignal('approval');
          await ctx.step('publish', () => runs.push({ name: id, version }));
        },
      };
      const queue = await (version === 'old' ? await importRelease() : current).createQueue({ ...place, log, workers: 2, handlers });
      opened.push(queue);
      return queue;
    }
    const [old, upgraded] = [await start('old'), await start('new')];
    const requests = Array.from({ length: 60 }, (_, i) => ({ type: 'document', ...(i % 2 && { group: { key: 'acme', limit: 3 } }) }));
    const ids = (await upgraded.enqueueMany(requests)).map(({ id }) => id);
    await Promise.all(
      ids.slice(0, 30).map((id, i) => (i % 3 ? upgraded : old).signal(id, 'approval').then(() => old.result(id, PATIENCE_MS))),
    );
    await eventually('the waits', async () => (await old.list({ state: 'delayed' })).jobs.filter((job) => job.awaitedSignal).length === 30);
    expect(new Set(runs.map(({ version }) => version))).toEqual(new Set(['old', 'new']));

    await upgraded.pause('default');
    for (const id of ids.slice(30)) await upgraded.signal(id, 'approval');
    expect(await hintKeys()).not.toEqual([]);
    await Promise.all([upgraded.close(), old.close()]);
    const rolledBack = await start('old');
    await rolledBack.resume('default');
    await Promise.all(ids.map((id) => rolledBack.result(id, PATIENCE_MS)));

    expect([runs.length, new Set(runs.map(({ name }) => name)).size]).toEqual([5 * 60, 5 * 60]);
    expect(await rolledBack.counts('default')).toMatchObject({ done: 7 * 60, ready: 0, delayed: 0, active: 0, dead: 0 });
    expect(await redis.server.do('hget', key('fmt'), 'version')).toBe('6');
    expect(await hintKeys()).toEqual([]);
  });

  it('delivers the ranked jobs first, and no job twice', async () => {
    const [old, upgraded] = [await open('old'), await open('new')];
    await upgraded.enqueue(['parent', 'ordinary'].map((id) => ({ ...JOB, id })));
    const [lease] = await claim(upgraded, 1);
    const children = ['taken-early', 'done', 'active', 'cancelled', 'raised', 'left'].map((id) => ({ ...JOB, id, parent: 'parent' }));
    await upgraded.enqueue(children, { lease });
    expect(idsOf(await claim(upgraded, 1))).toEqual(['taken-early']);

    const taken = await claim(old, 2);
    expect(idsOf(taken)).toEqual(['done', 'active']);
    await old.ack(taken[0]!);
    await old.cancel('cancelled');
    await old.updateJob('raised', { priority: 9 });
    expect(idsOf(await claim(upgraded))).toEqual(['raised', 'left', 'ordinary']);
    expect(await claim(old)).toEqual([]);
    expect(await old.counts()).toMatchObject({ ready: 0, active: 6, done: 1, cancelled: 1 });
    expect(await hintKeys()).toEqual([]);
  });

  it('applies keepSlot and an override after a rollback', async () => {
    const upgraded = await open('new');
    await upgraded.overrideGroup('default', 'acme', { limit: 1 });
    await upgraded.enqueue(['kept', 'next'].map((id) => ({ ...JOB, id, group: { key: 'acme', limit: 2, keepSlot: true } })));
    expect(await claim(await open('old'))).toMatchObject([{ id: 'kept', group: { keepSlot: true } }]);
  });
});
