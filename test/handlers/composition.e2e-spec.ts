import { afterAll, beforeAll, describe, expect, it } from '@jest/globals';
import type { AcceptedBatchDto, AcceptedJobDto, AllQueuesDto, ErrorDto, JobDto, JobPageDto, SavedPageDto } from 'orchd/api';
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { describePostgres, PostgresServer } from '../../libs/storage/src/adapters/postgres/postgres-server.fixture.js';
import { JobClient, ServiceFixture, SUITE_STORAGE, type ServiceProcess } from '../harness/index.js';

const HOUR_MS = 3_600_000;
/** This job stays open until a test runs or cancels it. */
const LATER = { work_ms: 0, delay_ms: HOUR_MS };
const SLOW = { work_ms: HOUR_MS };
const DYING = { fail_prob: 1, max_attempts: 1 };
const HANDLER = `
export const type = 'import';
export const groupLimit = 3;
export const options = { groupKeepSlot: true };
export async function handle(job, ctx) {
  await ctx.step('login', () => ({ user: 'ada', token: 'hunter2-hunter2' }));
  await ctx.save(42);
}`;

describe(`composed jobs on ${SUITE_STORAGE}`, () => composedJobs((orchd, flags) => orchd.start({ flags })));

if (SUITE_STORAGE === 'wal') {
  describePostgres('composed jobs on PostgreSQL', () => {
    let server: PostgresServer;
    composedJobs(async (orchd, flags) => {
      server = await PostgresServer.start();
      await server.do(`CREATE ROLE orchd LOGIN PASSWORD 'orchd'`);
      await server.do('CREATE DATABASE orchd OWNER orchd');
      return orchd.start({ storage: 'postgres', env: { ORCHD_POSTGRES_URL: server.url('orchd:orchd', 'orchd') }, flags });
    });
    afterAll(() => server.stop());
  });
}

