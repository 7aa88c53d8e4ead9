// A rolling deploy from the last release and a rollback, while workflows are running.
import { afterAll, afterEach, beforeAll, describe, expect, it, jest } from '@jest/globals';
import * as current from 'orchd';
import type { CreateQueueOptions, Queue, StorageSettings } from 'orchd';
import { PgBouncer } from '../../libs/storage/src/adapters/postgres/connection/pgbouncer.fixture.js';
import { describePostgres, PostgresServer } from '../../libs/storage/src/adapters/postgres/postgres-server.fixture.js';
import { command, describeWith, eventually, ServiceFixture } from '../harness/index.js';
import { REDIS, RedisFixture } from '../harness/redis.js';
import { HISTORY, importRelease, LAST_RELEASE } from '../harness/releases.js';

jest.setTimeout(300_000);

/** The fleet has two processes, and each entry replaces the one that has been running longer. */
const DEPLOYS = ['old', 'old', 'new', 'new', 'old', 'old'] as const;
const ORDERS_PER_DEPLOY = 12;

const ignore = (): void => undefined;
const log = { debug: ignore, warn: ignore, error: ignore };
const orchd = new ServiceFixture();

function itDeploysAndRollsBack(newPlace: () => StorageSettings | Promise<StorageSettings>): void {
  const fleet: Queue[] = [];
  afterEach(() => Promise.all(fleet.splice(0).map((queue) => queue.close())));

  it('finishes every order, and runs each of its steps once', async () => {
    const [place, versions] = [await newPlace(), { old: await importRelease(), new: current }];
    const declined = new Set<string>();
    const effects: { id: string; step: string; version: string }[] = [];
    const handlersOf = (version: string): CreateQueueOptions['handlers'] => ({
      label: () => 'printed',
      async order({ id }, ctx) {
        const charge = () => {
          if (declined.has(id)) return effects.push({ id, step: 'charge', version });
          declined.add(id);
          throw new Error('503');
        };
        await ctx.step('charge', charge, { backoff: { delayMs: 100 } });
        await ctx.children('labels', [{ type: 'label', group: { key: 'printer', limit: 1 } }]);
        await ctx.waitForSignal('packed');
        await ctx.step('ship', () => effects.push({ id, step: 'ship', version }));
        return id;
      },
    });

    const waves: string[][] = [];
    const finish = async (ids: readonly string[] = []) => {
      await Promise.all(ids.map((id) => fleet[0]!.signal(id, 'packed')));
      expect(await Promise.all(ids.map((id) => fleet[1]!.result(id)))).toEqual(ids);
    };
    for (const [i, version] of DEPLOYS.entries()) {
      const queue = await versions[version].createQueue({ ...place, log, workers: 2, handlers: handlersOf(version) });
      if (fleet.push(queue) > 2) await fleet.shift()!.close();
      const ids = (await queue.enqueueMany(Array.from({ length: ORDERS_PER_DEPLOY }, () => ({ type: 'order' })))).map(({ id }) => id);
      waves.push(ids);
      await finish(waves[i - 2]);
      await eventually('a charge', () => effects.some(({ id }) => ids.includes(id)));
      for (const member of fleet)
        await eventually('the process list', async () => (await member.fleet.processes()).length === fleet.length);
    }
    await finish(waves.slice(-2).flat());

    const histories = waves.flat().map((id) => effects.filter((effect) => effect.id === id));
    expect(new Set(histories.map((history) => history.map(({ step }) => step).join()))).toEqual(new Set(['charge,ship']));
    expect(histories.map((history) => history.map(({ version }) => version).join())).toEqual(
      expect.arrayContaining(['old,new', 'new,old']),
    );
    expect(await fleet[0]!.counts('default')).toMatchObject({ done: 2 * histories.length, ready: 0, delayed: 0, active: 0, dead: 0 });
  });
}

describeWith([HISTORY], `a fleet of ${LAST_RELEASE} and this version`, () => {
  describe('on a shared directory', () => itDeploysAndRollsBack(() => ({ dataDir: orchd.folder(), shareDataDir: true })));

  describe('on a service of this version', () =>
    itDeploysAndRollsBack(async () => ({
      storage: 'remote',
      remoteUrl: (await orchd.start({ flags: ['--role', 'api'] })).url,
    })));

  describeWith([REDIS], 'on Redis', () => {
    const redis = new RedisFixture();
    itDeploysAndRollsBack(() => ({ storage: 'redis', redisUrl: redis.server.url }));
  });

  describePostgres('on PostgreSQL', () => {
    let server: PostgresServer;
    beforeAll(async () => {
      server = await PostgresServer.start('fsync=off');
    });
    afterAll(() => server.stop());
    describe('directly', () => itDeploysAndRollsBack(() => ({ storage: 'postgres', postgresUrl: server.url() })));

    describeWith([command('pgbouncer')], 'behind PgBouncer', () => {
      let pooler: PgBouncer;
      beforeAll(async () => {
        pooler = await PgBouncer.start(server, 'transaction');
      });
      afterAll(() => pooler.stop());
      itDeploysAndRollsBack(() => ({ storage: 'postgres', postgresUrl: pooler.url, postgresSchema: 'pooled' }));
    });
  });
});
