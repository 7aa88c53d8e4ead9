import { describe, expect, it, jest } from '@jest/globals';
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import type { JobPageDto, StatsDto } from 'orchd/api';
import { Guide } from '../harness/guide.js';
import { command, describeWith, eventually, JobClient, ROOT, ServiceFixture, type ServiceProcess } from '../harness/index.js';
import { REDIS, RedisFixture } from '../harness/redis.js';
import { SegmentFile } from '../harness/segment-file.js';
import { SmallDisk } from '../harness/small-disk.js';

jest.setTimeout(300_000);

const WORKSPACE = join(import.meta.dirname, '../..');
const MAIN = join(WORKSPACE, 'dist/service/main.js');
const HOUR_MS = 3_600_000;
const REMOTE_MAIL = ['--remote-types', 'mail.send'];
const guide = new Guide('operations/troubleshooting.md');
const orchd = new ServiceFixture();

/** Runs command lines of the manual. A service takes a free port and replaces the shell, so that it receives the test's signals. */
function shell(lines: string, env: NodeJS.ProcessEnv, cwd?: string): ServiceProcess {
  const define = 'orchd() { case $1 in --*) exec "$NODE" "$MAIN" --port 0 "$@";; *) "$NODE" "$MAIN" "$@";; esac; }';
  return orchd.launchBare({ command: ['sh', '-c', `${define}; ${lines}`], flags: [], cwd, env: { NODE: process.execPath, MAIN, ...env } });
}

/** Runs a command against the service, and resolves with all that it printed. Each placeholder, such as `ID`, is replaced by its value. */
async function outputOf(line: string, service: ServiceProcess, placeholders: Record<string, string> = {}): Promise<string> {
  const filled = line.replace(/\b[A-Z]+\b/g, (word) => placeholders[word] ?? word);
  const child = shell(filled, { ORCHD_URL: service.url });
  await child.exited;
  return child.stdout + child.stderr;
}

/** Expects each line of the section's sample output to appear in the real output. */
function expectSample(output: string, section: Guide): void {
  for (const line of section.source(0, 'text').trim().split('\n')) expect(output).toContain(line);
}

/** Returns the flags of a service whose handler for `mail.send` has this body. */
function mailHandler(body: string): string[] {
  const directory = orchd.folder();
  writeFileSync(join(directory, 'mail.mjs'), `export const type = 'mail.send'; export async function handle(job, ctx) { ${body} }`);
  return ['--handlers', directory];
}

