import { afterAll, beforeAll, expect, it } from '@jest/globals';
import { createStorage, type StorageAdapter, type StorageSettings } from 'orchd/storage';
import { ManualClock } from 'orchd/storage/testing';
import { FigureRecorder, MINUTE_MS } from '../../libs/queue/src/fleet/figure-recorder.js';
import { Fleet } from '../../libs/queue/src/fleet/fleet.js';
import { HistoryWriter } from '../../libs/queue/src/fleet/history-writer.js';
import { silentLog } from '../../libs/queue/src/logging/log.js';
import { describePostgres, PostgresServer } from '../../libs/storage/src/adapters/postgres/postgres-server.fixture.js';
import { describeWith } from '../harness/index.js';
import { REDIS, RedisFixture } from '../harness/redis.js';

const HOUR_MS = 60 * MINUTE_MS;
/** A shift starts every 12 hours, so these cover nine days. */
const SHIFTS = 18;

/** Two processes each run `jobs` jobs, and then add the figures to the history at the same time. */
async function workShift(storages: readonly StorageAdapter[], clock: ManualClock, jobs: number): Promise<void> {
  const recorders = storages.map((storage) => new FigureRecorder(storage, clock));
  for (const figures of recorders) for (let i = 0; i < jobs; i++) figures.ran({ queue: 'default', type: 'mail' }, 'done', 1);
  await Promise.all(recorders.map((figures) => figures.close()));
  clock.advance(5 * MINUTE_MS);
  const writers = storages.map((storage, i) => new HistoryWriter({ clock, log: silentLog, random: () => 0 }, storage, recorders[i]!));
  for (const writer of writers) writer.start();
  await Promise.all(writers.map((writer) => writer.close()));
}

function itKeepsDays(place: () => StorageSettings): void {
  it('counts each run once, in its own period of the last day and the last week', async () => {
    const storages = await Promise.all([1, 2].map(() => createStorage({ ...place(), warn: () => undefined })));
    try {
      for (const storage of storages) await storage.open();
      const clock = new ManualClock(Math.floor(Date.now() / HOUR_MS) * HOUR_MS);
      for (let shift = 1; shift <= SHIFTS; shift++) {
        if (shift > 1) clock.advance(12 * HOUR_MS - 5 * MINUTE_MS);
        await workShift(storages, clock, shift);
      }
      clock.advance(2 * HOUR_MS);
      const fleet = new Fleet(storages[0]!, clock, new FigureRecorder(storages[0]!, clock));
      const counts = async (range: 'day' | 'week') => (await fleet.activity(undefined, { range })).done.filter((jobs) => jobs > 0);
      const lastShifts = (count: number) => Array.from({ length: count }, (_, i) => 2 * (SHIFTS - count + 1 + i));
      expect({ day: await counts('day'), week: await counts('week') }).toEqual({ day: lastShifts(2), week: lastShifts(14) });
    } finally {
      await Promise.all(storages.map((storage) => storage.close()));
    }
  });
}

describeWith([REDIS], 'the history on Redis', () => {
  const redis = new RedisFixture();
  itKeepsDays(() => ({ storage: 'redis', redisUrl: redis.server.url }));
});

describePostgres('the history on PostgreSQL', () => {
  let server: PostgresServer;
  beforeAll(async () => {
    server = await PostgresServer.start('fsync=off');
  });
  afterAll(() => server.stop());
  itKeepsDays(() => ({ storage: 'postgres', postgresUrl: server.url() }));
});
