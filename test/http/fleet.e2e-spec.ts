import { afterAll, beforeAll, expect, it } from '@jest/globals';
import type { ActivityDto, JobDto, ProcessDto, ProcessListDto, QueueSettingsListDto } from 'orchd/api';
import { describePostgres, PostgresServer } from '../../libs/storage/src/adapters/postgres/postgres-server.fixture.js';
import { describeWith, eventually, JobClient, repeatsOfTier, ServiceFixture, type ServiceProcess } from '../harness/index.js';
import { REDIS, RedisFixture } from '../harness/redis.js';

const orchd = new ServiceFixture();
const SLOW_MS = 180_000;

async function cli(api: ServiceProcess, ...flags: string[]): Promise<string> {
  const command = orchd.launchBare({ flags, env: { ORCHD_URL: api.url } });
  const { code } = await command.exited;
  return `${code}: ${command.stdout}${command.stderr}`;
}

async function processOf(api: ServiceProcess, { pid }: ServiceProcess): Promise<ProcessDto | undefined> {
  return (await api.call<ProcessListDto>('GET', '/processes')).body.processes.find((process) => process.pid === pid);
}

function itShowsAndDirectsTheFleet(storage: string, flagsFor: (dataDir: string) => string[]): void {
  function starter(): (...flags: string[]) => Promise<ServiceProcess> {
    const dataDir = orchd.folder();
    return (...flags) => orchd.start({ storage, dataDir, flags: [...flagsFor(dataDir), '--lease-ms', '2000', ...flags] });
  }

  it('loses no change of queue settings that two services receive at the same time', async () => {
    const start = starter();
    const services = await Promise.all([start('--role', 'api'), start('--role', 'api')]);
    const [first, second] = services;
    const path = '/queue-settings/contested';
    const read = async () =>
      (await second.call<QueueSettingsListDto>('GET', '/queue-settings')).body.queues.find(({ queue }) => queue === 'contested');
    for (let round = 0; round < 10; round++) {
      const version = (await read())?.version ?? 0;
      const put = (i: number) => services[i]!.call('PUT', path, { json: { workers: 2 * round + i, if_version: version } });
      const statuses = (await Promise.all([put(0), put(1)])).map(({ status }) => status);
      expect([...statuses].sort()).toEqual([200, 409]);
      expect((await put(statuses.indexOf(200))).status).toBe(200);
      expect((await first.call('DELETE', `${path}?if_version=${version}`)).status).toBe(409);
      expect((await read())?.override).toEqual({ workers: 2 * round + statuses.indexOf(200) });
    }
    const set = (api: ServiceProcess, ...flags: string[]) => cli(api, 'queue-settings', 'set', 'contested', ...flags);
    await Promise.all([set(first, '--rate', '5/1s'), set(second, '--max-active', '3'), set(second, '--workers', '40')]);
    expect((await read())?.override).toEqual({ workers: 40, rate: { jobs: 5, per_ms: 1000 }, max_active: 3 });
    expect(await cli(first, 'queue-settings', 'reset', 'contested')).toMatch(/^0: /);
    expect(await read()).toBeUndefined();
  });

  it(
    'reports killed and frozen workers through the API process, and keeps their figures and the overrides',
    async () => {
      const start = starter();
      const [api, killed, frozen] = await Promise.all([
        start('--role', 'api'),
        start('--workers', '2'),
        start('--queues', 'default:2@50/1s'),
      ]);
      const jobs = new JobClient(api);
      await eventually('both heartbeats', async () => (await processOf(api, killed)) && processOf(api, frozen));
      expect(await processOf(api, api)).toBeUndefined();
      expect(await cli(api, 'queue-settings')).toMatch(/^0: .*disagree about its rate/s);
      expect(await cli(api, 'queue-settings', 'set', 'default', '--workers', '1', '--rate', 'none')).toMatch(
        /1 \(code: 2\) +none \(code: /,
      );

      const { id: frozenId } = (await processOf(api, frozen))!;
      expect(await cli(api, 'processes', 'stop', frozenId)).toMatch(/^0: /);
      await eventually('the stop', async () => (await processOf(api, frozen))?.state === 'draining');
      await jobs.reached(await jobs.accepted({ work_ms: 1 }), 'done');
      await jobs.reached(await jobs.accepted({ fail_prob: 1, max_attempts: 1 }), 'dead');
      const long = await jobs.accepted({ work_ms: 600_000 });
      const { id: killedId } = await eventually('the running job in a heartbeat', async () => {
        const process = await processOf(api, killed);
        return process?.running[0]?.id === long && process;
      });
      expect((await api.call<JobDto>('GET', `/jobs/${long}`)).body.owner).toBe(killedId);
      const totals = async (): Promise<string> => {
        const { done, died } = (await api.call<ActivityDto>('GET', '/activity')).body;
        return [done, died].map((series) => series.reduce((sum, jobs) => sum + jobs)).join();
      };
      await eventually('the figures of the worker', async () => (await totals()) === '1,1');

      await Promise.all([killed.kill(), frozen.freeze()]);
      const successor = await start('--workers', '8');
      await eventually('the override', async () => (await new JobClient(successor).stats()).workers.configured === 1);
      await eventually(
        'two missing processes',
        async () => (await (await fetch(`${api.url}/metrics`)).text()).includes('orchd_processes{state="missing"} 2'),
        120_000,
      );
      expect((await api.call<JobDto>('GET', `/jobs/${long}`)).body.error).toMatchObject({ code: 'lease_expired', place: killedId });
      expect(await cli(api, 'top')).toMatch(/Missing: .*simulated +2 +50%/s);
      expect(await cli(api, 'processes', 'dismiss', killedId)).toMatch(/^0: /);
      expect([await processOf(api, killed), await totals()]).toEqual([undefined, '1,1']);

      frozen.signal('SIGCONT');
      await frozen.stop();
      expect(await processOf(api, frozen)).toBeUndefined();
    },
    SLOW_MS,
  );
}

const storages = repeatsOfTier(['redis', 'postgres']);

if (storages.includes('redis'))
  describeWith([REDIS], 'a fleet on Redis', () => {
    const redis = new RedisFixture();
    itShowsAndDirectsTheFleet('redis', (dataDir) => redis.flagsFor(dataDir));
  });

if (storages.includes('postgres'))
  describePostgres('a fleet on PostgreSQL', () => {
    let server: PostgresServer;
    beforeAll(async () => {
      server = await PostgresServer.start('fsync=off');
    });
    afterAll(() => server.stop());
    itShowsAndDirectsTheFleet('postgres', () => ['--postgres-url', server.url()]);
  });

it('keeps an override in the data directory across a kill, and rejects invalid ones by field', async () => {
  const dataDir = orchd.folder();
  const first = await orchd.start({ dataDir });
  const put = (json: object) => first.call('PUT', '/queue-settings/default', { json });
  expect((await put({ rate: { jobs: 1 }, max_active: 0 })).body).toMatchObject({
    fields: { 'rate.per_ms': expect.any(String), max_active: 'must be an integer 1..100000, or null' },
  });
  expect([(await put({})).status, (await put({ workers: 3, rate: null })).status]).toEqual([400, 200]);
  await first.kill();
  const second = await orchd.start({ dataDir });
  const workers = async (): Promise<number> => (await new JobClient(second).stats()).workers.configured;
  await eventually('the override', async () => (await workers()) === 3);
  expect(await cli(second, 'queue-settings', 'reset', 'default')).toMatch(/^0: /);
  await eventually('the setting from code', async () => (await workers()) > 3);
});
