// The manual's recipes for runs that must never overlap, and for a quota that must survive restarts, on every storage.
import { afterAll, afterEach, beforeAll, describe, expect, it } from '@jest/globals';
import { createQueue, type CreateQueueOptions, type JobSchedule, type Queue, type StorageSettings } from 'orchd';
import { silentLog as log } from '../../libs/queue/src/logging/log.js';
import { describePostgres, PostgresServer } from '../../libs/storage/src/adapters/postgres/postgres-server.fixture.js';
import { Guide } from '../harness/guide.js';
import { describeWith, eventually, ServiceFixture } from '../harness/index.js';
import { REDIS, RedisFixture } from '../harness/redis.js';

const schedules = new Guide('guides/schedules.md');
const { sync } = await schedules.section('Preventing overlapping runs').block<{ sync: JobSchedule }>(0, {});
const cronRow = new Guide('getting-started/from-nestjs-schedule.md').quote(/waitForCompletion.*?\| `(.+?)`/);
const { forCron } = await new Guide('@Cron', `\`\`\`ts\nexport const forCron = ${cronRow};\n\`\`\``).block<{ forCron: JobSchedule }>(0, {});
/** No run becomes due by itself. */
const startAt = Date.now() + 3_600_000;

const queues: Queue[] = [];
// Hooks run in the order of their definition, and the queues must close before the fixture deletes their directory.
afterEach(async () => {
  for (const queue of queues.splice(0).reverse()) await queue.close();
});
const orchd = new ServiceFixture();

async function open(options: CreateQueueOptions): Promise<Queue> {
  const queue = await createQueue({ shutdownGraceMs: 0, log, ...options });
  queues.push(queue);
  return queue;
}

function itFollowsTheRecipes(place: () => StorageSettings): void {
  let types = 0;

  /** Each run continues until the test finishes it. */
  function fleet() {
    const [settings, type] = [place(), `sync${++types}`];
    const running: ((error?: Error) => void)[] = [];
    const handle = () => new Promise<void>((resolve, reject) => running.push((error) => (error ? reject(error) : resolve())));
    const join = (often: JobSchedule) =>
      open({ ...settings, handlers: { [type]: { handle, schedules: { often: { ...often, startAt } } } } });
    const planned = (queue: Queue, key = `schedule:${type}:often`) =>
      eventually('the next run', async () =>
        (await queue.list({ type, state: 'delayed' })).jobs.find((job) => job.runAt >= startAt && job.group?.key === key),
      );
    const started = () => eventually('a run to start', () => running.shift());
    return { settings, type, name: `${type}:often`, join, planned, started };
  }

  it.each([
    ['the guide', sync],
    ['@Cron', { everyMs: 300_000, maxAttempts: 1, ...forCron }],
  ])("keeps an operator's retry and an extra run behind a regular run, with the recipe for %s", async (_, schedule) => {
    const { name, join, planned, started } = fleet();
    const [one, other] = [await join(schedule), await join(schedule)];
    const failed = await one.schedules.run(name);
    (await started())(new Error('the server is down'));
    await one.waitFor(failed.id);
    await one.runNow((await planned(one)).id);
    const finish = await started();
    const waiting = [await other.retry(failed.id), await other.schedules.run(name)];
    for (const { id } of waiting) expect(await one.get(id)).toMatchObject({ state: 'delayed', waitsFor: 'group' });
    finish();
    for (const { id } of waiting) {
      (await started())();
      expect(await one.waitFor(id)).toMatchObject({ state: 'done' });
    }
  });

  it('gives the waiting run the group that a rolling deploy sets', async () => {
    const { name, join, planned, started } = fleet();
    const before = await join(sync);
    const { id } = await planned(before);
    const after = await join({ ...sync, group: { key: name, limit: 1 } });
    expect(await planned(after, name)).toMatchObject({ id });
    await before.runNow(id);
    const finish = await started();
    const extra = await after.schedules.run(name);
    expect(await after.get(extra.id)).toMatchObject({ state: 'delayed', waitsFor: 'group' });
    finish();
    (await started())();
    expect(await after.waitFor(extra.id)).toMatchObject({ state: 'done' });
  });

  it('keeps an extra run behind a run of a stored schedule, also from a process without the handler', async () => {
    const { settings, type, join, started } = fleet();
    await join(sync);
    const web = await open(settings);
    await web.schedules.put(type, { ...sync, type, everyMs: 1000, maxRuns: 1 });
    const finish = await started();
    const { id } = await web.schedules.run(type);
    expect(await web.get(id)).toMatchObject({ state: 'delayed', waitsFor: 'group' });
    finish();
    (await started())();
    expect(await web.waitFor(id)).toMatchObject({ state: 'done' });
  });

  it("keeps a group's daily quota across a restart", async () => {
    const options = { ...place(), handlers: { call: () => undefined } };
    const request = { type: 'call', group: { key: 'provider', limit: 1, rate: { jobs: 1, perMs: 86_400_000 } } };
    const first = await open(options);
    await first.enqueueAndWait(request);
    await first.close();
    expect(await (await open(options)).enqueue(request)).toMatchObject({ state: 'delayed' });
  });
}

describe('on the WAL', () => itFollowsTheRecipes(() => ({ storage: 'wal', dataDir: orchd.folder(), shareDataDir: true })));

describeWith([REDIS], 'on Redis', () => {
  const redis = new RedisFixture();
  itFollowsTheRecipes(() => ({ storage: 'redis', redisUrl: redis.server.url }));
});

describePostgres('on PostgreSQL', () => {
  let server: PostgresServer;
  beforeAll(async () => {
    server = await PostgresServer.start('fsync=off');
  });
  afterAll(() => server.stop());
  itFollowsTheRecipes(() => ({ storage: 'postgres', postgresUrl: server.url() }));
});
