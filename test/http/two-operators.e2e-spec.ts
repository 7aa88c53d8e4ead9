// Two services share a storage. One operator acts on an outdated view through the first, after a colleague has used the second.
import { afterAll, beforeAll, expect, it } from '@jest/globals';
import type { BulkStepDto, JobPageDto, QueueDto } from 'orchd/api';
import { describePostgres, PostgresServer } from '../../libs/storage/src/adapters/postgres/postgres-server.fixture.js';
import { asCounted } from '../../libs/api/src/display/index.js';
import { describeWith, eventually, JobClient, ServiceFixture, type ServiceProcess } from '../harness/index.js';
import { REDIS, RedisFixture } from '../harness/redis.js';
import type { ServiceOptions } from '../harness/service-fixture.js';

const orchd = new ServiceFixture();

function defineTests(place: () => ServiceOptions): void {
  it('stale actions change nothing, and searches, counts and bulk actions cover the work of both services', async () => {
    const [mine, theirs] = await Promise.all([orchd.start(place()), orchd.start(place())]);
    const jobs = new JobClient(theirs);
    const die = async (id: string, batch: string) => {
      await jobs.accepted({ id, type: 'simulated', payload: { work_ms: 0, fail_prob: 1 }, max_attempts: 1, meta: { batch } });
      return jobs.reached(id, 'dead');
    };
    const dieAgain = async (id: string) => {
      await theirs.post(`/jobs/${id}/retry`);
      return jobs.reached(id, 'dead');
    };
    const search = async (service: ServiceProcess, query: string) =>
      (await service.call<JobPageDto>('GET', `/jobs?${query}`)).body.jobs.map(({ id }) => id).sort();

    const { epoch } = await die('stale', 'single');
    const current = await dieAgain('stale');
    for (const seen of [`state=dead&epoch=${epoch}`, 'state=delayed,ready', 'retrying=true']) {
      const responses = [await mine.call('PATCH', `/jobs/stale?${seen}`, { json: { priority: 9 } })];
      for (const action of ['retry?', 'run?', 'cancel?', 'cancel?dead=true&', 'delete?', 'start-over?', 'signals/go?'])
        responses.push(await mine.post(`/jobs/stale/${action}${seen}`));
      for (const response of responses) expect(response).toMatchObject({ status: 409, body: { code: 'conflict' } });
    }
    expect(await jobs.get('stale')).toEqual(current);
    expect((await mine.post(`/jobs/stale/delete?state=dead&epoch=${current.epoch}`)).status).toBe(200);

    for (const id of ['a', 'b', 'c']) await die(id, 'bulk');
    expect(await search(mine, 'state=dead&meta=batch:bulk')).toEqual(['a', 'b', 'c']);
    const filter = 'state=dead&meta=batch:bulk';
    const count = async () => (await mine.call<BulkStepDto>('GET', `/bulk/retry?${filter}`)).body;
    const counted = await count();
    expect(counted).toMatchObject({ count: 3, next_cursor: null });
    await eventually("the storage's clock has advanced", async () => (await count()).as_of > counted.as_of);
    await dieAgain('b');
    await die('d', 'bulk');
    await theirs.post('/queues/default/pause');
    const { as_of: asOf, older_than_ms: age } = asCounted('retry', 'dead', counted.as_of);
    // Each step of a bulk action can go to another service.
    const retried = await theirs.post<BulkStepDto>(`/bulk/retry?${filter}&as_of=${asOf}&older_than_ms=${age}`);
    expect(retried.body.ids).toEqual(['a', 'c']);

    const command = orchd.launchBare({ flags: ['jobs', 'delete', '--state', 'dead', 'a', 'b'], env: { ORCHD_URL: mine.url } });
    expect(await command.exited).toMatchObject({ code: 1 });
    expect(command.stderr).toContain('job a is now ready, not dead');
    for (const service of [mine, theirs]) {
      expect(await search(service, 'meta=batch:bulk')).toEqual(['a', 'c', 'd']);
      expect((await service.call<QueueDto>('GET', '/queues/default/counts')).body).toMatchObject({ ready: 2, dead: 1 });
    }
  });
}

describeWith([REDIS], 'two services on Redis', () => {
  const redis = new RedisFixture();
  defineTests(() => ({ storage: 'memory', flags: ['--storage', 'redis', ...redis.flagsFor('shared')] }));
});

describePostgres('two services on PostgreSQL', () => {
  let server: PostgresServer;
  beforeAll(async () => {
    server = await PostgresServer.start('fsync=off');
  });
  afterAll(() => server.stop());
  defineTests(() => ({ storage: 'postgres', flags: ['--postgres-url', server.url()] }));
});
