import { afterAll, beforeAll, expect, it, jest } from '@jest/globals';
import { createStorage, type StorageSettings } from 'orchd/storage';
import { describePostgres, PostgresServer } from '../../libs/storage/src/adapters/postgres/postgres-server.fixture.js';
import { byTier, describeWith, repeatsOfTier, ServiceFixture } from '../harness/index.js';
import { REDIS, RedisFixture } from '../harness/redis.js';
import { explore } from './explore.js';
import { exploreRaces } from './race-run.js';
import { exploreSetbacks } from './setback-races.js';
import { exploreStepRaces } from './step-races.js';
import { exploreUndo } from './undo-races.js';

jest.setTimeout(900_000);

const undo = 'cancelOnFailure';
const fixture = new ServiceFixture();

function itKeepsTheRules(title: string, settings: () => StorageSettings | Promise<StorageSettings>): void {
  it(`keeps the rules of workflows ${title}`, async () => {
    const storage = await createStorage(await settings());
    await storage.open();
    try {
      expect(await explore({ storage, programs: byTier({ short: 3, full: 8 }), runs: 3, disturbances: 2 })).toEqual([]);
      expect(await explore({ storage, undo, programs: byTier({ short: 2, full: 6 }), runs: 1, disturbances: 2 })).toEqual([]);
      expect(await exploreRaces(byTier({ short: 5, full: 25 }), storage)).toEqual([]);
      const plays = [exploreStepRaces, exploreSetbacks, exploreUndo].map((play) => play(byTier({ short: 3, full: 24 }), storage));
      expect((await Promise.all(plays)).flat()).toEqual([]);
    } finally {
      await storage.close();
    }
  });
}

it('keeps the rules of workflows under one disturbance', async () => {
  expect(await explore({ programs: byTier({ short: 15, full: 50 }), runs: 4, disturbances: 1 })).toEqual([]);
});

it('keeps the rules of workflows under two disturbances', async () => {
  expect(await explore({ programs: byTier({ short: 30, full: 200 }), runs: 4, disturbances: 2 })).toEqual([]);
});

it('gives races the winners of the model', async () => {
  expect(await exploreRaces(byTier({ short: 50, full: 1000 }))).toEqual([]);
});

it('gives races of steps against waits the winners of the model', async () => {
  expect(await exploreStepRaces(byTier({ short: 75, full: 1500 }))).toEqual([]);
});

it('keeps the winners of races in which steps fail, children die and waits time out', async () => {
  expect(await exploreSetbacks(byTier({ short: 50, full: 1000 }))).toEqual([]);
});

it('starts no step behind a wait once a catch block undoes the work', async () => {
  expect(await exploreUndo(byTier({ short: 75, full: 1500 }))).toEqual([]);
});

it('keeps the rules of workflows in threads', async () => {
  expect(await explore({ inThread: true, programs: byTier({ short: 2, full: 6 }), runs: 3, disturbances: 1 })).toEqual([]);
});

it('finishes or undoes every job with cancelOnFailure', async () => {
  expect(await explore({ undo, programs: byTier({ short: 20, full: 150 }), runs: 3, disturbances: 2 })).toEqual([]);
});

it('finishes or undoes every job in threads', async () => {
  expect(await explore({ inThread: true, undo, programs: byTier({ short: 1, full: 6 }), runs: 1, disturbances: 1 })).toEqual([]);
});

const storages = repeatsOfTier(['wal', 'remote', 'redis', 'postgres']);

if (storages.includes('wal')) itKeepsTheRules('on the WAL', () => ({ storage: 'wal', dataDir: fixture.folder() }));

if (storages.includes('remote'))
  itKeepsTheRules('on a remote storage', async () => {
    const { port } = await fixture.start({ storage: 'memory', flags: ['--role', 'api', '--remote-types', 'main,child'] });
    return { storage: 'remote', remoteUrl: `http://127.0.0.1:${port}` };
  });

if (storages.includes('redis'))
  describeWith([REDIS], 'Redis', () => {
    const redis = new RedisFixture();
    itKeepsTheRules('on Redis', () => ({ storage: 'redis', redisUrl: `redis://127.0.0.1:${redis.server.port}` }));
  });

if (storages.includes('postgres'))
  describePostgres('PostgreSQL', () => {
    let server: PostgresServer;
    beforeAll(async () => {
      server = await PostgresServer.start('fsync=off');
    });
    afterAll(() => server.stop());
    itKeepsTheRules('on PostgreSQL', () => ({ storage: 'postgres', postgresUrl: server.url() }));
  });
