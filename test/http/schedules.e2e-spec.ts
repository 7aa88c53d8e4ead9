import { expect, it } from '@jest/globals';
import type { ScheduleDto, SchedulesDto } from '../../libs/api/src/index.js';
import { eventually, listAll, ServiceFixture, type ServiceProcess } from '../harness/index.js';

const TICK = { type: 'simulated', payload: { work_ms: 0 }, every_ms: 1000 };
const orchd = new ServiceFixture();

const put = (service: ServiceProcess, json: object) => service.call<ScheduleDto>('PUT', '/schedules/tick', { json });

it('a stored schedule enqueues a job every second, even across kill -9', async () => {
  const dataDir = orchd.folder();
  const before = await orchd.start({ dataDir });
  const { status, body } = await put(before, { ...TICK, missed: 100 });
  expect([status, body.next_runs.length]).toEqual([201, 3]);
  await eventually('it has run', async () => (await listAll(before)).length > 0);
  before.signal('SIGKILL');
  await before.exited;
  const after = await orchd.start({ dataDir });
  const backAt = Date.now();
  await eventually('it runs again', async () => (await after.call<ScheduleDto>('GET', '/schedules/tick')).body.last_at! > backAt);
  expect(await after.post('/schedules/tick/pause')).toMatchObject({ status: 200, body: { paused: true, next_runs: [] } });
  const ids = (await listAll(after)).map(({ id }) => id);
  expect(ids.length).toBeGreaterThan(1);
  expect(ids).toEqual(ids.map((_, i) => `schedule:tick:${new Date(body.next_at! + i * 1000).toISOString()}`));
});

it('repeating a request changes nothing, and a concurrent edit is rejected', async () => {
  const service = await orchd.shared('--role', 'api');
  const { version } = (await put(service, TICK)).body;
  expect(await put(service, TICK)).toMatchObject({ status: 200, body: { version } });
  expect((await put(service, { ...TICK, every_ms: 2000, if_version: version })).status).toBe(200);
  expect(await put(service, { ...TICK, every_ms: 3000, if_version: version })).toMatchObject({ status: 409, body: { code: 'conflict' } });
  expect((await service.call('DELETE', `/schedules/tick?if_version=${version}`)).status).toBe(409);
  expect(await service.call('DELETE', '/schedules/tick')).toMatchObject({ status: 200, body: { every_ms: 2000 } });
  expect((await service.call('GET', '/schedules/tick')).status).toBe(404);
});

it('an invalid field is reported, and nothing is stored', async () => {
  const service = await orchd.shared();
  const cron = { ...TICK, every_ms: undefined, cron: '@daily' };
  const wrong = {
    cron: { ...cron, cron: 'at noon' },
    time_zone: { ...cron, time_zone: 'Mars/Olympus' },
    every_ms: { ...TICK, every_ms: 60 },
    'payload.work_ms': { ...TICK, payload: { work_ms: 'long' } },
    type: { ...TICK, type: 'simulatde' },
    start_at: { ...TICK, start_at: 'tomorrow' },
    end_at: { ...TICK, start_at: '2100-01-02T00:00Z', end_at: '2100-01-01T00:00Z' },
    max_runs: { ...TICK, max_runs: 0 },
    group: { ...TICK, group: 'without a limit' },
    missed: { ...TICK, missed: 'all' },
    timezone: { ...cron, timezone: 'UTC' },
  };
  for (const [field, json] of Object.entries(wrong))
    expect(await put(service, json)).toMatchObject({ status: 400, body: { fields: { [field]: expect.any(String) } } });
  expect((await service.call('GET', '/schedules')).body).toEqual({ schedules: [] });
});

it('a timestamp as an interval or a delay is rejected, with advice in the names of the API', async () => {
  const service = await orchd.shared();
  expect(await put(service, { ...TICK, every_ms: Date.now() })).toMatchObject({
    status: 400,
    body: { fields: { every_ms: expect.stringMatching(/is a timestamp.*use start_at$/) } },
  });
  expect(await service.post('/jobs', { work_ms: 0, delay_ms: Date.now() })).toMatchObject({
    status: 400,
    body: { fields: { delay_ms: expect.stringMatching(/is a timestamp.*use run_at$/) } },
  });
});

