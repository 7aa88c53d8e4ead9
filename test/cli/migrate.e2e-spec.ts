import { beforeAll, describe, expect, it } from '@jest/globals';
import { cpSync, existsSync } from 'node:fs';
import { join } from 'node:path';
import { describeWith, eventually, JobClient, listAll, ServiceFixture, type JobView, type ServiceProcess } from '../harness/index.js';
import { REDIS, RedisFixture } from '../harness/redis.js';

const API = ['--role', 'api'];
/** More jobs than one call to the target can move. */
const WAITING = 400;
const original = new ServiceFixture('file');
const orchd = new ServiceFixture();
let used: string;
/** The jobs of the WAL, as the API returned them. */
let before: ReadonlyMap<string, JobView>;

/** Creates a WAL as kill -9 leaves it, with one running job, one job in each final state, and many waiting jobs. */
beforeAll(async () => {
  used = original.folder();
  const service = await original.start({ dataDir: used, flags: ['--workers', '4', '--hb-timeout-ms', '60000'] });
  const jobs = new JobClient(service);
  const done = await jobs.accepted({ id: 'done', work_ms: 1, dedupe_key: 'of done' });
  await jobs.reached(done, 'done');
  await jobs.accepted({ id: 'dead', fail_prob: 1, max_attempts: 1 });
  await jobs.reached('dead', 'dead');
  await jobs.accepted({ id: 'later', work_ms: 1, delay_ms: 3_600_000, priority: 7 });
  await jobs.accepted({ id: 'running', work_ms: 1, hang_prob: 1, dedupe_key: 'of running' });
  await jobs.reached('running', 'active');
  const batch = Array.from({ length: WAITING }, (_, n) => ({ id: `waiting-${n}`, work_ms: 0, delay_ms: 60_000_000 + n }));
  expect((await service.post('/jobs/batch', { jobs: batch })).status).toBe(201);
  expect((await service.post('/queues/held/pause')).status).toBe(200);
  const shown = await listAll(service);
  await service.kill();
  before = new Map(shown.map((job) => [job.id, job]));
});

function usedLog(): string {
  const dataDir = orchd.folder();
  cpSync(used, dataDir, { recursive: true });
  return dataDir;
}

async function migrate(...args: string[]): Promise<ServiceProcess & { code: number | null }> {
  const process = orchd.launchBare({ flags: ['migrate', ...args] });
  return Object.assign(process, { code: (await process.exited).code });
}