describe('a job does not start', () => {
  const section = guide.section('Jobs are stuck waiting, and are not processed');
  const show = section.source(0, 'sh');

  it('shows that the queue is paused, and the advised command starts the job', async () => {
    const service = await orchd.start({ storage: 'memory', flags: ['--queues', 'mail'] });
    const jobs = new JobClient(service);
    await service.post('/queues/mail/pause');
    const ID = await jobs.accepted({ queue: 'mail', work_ms: 1 });
    expectSample(await outputOf(show, service, { ID }), section);

    await outputOf(section.quote(/A paused queue +\|[^`]*`([^`]+)`/), service, { QUEUE: 'mail' });
    await jobs.reached(ID, 'done');
  });

  it('shows that the job is not due, and the advised command starts the job', async () => {
    const service = await orchd.start({ storage: 'memory' });
    const jobs = new JobClient(service);
    const ID = await jobs.accepted({ work_ms: 1, delay_ms: HOUR_MS });
    expect(await outputOf(show, service, { ID })).toMatch(/^why +Waiting for its scheduled time/m);

    await outputOf(section.quote(/Its scheduled time[^`]*`([^`]+)`/), service, { ID });
    await jobs.reached(ID, 'done');
  });

  it.each([
    ['a free worker', ['--workers', '1'], {}, 'Waiting for a free worker'],
    ["its queue's limit", ['--max-active', 'default:1'], {}, 'The queue default runs at most 1 at a time'],
    ['its group', [], { group: { key: 'acme', limit: 1 } }, 'Waiting for a slot in acme'],
  ])('shows that the job waits for %s', async (_, flags, fields, why) => {
    const service = await orchd.start({ storage: 'memory', flags });
    const jobs = new JobClient(service);
    await jobs.reached(await jobs.accepted({ work_ms: HOUR_MS, ...fields }), 'active');
    const ID = await jobs.accepted({ work_ms: 1, ...fields });
    await eventually(why, async () => (await outputOf(show, service, { ID })).includes(`why       ${why}`));
    await service.kill();
  });

  it.each([
    ['a signal', "await ctx.waitForSignal('approval');", 'Waiting for the signal approval'],
    ['its children', `await ctx.children('parts', [{ type: 'mail.send', delayMs: ${HOUR_MS} }]);`, 'Waiting for its children'],
  ])('shows that the job waits for %s', async (_, body, why) => {
    const service = await orchd.start({ storage: 'memory', flags: mailHandler(body) });
    const jobs = new JobClient(service);
    const ID = await jobs.accepted({ type: 'mail.send' });
    await jobs.reached(ID, 'delayed');
    expect(await outputOf(show, service, { ID })).toContain(`why       ${why}`);
  });

  it('shows the type whose handler a deploy has removed, and the job runs once the handler is back', async () => {
    const wal = { storage: 'wal', dataDir: orchd.folder() };
    const handler = mailHandler('');
    const before = await orchd.start({ ...wal, flags: [...handler, '--role', 'api'] });
    const ID = await new JobClient(before).accepted({ type: 'mail.send' });
    await before.stop();

    const without = await orchd.start(wal);
    expectSample(await outputOf(show, without, { ID }), guide.section('Jobs that no worker runs'));
    await without.stop();

    const repaired = await orchd.start({ ...wal, flags: handler });
    expect(await new JobClient(repaired).reached(ID, 'done')).toMatchObject({ starts: 1 });
  });
});

it('shows the error of a dead job, and the advised command runs the job after the fix', async () => {
  const section = guide.section('A job is dead: dead letters and their errors');
  const fixed = join(orchd.folder(), 'fixed');
  const service = await orchd.start({
    storage: 'memory',
    flags: mailHandler(`await (await import('node:fs/promises')).stat('${fixed}');`),
  });
  const jobs = new JobClient(service);
  const ID = await jobs.accepted({ type: 'mail.send', max_attempts: 1 });
  await jobs.reached(ID, 'dead');
  expect(await outputOf(section.quote(/`(orchd jobs show[^`]+)`/), service, { ID })).toMatch(/^error .*ENOENT/m);
  writeFileSync(fixed, '');
  await outputOf(section.quote(/`(orchd jobs retry[^`]+)`/), service, { ID });
  await jobs.reached(ID, 'done');
});

it('lists a job that never finishes, and the advised commands free its worker and run it again', async () => {
  const section = guide.section('A job never finishes, and is stuck active');
  const hangOnce = 'if (job.payload && ctx.epoch === 1) await new Promise(() => setInterval(() => {}, 1000));';
  const service = await orchd.start({ storage: 'memory', flags: ['--workers', '1', ...mailHandler(hangOnce)] });
  const jobs = new JobClient(service);
  const ID = await jobs.accepted({ type: 'mail.send', payload: true });
  await jobs.reached(ID, 'active');
  const waiting = await jobs.accepted({ type: 'mail.send' });
  const listed = await outputOf(section.source(0, 'sh'), service);
  expect(listed).toContain(ID);
  expect(listed).not.toContain(waiting);
  expect(await service.call('GET', '/readyz')).toMatchObject({ status: 200 });

  await outputOf(section.source(1, 'sh'), service, { ID });
  await jobs.reached(ID, 'cancelled');
  await jobs.reached(waiting, 'done');
  await outputOf(section.quote(/`(orchd jobs retry[^`]+)`/), service, { ID });
  await jobs.reached(ID, 'done');
});

describe('a job ran twice', () => {
  const section = guide.section('A job ran twice, or stalled and was repeated');

  it('shows that the process of the first run died', async () => {
    const wal = { storage: 'wal', dataDir: orchd.folder(), flags: mailHandler('await new Promise(() => setInterval(() => {}, 1000));') };
    const killed = await orchd.start(wal);
    const ID = await new JobClient(killed).accepted({ type: 'mail.send' });
    await new JobClient(killed).reached(ID, 'active');
    // The log is written in order, so the claim is on disk once a later job is acknowledged.
    await new JobClient(killed).accepted({ work_ms: 1, delay_ms: HOUR_MS });
    await killed.kill();

    const service = await orchd.start(wal);
    expect(await new JobClient(service).reached(ID, 'active')).toMatchObject({ starts: 2 });
    expectSample(await outputOf(section.source(0, 'sh'), service, { ID }), section);
  });

  it('shows that a shutdown released the job, and which process runs it now', async () => {
    const handler = mailHandler('await new Promise(() => setInterval(() => {}, 1000));');
    const wal = { storage: 'wal', dataDir: orchd.folder(), flags: [...handler, '--shutdown-grace-ms', '100'] };
    const replaced = await orchd.start(wal);
    const ID = await new JobClient(replaced).accepted({ type: 'mail.send' });
    await new JobClient(replaced).reached(ID, 'active');
    await replaced.stop();

    const service = await orchd.start(wal);
    await new JobClient(service).reached(ID, 'active');
    const output = await outputOf(section.source(0, 'sh'), service, { ID });
    expect(output).toMatch(new RegExp(`^attempts +0 .*\\nreleases +1 for a shutdown.*\\nowner .*\\.${service.pid}\\.`, 'm'));
  });

  it('lists both jobs of a request that was sent twice, and no other job', async () => {
    const service = await orchd.start({ storage: 'memory', flags: REMOTE_MAIL });
    const enqueue = (order: number) => new JobClient(service).accepted({ type: 'mail.send', payload: { order } });
    const [first, second, other] = await Promise.all([enqueue(4711), enqueue(4711), enqueue(4712)]);
    const output = await outputOf(section.source(1, 'sh'), service);
    expect(output).toContain(first);
    expect(output).toContain(second);
    expect(output).not.toContain(other);
  });
});

describe('a job has disappeared', () => {
  const audit = guide.section('A job has disappeared').source(0, 'sh');

  it('shows the call that deleted the job, and the filter of a bulk deletion', async () => {
    const service = await orchd.start({ storage: 'memory', flags: REMOTE_MAIL });
    for (const id of ['a7', 'a8']) await new JobClient(service).accepted({ id, type: 'mail.send' });
    await service.post('/jobs/a7/delete');
    await service.post('/bulk/delete?type=mail.send');
    expect(await outputOf('orchd jobs show a7', service)).toContain('there is no such job');

    const output = await outputOf(audit, service);
    expect(output).toMatch(/POST \/jobs\/a7\/delete +1 +mail\.send/);
    expect(output).toMatch(/POST \/bulk\/delete +1 .*"type":"mail\.send"/);
  });

  it('shows no change if the job was removed when it finished', async () => {
    const service = await orchd.start({ storage: 'memory' });
    const id = await new JobClient(service).accepted({ work_ms: 1, remove_on_done: true });
    await eventually('the job to disappear', async () => (await service.call('GET', `/jobs/${id}`)).status === 404);
    expect(await outputOf(audit, service)).toContain('No changes have been recorded');
  });
});

describe('a schedule did not run', () => {
  const section = guide.section('A schedule did not run');
  const show = section.source(0, 'sh');
  const NAME = 'digest';

  it('shows that the schedule is paused, and the advised command resumes it', async () => {
    const service = await orchd.start({ storage: 'memory', flags: REMOTE_MAIL });
    await service.call('PUT', `/schedules/${NAME}`, { json: { type: 'mail.send', cron: '0 3 * * *' } });
    await service.post(`/schedules/${NAME}/pause`);
    expectSample(await outputOf(show, service, { NAME }), section);

    await outputOf(section.quote(/is paused +\|[^`]*`([^`]+)`/), service, { NAME });
    expect(await outputOf(show, service, { NAME })).toMatch(/^next +\S+T03:00:00/m);
  });

  it('shows the time zone and the next run', async () => {
    const service = await orchd.start({ storage: 'memory', flags: REMOTE_MAIL });
    await service.call('PUT', `/schedules/${NAME}`, { json: { type: 'mail.send', cron: '0 3 * * *', time_zone: 'Asia/Tokyo' } });
    expect(await outputOf(show, service, { NAME })).toMatch(/^when .*Asia\/Tokyo[^]*^next +\S+T18:00:00/m);
  });

  it('shows a run that has not finished', async () => {
    const service = await orchd.start({ storage: 'memory', flags: mailHandler('') });
    await service.post('/queues/default/pause');
    await service.call('PUT', `/schedules/${NAME}`, { json: { type: 'mail.send', every_ms: 1000, max_runs: 1 } });
    await eventually('a ready run', async () => /^run +\S+, ready$/m.test(await outputOf(show, service, { NAME })));
  });

  it('shows that the run is dead, and the advised command prints its error', async () => {
    const service = await orchd.start({ storage: 'memory', flags: mailHandler("throw new Error('SMTP 535');") });
    await service.call('PUT', `/schedules/${NAME}`, { json: { type: 'mail.send', every_ms: 1000, max_runs: 1, max_attempts: 1 } });
    await eventually('a dead job', async () => (await service.call<JobPageDto>('GET', '/jobs?state=dead')).body.jobs.length > 0);
    expect(await outputOf(show, service, { NAME })).toMatch(/^run +\S+, dead$/m);
    expect(await outputOf(section.quote(/A dead run[^`]*`([^`]+)`/), service)).toContain('SMTP 535');
  });
});

describe('an enqueue is rejected', () => {
  const section = guide.section('An enqueue is rejected');
  const enqueue = section.source(0, 'sh');

  it('shows that the type has no handler', async () => {
    expectSample(await outputOf(enqueue, await orchd.start({ storage: 'memory' })), section);
  });

  it('shows the scope that the token lacks', async () => {
    const token = 'not-a-word-of-any-language';
    const service = await orchd.start({ storage: 'memory', flags: [...REMOTE_MAIL, '--api-token', `viewer:read:${token}`] });
    expect(await outputOf(`export ORCHD_API_TOKEN=${token}; ${enqueue}`, service)).toMatch(/^orchd: .*enqueue/);
  });

  it('shows that a different request has used the key', async () => {
    const service = await orchd.start({ storage: 'memory', flags: REMOTE_MAIL });
    await outputOf(enqueue.replace('ada@', 'grace@'), service);
    expect(await outputOf(enqueue, service)).toMatch(/^orchd: .*different/);
  });
});

describe('the process does not exit', () => {
  const list = guide.section('The process or a test hangs, and does not exit').source(0, 'sh');
  const listed = (service: ServiceProcess, row: RegExp) => eventually(String(row), async () => row.test(await outputOf(list, service)));

  it('shows a service that waits for its running job, and a second signal stops it', async () => {
    const service = await orchd.start({ storage: 'wal', flags: ['--shutdown-grace-ms', '10m'] });
    const jobs = new JobClient(service);
    await jobs.reached(await jobs.accepted({ work_ms: 600_000 }), 'active');
    service.signal('SIGTERM');
    await listed(service, new RegExp(`\\.${service.pid}\\.\\S+ +draining +1 `));
    expect(await service.stop()).toMatchObject({ code: 0 });
  });

  it('shows an application that has not closed its queue, which exits once it does', async () => {
    const service = await orchd.start({ storage: 'memory', flags: REMOTE_MAIL });
    const script = `
      import { createQueue, defineJob } from 'orchd';
      const handlers = [defineJob('mail.send').handler(() => {})];
      const queue = await createQueue({ storage: 'remote', remoteUrl: '${service.url}', owner: 'script', handlers });
      process.on('SIGTERM', () => queue.close());
      console.log(JSON.stringify({ msg: 'the last line' }));`;
    const application = orchd.launchBare({ command: [process.execPath, '--input-type=module', '-e', script], flags: [], cwd: WORKSPACE });
    await application.logged(({ msg }) => msg === 'the last line');
    await listed(service, /^script +alive +0 /m);

    expect(await application.stop()).toMatchObject({ code: 0 });
    expect(await outputOf(list, service)).not.toMatch(/^script /m);
  });
});

describeWith([REDIS], 'the server is down', () => {
  const redis = new RedisFixture('--appendonly', 'yes', '--appendfsync', 'always');

  it('shows the connection error, and a job that finishes in the outage is done after one run', async () => {
    const queues = guide.section('Redis or PostgreSQL is down, or the connection is lost').source(0, 'sh');
    const gate = join(orchd.folder(), 'gate');
    const wait = `while (!(await import('node:fs')).existsSync('${gate}')) await new Promise((resolve) => setTimeout(resolve, 50));`;
    const flags = ['--port', '0', '--storage', 'redis', '--redis-url', redis.server.url, ...mailHandler(wait)];
    const service = await orchd.launchBare({ flags }).ready();
    const jobs = new JobClient(service);
    const id = await jobs.accepted({ type: 'mail.send' });
    await jobs.reached(id, 'active');

    await redis.server.kill();
    writeFileSync(gate, '');
    expect(await outputOf(queues, service)).toMatch(/^orchd: .*redis/i);
    for (const path of ['/readyz', '/stats']) expect((await service.call('GET', path)).status).toBe(503);
    await redis.server.begin();
    await eventually('the reconnection', async () => (await service.call('GET', '/readyz')).status === 200);
    expect(await jobs.reached(id, 'done')).toMatchObject({ starts: 1 });
  });
});

describeWith([ROOT, command('mount'), command('curl')], 'a full disk', () => {
  it('shows that the storage is full, and jobs are accepted again once there is room', async () => {
    const disk = new SmallDisk(orchd.folder(), 'tmpfs', 3);
    try {
      const service = await orchd.start({ storage: 'wal', dataDir: disk.folder, flags: REMOTE_MAIL });
      const enqueue = () => service.post<{ code?: string }>('/jobs', { type: 'mail.send', payload: 'x'.repeat(50_000) });
      disk.fill();
      await eventually('a rejected job', async () => (await enqueue()).body.code === 'storage_full');
      expect(await outputOf(guide.section('A full disk').source(0, 'sh'), service)).toContain('"state":"full"');

      disk.free();
      await eventually('an accepted job', async () => (await enqueue()).status === 201);
    } finally {
      disk.unmount();
    }
  });
});

describe('a damaged log', () => {
  it('shows the file and the offset, and the advised commands recover the other jobs', async () => {
    const section = guide.section('A damaged log');
    const cwd = orchd.folder();
    const wal = { storage: 'wal', dataDir: join(cwd, 'data') };
    const before = await orchd.start(wal);
    for (const id of ['first', 'damaged', 'last']) await new JobClient(before).accepted({ id, work_ms: 1, delay_ms: HOUR_MS });
    await before.kill();
    const segment = new SegmentFile(join(wal.dataDir, 'wal-0000000001.log'));
    const { offset } = segment.batches.find(({ lines }) => lines.some((line) => line.includes('"damaged"')))!;
    segment.bytes.write('?', segment.bytes.indexOf('damaged', offset));
    segment.save();
    expect(await orchd.launch(wal).exited).toMatchObject({ code: 65 });

    const verify = shell(section.source(0, 'sh'), {}, cwd);
    expect(await verify.exited).toMatchObject({ code: 65 });
    expect(verify.stdout + verify.stderr).toContain(`wal-0000000001.log, offset ${offset}`);

    const saved = await shell(section.source(1, 'sh'), {}, cwd).ready();
    expect((await saved.call('GET', '/jobs')).body).toMatchObject({ jobs: [{ id: 'first' }, { id: 'last' }] });
  });
});

describeWith([REDIS], 'a cache fills a Redis that evicts keys', () => {
  const redis = new RedisFixture();

  it('is reported as eviction, and not as rejected jobs', async () => {
    await redis.server.do('CONFIG', 'SET', 'maxmemory', '10mb', 'maxmemory-policy', 'volatile-lru');
    for (let page = 0; page < 120; page++) await redis.server.do('SET', `page:${page}`, 'x'.repeat(100_000), 'EX', 3600);
    const service = await orchd.launchBare({ flags: ['--port', '0', '--storage', 'redis', '--redis-url', redis.server.url] }).ready();
    const screen = (await outputOf('orchd top', service)).replaceAll(/\s+/g, ' ');
    expect(screen).toContain('Redis evicts keys that expire');
    expect(screen).not.toMatch(/rejects new jobs|not accepting jobs/);
  });
});

describeWith([REDIS], 'the storage is filling up', () => {
  const redis = new RedisFixture();

  it.each(['wal', 'redis'])('%s reports it in time, and the advised command makes room once it is full', async (storage) => {
    await redis.server.do('CONFIG', 'SET', 'maxmemory', '30mb');
    const where = storage === 'wal' ? ['--data-dir', orchd.folder()] : ['--redis-url', redis.server.url];
    const flags = ['--port', '0', '--storage', storage, ...where, ...mailHandler("throw new Error('no such address');")];
    const service = orchd.launchBare({ flags, env: { NODE_OPTIONS: '--max-old-space-size=120 --max-semi-space-size=2' } });
    await service.ready();
    const enqueue = async () =>
      (await service.post('/jobs', { type: 'mail.send', payload: 'x'.repeat(400_000), max_attempts: 1 })).status < 300;
    const stats = async () => (await service.call<StatsDto>('GET', '/stats')).body;
    const share = async () => {
      if (storage === 'wal') return (await stats()).storage.memory_used_ratio!;
      return Number(/used_memory:(\d+)/.exec(String(await redis.server.do('INFO', 'memory')))![1]) / (30 * 2 ** 20);
    };
    const advice = guide.section('The storage is filling up').source(0, 'sh').trim();

    await eventually('the warning', async () => {
      while ((await share()) < 0.85) expect(await enqueue()).toBe(true);
      return (await stats()).storage.memory_warning?.includes(advice);
    });
    expect(await outputOf('orchd top', service)).toContain('The storage is filling up');
    expect((await service.call('GET', '/metrics')).body).toMatch(/^orchd_storage_memory_used_ratio 0\.[789]/m);

    await eventually('a full storage', async () => {
      while (await enqueue());
      return (await outputOf('orchd top', service)).includes('The storage is full');
    });
    if (storage === 'wal') expect(await service.call('GET', '/readyz')).toMatchObject({ status: 200 });
    await outputOf(`${advice} --yes`, service);
    await eventually('room', async () => (await stats()).storage.memory_warning === undefined && enqueue());
  });
});