it('an ambiguous timing is rejected with the right spelling, in previews and in new schedules', async () => {
  const service = await orchd.shared();
  const cases = [
    [{ cron: '0 0 12 ? * 2' }, { cron: expect.stringContaining("'0 0 12 * * MON'") }],
    [{ cron: '@daily', time_zone: 'EST' }, { time_zone: expect.stringContaining('America/New_York') }],
  ] as const;
  for (const [timing, fields] of cases) {
    expect(await service.post('/schedules/preview', timing)).toMatchObject({ status: 400, body: { fields } });
    expect(await put(service, { ...TICK, every_ms: undefined, ...timing })).toMatchObject({ status: 400, body: { fields } });
  }
});

it('the list shows the queue and the outcome of recent runs', async () => {
  const service = await orchd.start();
  const list = async (query = '') => (await service.call<SchedulesDto>('GET', `/schedules${query}`)).body.schedules;
  await put(service, TICK);
  await eventually('a run is done', async () => (await list())[0]!.recent_runs!.some(({ state }) => state === 'done'));
  expect(await list('?text=TIC')).toMatchObject([{ effective_queue: 'default', overdue: false, warnings: [] }]);
  expect([await list('?text=tock'), await list('?overdue=true')]).toEqual([[], []]);
});

it('a schedule keeps its options, passes them to its job, and stops after max_runs', async () => {
  const service = await orchd.start();
  const options = { priority: 8, max_attempts: 2, group: { key: 'acme', limit: 1 } };
  const all = { ...options, timeout_ms: 60_000, backoff: { base_ms: 5 }, overlap: 'skip', max_runs: 1 };
  expect(await put(service, { ...TICK, ...all })).toMatchObject({
    status: 201,
    body: { ...all, run_count: 0, next_runs: [expect.any(Number)] },
  });
  await eventually('it has finished', async () => (await service.call<ScheduleDto>('GET', '/schedules/tick')).body.next_at === null);
  expect(await listAll(service)).toMatchObject([options]);
});

it('an http schedule skips overlapping runs, unless it allows them or asks for each missed run', async () => {
  const service = await orchd.start({ flags: ['--role', 'api'] });
  const hook = { type: 'http', payload: { url: 'http://127.0.0.1/' }, cron: '@yearly' };
  const requests = [hook, { ...hook, missed: 'none' }, { ...hook, missed: 10 }, { ...hook, overlap: 'allow' }, TICK];
  const overlaps: unknown[] = [];
  for (const json of requests) overlaps.push((await put(service, json)).body.overlap);
  expect(overlaps).toEqual(['skip', 'skip', 'allow', 'allow', undefined]);
});

it('the list comes in pages, and names can contain dots and colons', async () => {
  const service = await orchd.start({ flags: ['--role', 'api'] });
  for (const name of ['user:2.daily', 'user:1.daily', 'user:3.daily']) await service.call('PUT', `/schedules/${name}`, { json: TICK });
  const { body } = await service.call<SchedulesDto>('GET', '/schedules?limit=2');
  expect(body.schedules.map(({ name }) => name)).toEqual(['user:1.daily', 'user:2.daily']);
  const rest = await service.call('GET', `/schedules?limit=2&cursor=${body.next_cursor}`);
  expect(rest.body).toEqual({ schedules: [expect.objectContaining({ name: 'user:3.daily', source: 'stored' })] });
});

it('a process without workers warns about a type that it has no handler for', async () => {
  const service = await orchd.shared('--role', 'api');
  expect((await put(service, { ...TICK, type: 'reprot' })).body.warnings).toEqual([expect.stringContaining("no handler for 'reprot'")]);
});

it('a schedule that starts now lists that run as its next', async () => {
  const service = await orchd.start();
  const now = Date.now();
  const { body } = await put(service, { ...TICK, every_ms: 3_600_000, start_at: now, max_runs: 2 });
  expect(body.next_runs).toEqual([now, now + 3_600_000]);
});