describeWith([REDIS], 'orchd migrate from a WAL to Redis', () => {
  const redis = new RedisFixture();
  let namespaces = 0;
  const target = () => ['--to', `redis:${redis.server.url}`, '--redis-prefix', `moved-${++namespaces}`];
  const onRedis = (to: readonly string[]) => ['--redis-url', redis.server.url, '--redis-prefix', to.at(-1)!];

  it('moves every job unchanged, requeues the running one, and lets orchd on Redis continue with all of them', async () => {
    const dataDir = usedLog();
    const to = target();
    const moved = await migrate('--from', `wal:${dataDir}`, ...to);
    // The command prints its progress if it takes more than a second.
    // Progress depends on timing, and the temporary directory may be in memory.
    const incidental = /^orchd: (\d+ of \d+ jobs|reading the source|The disk does not sync.*)\n/gm;
    expect({ code: moved.code, stderr: moved.stderr.replace(incidental, '') }).toEqual({
      code: 0,
      stderr: 'orchd: Redis has no append-only file, so restarting it loses jobs\n',
    });
    expect(moved.stdout).toContain(`${before.size} jobs, ${before.size} moved, 0 already present; durability memory\n`);

    const service = await orchd.start({ storage: 'redis', flags: [...API, ...onRedis(to)] });
    const after = await listAll(service);
    expect(after.map(({ id }) => id).sort()).toEqual([...before.keys()].sort());
    for (const job of after) {
      // The reason for a wait is not stored, and this service has no workers.
      if (job.id !== 'running') expect({ ...job, waiting: null }).toEqual({ ...before.get(job.id), waiting: null });
    }
    const running = await new JobClient(service).get('running');
    expect(running).toMatchObject({ state: 'ready', starts: 1, requeues: 1, attempts: 0, error: { code: 'lease_expired' } });
    expect(running.epoch).toBeGreaterThan(before.get('running')!.epoch);
    const again = await service.post<JobView>('/jobs', { id: 'done', work_ms: 1, dedupe_key: 'of done' });
    expect(again).toMatchObject({ status: 200, body: { id: 'done', state: 'done' } });
    const held = { queue: 'held', paused: true, ready: 0, active: 0 };
    expect((await service.call('GET', '/queues')).body).toMatchObject({ queues: [{ queue: 'default', paused: false }, held] });
    expect((await service.post('/jobs/running/cancel')).status).toBe(200);
    expect((await service.post('/jobs/dead/retry')).status).toBe(200);
    await service.stop();
    const worker = await orchd.start({ storage: 'redis', flags: onRedis(to) });
    expect(await new JobClient(worker).reached('dead', 'dead')).toMatchObject({ attempts: 1 });
  });

  it('is advised by a service that starts without the jobs, with a command that moves them', async () => {
    const flags = [...API, ...onRedis(target()), '--data-dir', usedLog()];
    const service = await orchd.start({ storage: 'redis', flags });
    const advice = () => /unfinished jobs.* run: orchd migrate ([^"\n]+)/.exec(service.stdout + service.stderr)?.[1];
    await eventually('the warning', () => advice() !== undefined);
    for (let i = 0; i < 2; i++) expect((await migrate(...advice()!.split(' '))).code).toBe(0);
    expect(await listAll(service)).toHaveLength(before.size);
  });

  it('copies the remaining jobs after a kill -9, and none twice', async () => {
    const dataDir = usedLog();
    const to = target();
    const first = orchd.launchBare({ flags: ['migrate', '--from', `wal:${dataDir}`, ...to] });
    await eventually('the folder to be marked', () => existsSync(join(dataDir, 'MIGRATED')));
    await first.kill();
    expect((await migrate('--from', `wal:${dataDir}`, ...to)).code).toBe(0);
    const again = await migrate('--from', `wal:${dataDir}`, ...to);
    expect(again.stdout).toContain(`${before.size} jobs, 0 moved, ${before.size} already present`);
    const service = await orchd.start({ storage: 'redis', flags: [...API, ...onRedis(to)] });
    expect((await listAll(service)).map(({ id }) => id).sort()).toEqual([...before.keys()].sort());
  });

  it('marks the data directory, so that orchd exits with code 78 and one clear line unless it is forced', async () => {
    const dataDir = usedLog();
    await migrate('--from', `wal:${dataDir}`, ...target());
    const refused = orchd.launch({ dataDir });
    expect(await refused.exited).toEqual({ code: 78, signal: null });
    expect(refused.stderr).toMatch(
      /^orchd: .* is marked MIGRATED: its jobs were moved to redis:.*would run again.*orchd migrate --from redis:.*\n$/,
    );
    const forced = await orchd.start({ dataDir, flags: [...API, '--force'] });
    expect(await listAll(forced)).toHaveLength(before.size);
  });

  it('exits with code 75 if a running orchd has the WAL open, and changes neither storage', async () => {
    const dataDir = usedLog();
    await orchd.start({ dataDir, flags: API });
    const to = target();
    const refused = await migrate('--from', `wal:${dataDir}`, ...to);
    expect(refused.code).toBe(75);
    expect(refused.stderr).toMatch(
      /^orchd: .* is in use by another orchd \(pid \d+\)\. Stop the application that uses it, and then run the command again\.\n$/,
    );
    expect(existsSync(join(dataDir, 'MIGRATED'))).toBe(false);
    expect(await redis.server.do('KEYS', `{${to.at(-1)!}}*`)).toEqual([]);
  });
});

describe('orchd migrate', () => {
  it('reports the schedules that it has moved', async () => {
    const [from, to] = [orchd.folder(), orchd.folder()];
    const service = await orchd.start({ dataDir: from, flags: API });
    for (const name of ['first', 'second'])
      await service.call('PUT', `/schedules/${name}`, { json: { type: 'simulated', cron: '0 3 1 1 *' } });
    await service.stop();
    const moved = await migrate('--from', `wal:${from}`, '--to', `wal:${to}`);
    expect(moved.stdout).toMatch(/: 0 jobs, 0 moved, .*\n2 schedules moved\n$/);
    expect((await migrate('--from', `wal:${from}`, '--to', `wal:${to}`)).stdout).not.toContain('schedule');
  });

  it("advises stopping the application that uses the target's directory", async () => {
    const to = orchd.folder();
    await orchd.start({ dataDir: to, flags: API });
    const { code, stderr } = await migrate('--from', `wal:${usedLog()}`, '--to', `wal:${to}`);
    expect({ code, stderr }).toEqual({ code: 75, stderr: expect.stringMatching(`${to} is in use .* Stop the application`) });
  });

  it('exits with code 74 if Redis is unreachable, and does not mark the data directory', async () => {
    const dataDir = usedLog();
    const refused = await migrate('--from', `wal:${dataDir}`, '--to', 'redis://127.0.0.1:1');
    expect(refused.code).toBe(74);
    expect(refused.stderr).toContain('ECONNREFUSED');
    expect(existsSync(join(dataDir, 'MIGRATED'))).toBe(false);
  });

  it('rejects invalid arguments, and prints its help', async () => {
    const wrong = await migrate('--from', 'redis://a', '--to', 'memory:', '--nonsense');
    expect([wrong.code, wrong.stderr.trimEnd().split('\n').length]).toEqual([78, 1]);
    const help = await migrate('--help');
    expect([help.code, help.stderr]).toEqual([0, '']);
    expect(help.stdout).toContain('--from wal:DIR --to redis:URL');
  });
});
