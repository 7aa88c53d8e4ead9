import { describe, expect, it } from '@jest/globals';
import { mkdirSync, readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import type { JobPageDto } from 'orchd/api';
import { Guide } from '../harness/guide.js';
import { describeWith, eventually, JobClient, ServiceFixture, type ServiceProcess } from '../harness/index.js';
import { REDIS, RedisFixture } from '../harness/redis.js';

const MAIN = join(import.meta.dirname, '../../dist/service/main.js');
const guide = new Guide('operations/production.md');
const orchd = new ServiceFixture();

/** Runs a command line of the manual. The service replaces the shell, so that it receives the test's signals. */
function shell(line: string, cwd: string): ServiceProcess {
  const define = 'orchd() { case $1 in --*) exec "$NODE" "$MAIN" --port 0 "$@";; *) "$NODE" "$MAIN" "$@";; esac; }';
  return orchd.launchBare({ command: ['sh', '-c', `${define}; ${line}`], flags: [], cwd, env: { NODE: process.execPath, MAIN } });
}

function filesIn(directory: string): [string, string][] {
  return readdirSync(directory, { withFileTypes: true })
    .filter((entry) => entry.isFile())
    .map(({ name }) => [name, readFileSync(join(directory, name), 'base64')]);
}

describe('restoring a backup', () => {
  it.each(['missing', 'empty'])('restores the jobs if the target is %s, and rejects the target once it is used', async (target) => {
    const section = guide.section('Backups');
    const cwd = orchd.folder();
    const restore = () => shell(section.quote(/^ {4}(.*--data-dir.*)$/m), cwd).ready();
    const source = await orchd.start({ storage: 'wal', dataDir: join(cwd, 'data') });
    const id = await new JobClient(source).accepted({ work_ms: 1 });
    expect(await shell(section.quote(/^ {4}(orchd backup data.*)$/m), cwd).exited).toMatchObject({ code: 0 });
    await source.stop();
    const backup = filesIn(join(cwd, 'backup'));

    if (target === 'empty') mkdirSync(join(cwd, 'restored'));
    const restored = await restore();
    expect((await restored.call<JobPageDto>('GET', '/jobs')).body.jobs).toMatchObject([{ id }]);
    await new JobClient(restored).accepted({ work_ms: 1 });
    await restored.stop();

    const used = filesIn(join(cwd, 'restored'));
    await expect(restore()).rejects.toThrow(/restored.*empty/);
    expect(filesIn(join(cwd, 'restored'))).toEqual(used);
    expect(filesIn(join(cwd, 'backup'))).toEqual(backup);
  });
});

describe('scaling workers to zero', () => {
  it('keeps a worker while the only job is running', async () => {
    const advice = new Guide('reference/metrics.md').section('Scaling to zero').quote(/scale workers to zero ([^.]+)/);
    const service = await orchd.start({ storage: 'memory', flags: ['--remote-types', 'export'] });
    await service.post('/jobs', { type: 'export' });
    expect((await service.post('/work/claim', { lease_ms: 600_000 })).body).toMatchObject({ jobs: [{ type: 'export' }] });
    const { body } = await service.call<string>('GET', '/metrics');
    const demand = Array.from(body.matchAll(/^orchd_queue_jobs\{.*state="(\w+)"\} (\d+)$/gm))
      .filter(([, state]) => advice.includes(`\`${state}\``))
      .reduce((sum, [, , count]) => sum + Number(count), 0);
    expect(demand).toBe(1);
  });
});

describeWith([REDIS], 'health checks', () => {
  const redis = new RedisFixture();

  it("the image's check waits for the storage to open, and no advised check fails in an outage", async () => {
    const command = JSON.parse(new Guide('../Dockerfile').quote(/^HEALTHCHECK [^]*?CMD (.*)$/m)) as string[];
    const routes = [/ECS:\*\* Use `(.*?)`/, /Terminus:\*\* Use `(.*?)`/].map((advice) =>
      new Guide('reference/deployments.md').section('Health checks').quote(advice),
    );
    await redis.server.kill();
    const flags = ['--port', '0', '--storage', 'redis', '--redis-url', redis.server.url, '--api-token', 'the-check-has-no-token'];
    const service = await orchd.launchBare({ flags }).listening();
    const env = { PATH: process.env.PATH, ORCHD_PORT: String(service.port) };
    const exitCode = async () => (await orchd.launchBare({ command, flags: [], env }).exited).code;
    const untilUnready = (state: string) =>
      eventually(`an unwritable storage that is ${state}`, async () => {
        const { body } = await service.call<{ error: { storage?: { state: string } } }>('GET', '/readyz');
        return body.error.storage?.state === state;
      });
    expect(await exitCode()).toBe(1);

    await redis.server.begin();
    await service.ready();
    expect(await exitCode()).toBe(0);

    await redis.server.kill();
    await untilUnready('open');
    expect(await exitCode()).toBe(0);
    for (const route of routes) expect(await service.call('GET', route)).toMatchObject({ status: 200 });

    await redis.server.begin();
    await redis.server.do('CONFIG', 'SET', 'maxmemory', 1);
    await untilUnready('full');
    expect(await exitCode()).toBe(0);

    await service.kill();
    expect(await exitCode()).toBe(1);
  });
});
