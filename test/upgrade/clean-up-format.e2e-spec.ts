import { afterAll, afterEach, beforeAll, describe, expect, it } from '@jest/globals';
import { describePostgres, PostgresServer } from '../../libs/storage/src/adapters/postgres/postgres-server.fixture.js';
import { CLEAN_UP_VALUE, RETRIED_VALUE } from '../../libs/storage/src/contract/saved-values.js';
import { createStorage, LIMITS, type StorageAdapter, type StorageSettings } from '../../libs/storage/src/core.js';
import { describeWith, ServiceFixture } from '../harness/index.js';
import { REDIS, RedisFixture } from '../harness/redis.js';
import { historyUpTo, importRelease } from '../harness/releases.js';

const CLAIM = { queue: 'default', limit: 1, owner: 'spec', leaseMs: 600_000, types: ['order'] };
const LARGE = 'x'.repeat(LIMITS.largeSavedBytes);

const factories = { old: createStorage, new: createStorage };
const adapters: StorageAdapter[] = [];

async function open(version: keyof typeof factories, settings: StorageSettings): Promise<StorageAdapter> {
  const adapter = await factories[version](settings);
  adapters.push(adapter);
  await adapter.open();
  return adapter;
}

async function closeAll(): Promise<void> {
  for (const adapter of adapters.splice(0).reverse()) await adapter.close();
}

/** Leaves a ready job that has asked for a clean-up, has a large step and was retried. */
async function addOrder(current: StorageAdapter): Promise<void> {
  await current.enqueue([{ id: 'a', queue: 'default', type: 'order', payload: '{}' }]);
  const [job] = await current.claim(CLAIM);
  await current.save(job!, CLEAN_UP_VALUE, '');
  await current.save(job!, 'step', LARGE);
  await current.nack(job!, { code: 'failed', message: 'no' }, { dead: true });
  await current.redrive('a');
}

function itKeepsCleanUpsFromTheRelease(newSettings: () => StorageSettings, startError: RegExp): void {
  afterEach(closeAll);

  it('reads retry marks, large steps and a job that has only asked for a clean-up', async () => {
    const settings = newSettings();
    const current = await open('new', settings);
    await addOrder(current);
    await current.close();
    const old = await open('old', settings);
    const { values } = await old.saved('a', { of: 'steps' });
    expect(values).toMatchObject([{ name: CLEAN_UP_VALUE }, { name: RETRIED_VALUE }, { text: LARGE }]);
    expect(await old.claim(CLAIM)).toMatchObject([{ id: 'a', starts: 1 }]);
    // On a shared directory, the old process serves this call.
    expect(await (await open('new', settings)).cancel('a', { force: true })).toMatchObject({ cancelRequested: true });
  });

  it('cannot claim a job that has to clean up, and does not start again', async () => {
    const settings = newSettings();
    const [current, old] = [await open('new', settings), await open('old', settings)];
    await addOrder(current);
    await current.cancel('a');
    // On PostgreSQL the claim fails, and on Redis it does so once the process has noticed the format.
    expect(await old.claim(CLAIM).catch(() => [])).toEqual([]);
    await current.promote('a');
    expect(await current.claim(CLAIM)).toMatchObject([{ id: 'a', type: 'order', cleanUp: 'started' }]);
    await old.close();
    await current.close();
    await expect(open('old', settings)).rejects.toThrow(startError);
  });
}

describeWith([historyUpTo('0.5.0')], 'version 0.5.0 next to this version', () => {
  const orchd = new ServiceFixture();
  let places = 0;

  beforeAll(async () => {
    factories.old = (await importRelease('0.5.0')).createStorage;
  });

  describe('on a shared directory', () => {
    itKeepsCleanUpsFromTheRelease(() => ({ dataDir: orchd.folder(), shareDataDir: true }), /a newer orchd/);
  });

  describeWith([REDIS], 'on Redis', () => {
    const redis = new RedisFixture();
    itKeepsCleanUpsFromTheRelease(() => ({ storage: 'redis', redisUrl: redis.server.url, redisPrefix: `place-${++places}` }), /format 7/);
  });

  describePostgres('on PostgreSQL', () => {
    let server: PostgresServer;
    beforeAll(async () => {
      server = await PostgresServer.start('fsync=off');
    });
    afterAll(() => server.stop());
    itKeepsCleanUpsFromTheRelease(
      () => ({ storage: 'postgres', postgresUrl: server.url(), postgresSchema: `place_${++places}` }),
      /has version 4/,
    );
  });
});

describeWith([historyUpTo('0.6.0')], 'version 0.6.0 on a shared directory', () => {
  const orchd = new ServiceFixture();
  afterEach(closeAll);

  it('cannot serve the cancellation of a dead job, but reads it from the log', async () => {
    factories.old = (await importRelease('0.6.0')).createStorage;
    const settings = { dataDir: orchd.folder(), shareDataDir: true };
    const [server, client] = [await open('old', settings), await open('new', settings)];
    await addOrder(server);
    await server.enqueue([{ id: 'plain', queue: 'default', type: 'order', payload: '{}' }]);
    for (const job of await server.claim({ ...CLAIM, limit: 2 })) await server.nack(job, { code: 'failed', message: 'no' }, { dead: true });
    await expect(client.cancel('a', { dead: true })).rejects.toThrow(/^dead: .* older version/);
    await closeAll();

    const current = await open('new', settings);
    for (const id of ['a', 'plain']) await current.cancel(id, { dead: true });
    await closeAll();
    const old = await open('old', settings);
    expect(await old.claim(CLAIM)).toMatchObject([{ id: 'a', cleanUp: 'started' }]);
    expect(await old.get('plain')).toMatchObject({ state: 'cancelled' });
  });
});