function composedJobs(start: (orchd: ServiceFixture, flags: string[]) => Promise<ServiceProcess>): void {
  const orchd = new ServiceFixture('file');
  let service: ServiceProcess;
  let jobs: JobClient;

  beforeAll(async () => {
    const handlers = orchd.folder();
    writeFileSync(join(handlers, 'import.mjs'), HANDLER);
    service = await start(orchd, ['--handlers', handlers, '--queues', 'default,tenants,cli,capped', '--max-active', 'capped:2']);
    jobs = new JobClient(service);
  });

  const get = async <T>(path: string): Promise<T> => (await service.call<T>('GET', path)).body;
  const job = (id: string): Promise<JobDto> => get(`/jobs/${id}`);
  const listed = async (query: string): Promise<string[]> => (await get<JobPageDto>(`/jobs?${query}`)).jobs.map(({ id }) => id);
  const batch = async (requests: object[]): Promise<AcceptedBatchDto> =>
    (await service.post<AcceptedBatchDto>('/jobs/batch', { jobs: requests })).body;

  async function cli(...flags: string[]): Promise<{ code: number | null; stdout: string; stderr: string }> {
    const command = orchd.launchBare({ flags, env: { ORCHD_URL: service.url } });
    const { code } = await command.exited;
    return { code, stdout: command.stdout, stderr: command.stderr };
  }

  it('reports jobs that wait for their group as backlog, and does not let "run now" exceed the limit', async () => {
    const request = { ...SLOW, queue: 'tenants', group: { key: 'acme', limit: 1 } };
    const [first, second, third] = (await batch([request, request, request])).ids as [string, string, string];
    await jobs.reached(first, 'active');
    const parked = await job(second);
    expect(parked).toMatchObject({ state: 'delayed', waits_for: 'group', group: request.group });
    expect(await listed('waits_for=group&group=acme')).toEqual([third, second]);
    expect(await listed('waits_for=time&group=acme')).toEqual([]);
    expect(await get('/stats')).toMatchObject({ waiting_for_slot: 2 });
    const { queues } = await get<AllQueuesDto>('/queues?states=all');
    expect(queues).toContainEqual(expect.objectContaining({ queue: 'tenants', waiting_for_slot: 2, oldest_slot_wait_at: parked.run_at }));
    const metrics = await get<string>('/metrics');
    expect(metrics).toContain('orchd_jobs{state="waiting_for_slot"} 2\n');
    expect(metrics).toContain('orchd_jobs{state="delayed"} 0\n');
    expect(metrics).toContain('orchd_queue_jobs{queue="tenants",state="waiting_for_slot"} 2\n');
    expect(metrics).toContain('orchd_queue_oldest_slot_wait_seconds{queue="tenants"}');

    expect((await cli('queues')).stdout).toMatch(/WAITING +FOR A SLOT .*\ntenants +2 +2 +[\d a-z]+? +1 +0 /);
    expect(await cli('jobs', 'run', second)).toMatchObject({
      code: 1,
      stdout: 'Started 0 jobs.\n',
      stderr: expect.stringContaining('slot'),
    });
    await service.call('POST', `/jobs/${first}/cancel`);
    await jobs.reached(second, 'active');
    expect(await job(third)).toMatchObject({ waits_for: 'group' });
  });

  it('runs at most --max-active jobs of a queue', async () => {
    const { ids } = await batch(new Array(4).fill({ work_ms: 30, queue: 'capped' }));
    for (const id of ids) await jobs.reached(id, 'done');
    const runs = await Promise.all(ids.map(job));
    const activeAt = (at: number): number => runs.filter((run) => run.started_at! <= at && at < run.finished_at!).length;
    expect(Math.max(...runs.map((run) => activeAt(run.started_at!)))).toBe(2);
  });

  it('answers a repeated unique key with its holder, and finds the holder', async () => {
    const unique = { key: `https://example.org/${'ü'.repeat(300)}?a=b&c` };
    const first = await service.post<AcceptedJobDto>('/jobs', { ...LATER, unique });
    const { id } = first.body;
    expect(first).toMatchObject({ status: 201, body: { created: true } });
    expect(await service.post('/jobs', { ...SLOW, unique })).toMatchObject({ status: 200, body: { id, created: false } });
    expect(await batch([{ ...LATER, unique }, { work_ms: 0 }])).toEqual({ ids: [id, expect.any(String)], created: [false, true] });
    const lookup = `type=simulated&unique_key=${encodeURIComponent(unique.key)}`;
    expect(await get(`/jobs?${lookup}`)).toMatchObject({ exact: [{ id }] });
    await service.call('POST', `/jobs/${id}/cancel`);
    expect(await get(`/jobs?${lookup}`)).not.toHaveProperty('exact');
    expect(await listed(lookup)).toEqual([id]);
  });

  it('debounces from the command line, and keeps the last payload', async () => {
    const enqueue = (ms: number) => cli('enqueue', 'simulated', `{"work_ms":${ms}}`, '--debounce', 'doc:7', '--delay', '1h');
    const { stdout: id } = await enqueue(1);
    expect(await enqueue(2)).toMatchObject({ code: 0, stdout: id, stderr: expect.stringContaining('now has this payload') });
    expect((await cli('jobs', 'find', 'simulated', 'doc:7')).stdout).toMatch(/^key +doc:7, held until the job has started$.*"work_ms":2/ms);
  });

  it('runs a parent after its children, and pages through their outcomes', async () => {
    const children = [
      { ...DYING, id: 'c1' },
      { ...DYING, id: 'c2' },
      { work_ms: 0, id: 'c3', children: [{ ...LATER, id: 'grandchild' }] },
    ];
    const id = await jobs.accepted({ work_ms: 0, children });
    for (const child of ['c1', 'c2']) await jobs.reached(child, 'dead');
    expect(await job(id)).toMatchObject({ waits_for: 'children', child_counts: { open: 1, done: 0, dead: 2, cancelled: 0 } });
    expect(await job('grandchild')).toMatchObject({ parent: 'c3' });
    expect(await get(`/jobs/${id}/saved?of=open`)).toMatchObject({ values: [{ name: 'c3', state: 'delayed' }] });

    const dead = `state=dead&order=ended&parent=${id}&limit=1`;
    const page = await get<JobPageDto>(`/jobs?${dead}`);
    expect([page.jobs[0]!.id, ...(await listed(`${dead}&cursor=${page.next_cursor}`))].sort()).toEqual(['c1', 'c2']);

    await service.call('POST', '/jobs/grandchild/run');
    await jobs.reached(id, 'done');
    const outcomes = await get<SavedPageDto>(`/jobs/${id}/saved?of=outcomes&limit=2`);
    expect(outcomes.values).toMatchObject([{ name: 'c1', state: 'dead', error: expect.stringContaining('fail') }, { name: 'c2' }]);
    expect(await get(`/jobs/${id}/saved?of=outcomes&cursor=${outcomes.next_cursor}`)).toMatchObject({
      values: [{ name: 'c3', state: 'done' }],
    });
    expect(await get('/jobs/nobody/saved?of=steps')).toMatchObject({ code: 'not_found' });
  });

  it('keeps a parent waiting through `jobs run`, and cancels it with its descendants', async () => {
    const children = JSON.stringify([{ work_ms: 0, id: 'middle', children: [{ ...LATER, id: 'leaf' }] }]);
    const id = (await cli('enqueue', 'simulated', '{}', '--queue', 'cli', '--children', children)).stdout.trim();
    const { stdout } = await cli('jobs', 'show', id);
    expect(stdout).toMatch(/^why +Waiting for its children\.$.*^children +0 of 1 finished.*^timeout +none$/ms);
    expect(stdout).not.toMatch(/^due/m);
    expect(stdout).toContain(`orchd jobs run ${id} --stop-waiting`);
    expect((await cli('jobs', 'list', '--parent', id)).stdout).toMatch(new RegExp(`WHY +PARENT.*\nmiddle .* children[.] +${id}\n$`));
    expect(await cli('jobs', 'run', '--all', '--queue', 'cli')).toMatchObject({
      code: 0,
      stderr: expect.stringContaining('skipping 1 job: 1 waiting for children'),
    });
    expect(await cli('jobs', 'run', id)).toMatchObject({ code: 1, stderr: expect.stringContaining('--stop-waiting') });
    expect(await job(id)).toMatchObject({ waits_for: 'children' });

    expect(await cli('jobs', 'cancel', id, '--children')).toMatchObject({ code: 0 });
    for (const one of [id, 'middle', 'leaf']) expect(await job(one)).toMatchObject({ state: 'cancelled', starts: 0 });
  });

  it('cancels a dead job in a tree with --dead', async () => {
    const id = await jobs.accepted({ work_ms: 0, children: [LATER, { id: 'died', work_ms: 60_000, timeout_ms: 1, max_attempts: 1 }] });
    await jobs.reached('died', 'dead');
    expect(await cli('jobs', 'cancel', '--all', '--dead')).toMatchObject({ code: 78, stderr: expect.stringContaining('--dead') });
    expect(await cli('jobs', 'cancel', id, '--children', '--dead')).toMatchObject({ code: 0 });
    expect(await job('died')).toMatchObject({ state: 'cancelled' });
  });

  it('stops waiting for children after the timeout, or on request', async () => {
    await jobs.reached(await jobs.accepted({ work_ms: 0, children: [LATER], children_timeout_ms: 1 }), 'done');
    const id = await jobs.accepted({ work_ms: 0, children: [LATER] });
    expect(await cli('jobs', 'run', id, '--stop-waiting')).toMatchObject({ code: 0 });
    expect(await jobs.reached(id, 'done')).toMatchObject({ child_counts: { open: 1 } });
  });

  it("takes a group's limit from the handler module, and shows steps without their credentials", async () => {
    const id = (await cli('enqueue', 'import', '--max-attempts', '1', '--group', 'acme')).stdout.trim();
    expect(await jobs.reached(id, 'done')).toMatchObject({ group: { key: 'acme', limit: 3, keep_slot: true } });
    expect((await get<SavedPageDto>(`/jobs/${id}/saved?of=steps`)).values).toMatchObject([
      { kind: 'cursor', value: 42 },
      { kind: 'step', name: 'login', value: { token: 'hunter2-hunter2' } },
    ]);
    expect((await cli('jobs', 'show', id)).stdout).toMatch(/ login \(step\): \{"user":"ada","token":"\[secret\]"\}$/m);
  });

  it.each([
    [{ group: 'acme' }, 'group', /groupLimit/],
    [{ unique: { key: 'a' }, dedupe_key: 'a' }, 'unique', /dedupe_key$/],
    [{ debounce: { key: 'a', ms: 5, max_ms: 1 } }, 'debounce.max_ms', /5/],
    [{ children_timeout_ms: 5 }, 'children_timeout_ms', /requires children/],
    [{ children: [LATER, { ...LATER, queue: 'unknown' }] }, 'children[1].queue', /not served/],
    [{ children: [{ ...LATER, unique: { key: 'a' } }] }, 'children[0].unique', /child/],
  ])('rejects %j and stores nothing', async (options, field, problem) => {
    const before = (await jobs.stats()).submitted;
    const { status, body } = await service.post<ErrorDto>('/jobs/batch', { jobs: [LATER, { work_ms: 0, ...options }] });
    expect([status, body.fields]).toEqual([400, { [`jobs[1].${field}`]: expect.stringMatching(problem) }]);
    expect((await jobs.stats()).submitted).toBe(before);
  });
}
