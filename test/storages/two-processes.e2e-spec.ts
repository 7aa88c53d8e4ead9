import { describe, expect, it } from '@jest/globals';
import { writeFileSync } from 'node:fs';
import { hostname } from 'node:os';
import { join } from 'node:path';
import { describeWith, eventually, listAll, ServiceFixture, statsOf, type ServiceProcess } from '../harness/index.js';
import { container, CONTAINERS } from '../harness/container.js';
import { digests } from '../harness/digests.js';
import { JobClient } from '../harness/job-client.js';
import { NO_ADDON } from '../harness/no-addon.js';

const OCCUPIED = { code: 75, signal: null };
const orchd = new ServiceFixture();

async function expectOccupied(service: ServiceProcess, holder = /pid \d+/): Promise<void> {
  expect(await service.exited).toEqual(OCCUPIED);
  expect(service.stderr).toMatch(
    new RegExp(
      `^orchd: .* is in use by another orchd \\(${holder.source}\\)\\. To run several processes, start all of them with --share-data-dir or the option shareDataDir, or use Redis or PostgreSQL\\.\n$`,
    ),
  );
}

/** Starts a service that runs a job, and that writes nothing until it is allowed to continue. */
async function stoodStill(dataDir: string): Promise<{ service: ServiceProcess; id: string }> {
  const service = await orchd.start({ dataDir });
  const jobs = new JobClient(service);
  const id = await jobs.accepted({ work_ms: 1000 });
  await jobs.reached(id, 'active');
  await service.freeze();
  return { service, id };
}

describe('a second process on the same data directory', () => {
  it('waits, alive but not ready, logs that once, and takes over when the first process exits', async () => {
    const dataDir = orchd.folder();
    const { service: first, id } = await stoodStill(dataDir);
    const before = digests(dataDir);
    const second = await orchd.launch({ dataDir }).listening();
    const message = `waiting for the data directory, held by pid ${first.pid}`;
    await eventually('the wait', async () => JSON.stringify(await second.call('GET', '/readyz')).includes(message));
    expect(await second.call('GET', '/readyz')).toMatchObject({
      status: 503,
      body: { details: { storage: { state: 'opening', message } } },
    });
    expect((await second.call('GET', '/healthz')).status).toBe(200);
    const refusal = { status: 503, body: { code: 'starting' }, headers: { 'retry-after': '1' } };
    expect(await second.post('/jobs', { work_ms: 1 })).toMatchObject(refusal);
    expect(digests(dataDir)).toEqual(before);
    await first.kill();
    await second.ready();
    expect(await new JobClient(second).reached(id, 'done')).toMatchObject({ starts: 2, requeues: 1 });
    expect(second.log.filter(({ msg }) => msg.includes('waiting'))).toEqual([
      expect.objectContaining({ msg: expect.stringContaining('Redis') }),
    ]);
  });

  it('exits at once if it receives a signal while it waits', async () => {
    const dataDir = orchd.folder();
    await orchd.start({ dataDir });
    const second = await orchd.launch({ dataDir }).listening();
    await eventually('the wait', () => second.log.some(({ msg }) => msg.includes('waiting')));
    expect(await second.stop()).toEqual({ code: 0, signal: null });
  });

  it('exits with code 75 and changes nothing if it may not wait, even while the first process is frozen with a job', async () => {
    const dataDir = orchd.folder();
    const { service, id } = await stoodStill(dataDir);
    const before = digests(dataDir);
    await expectOccupied(orchd.launch({ dataDir, flags: ['--lock-wait', '0'] }));
    await expectOccupied(orchd.launch({ dataDir, flags: ['--lock-wait', '0', '--fsync', 'never', '--role', 'api'] }));
    expect(digests(dataDir)).toEqual(before);
    service.signal('SIGCONT');
    expect(await new JobClient(service).reached(id, 'done')).toMatchObject({ starts: 1, requeues: 0 });
  });

  it('gets the lock as soon as the first process is killed', async () => {
    const dataDir = orchd.folder();
    const { service, id } = await stoodStill(dataDir);
    await service.kill();
    const second = await orchd.start({ dataDir });
    expect(await new JobClient(second).reached(id, 'done')).toMatchObject({ starts: 2, requeues: 1 });
  });

  it('gets a lock that nobody holds, whether the LOCK file contains the pid of a live process or garbage', async () => {
    const dataDir = orchd.folder();
    for (const line of [`boot 1 pid ${process.pid}`, 'nonsense', '']) {
      const service = await orchd.start({ dataDir });
      await new JobClient(service).accepted({ work_ms: 1 });
      await service.kill();
      writeFileSync(join(dataDir, 'LOCK'), line.padEnd(63) + '\n');
    }
    const last = await orchd.start({ dataDir });
    expect(await listAll(last)).toHaveLength(3);
  });

  it('never shares it: if several start at once after a kill, one comes up and the others exit with code 75', async () => {
    const dataDir = orchd.folder();
    await (await orchd.start({ dataDir })).kill();
    const services = Array.from({ length: 4 }, () => orchd.launch({ dataDir, flags: ['--lock-wait', '0'] }));
    const codes: (number | null)[] = [];
    for (const service of services) void service.exited.then(({ code }) => codes.push(code));
    await eventually('all but one to end', () => codes.length === services.length - 1);
    expect(codes).toEqual([75, 75, 75]);
    const up = services.find(({ stderr }) => stderr === '')!;
    await up.ready();
    expect(await statsOf(up)).toMatchObject({ jobs: 0 });
  });
});

describeWith(CONTAINERS, 'a second process in another container', () => {
  it.each([
    ['with the addon', []],
    ['without it', NO_ADDON],
  ])('also exits with code 75 and changes nothing, because the file system holds the lock (%s)', async (_, nodeFlags) => {
    const dataDir = orchd.folder();
    const { service } = await stoodStill(dataDir);
    const before = digests(dataDir);
    const mountedAt = orchd.folder();
    const wrapper = container(dataDir, mountedAt, '--net');
    const second = orchd.launch({
      dataDir: mountedAt,
      wrapper,
      nodeFlags,
      flags: ['--lock-wait', '0', '--host', '0.0.0.0', '--open-hosts', '*'],
    });
    await expectOccupied(second, new RegExp(`pid ${service.pid} on ${hostname()}`));
    expect(digests(dataDir)).toEqual(before);
    service.signal('SIGCONT');
  });
});
