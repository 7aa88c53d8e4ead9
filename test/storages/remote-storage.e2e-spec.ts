import { afterEach, expect, it, jest } from '@jest/globals';
import type { AuditDto, JobDto, ProcessListDto } from 'orchd/api';
import { createStorage, type StorageSettings } from '@orchd/storage';
import { execFileSync } from 'node:child_process';
import { once } from 'node:events';
import { connect, createServer, type AddressInfo } from 'node:net';
import { join } from 'node:path';
import { pipeline } from 'node:stream';
import { createQueue, type CreateQueueOptions, type Queue } from '../../libs/queue/src/standalone/index.js';
import { command, describeWith, eventually, freePort, ServiceFixture, type ServiceProcess } from '../harness/index.js';
import { describeServices } from '../harness/every-storage.js';
import { startNginx } from '../harness/nginx.js';

// These tests start services on every storage, and one restarts its service under load.
jest.setTimeout(300_000);

const orchd = new ServiceFixture();
const cleanUps: (() => Promise<void>)[] = [];
afterEach(async () => {
  for (const cleanUp of cleanUps.splice(0).reverse()) await cleanUp();
});

const SCOPES = { worker: 'work+enqueue', reader: 'read', producer: 'read+enqueue', admin: 'read+enqueue+work+operate' };
const tokenOf = (name: keyof typeof SCOPES): string => `${name}-0123456789abcdef`;
const TOKENS = Object.entries(SCOPES).map(([name, scopes]) => `${name}:${scopes}:${name}-0123456789abcdef`);
const FLAGS = ['--role', 'api', '--remote-types', 'app.*', '--api-token', TOKENS.join(','), '--redact', 'password'];
const ADMIN = { authorization: `Bearer ${tokenOf('admin')}` };

function as(name: keyof typeof SCOPES, { url }: Pick<ServiceProcess, 'url'>): StorageSettings {
  return { storage: 'remote', remoteUrl: url, remoteToken: tokenOf(name) };
}

async function openQueue(options: CreateQueueOptions): Promise<{ queue: Queue; problems: string[] }> {
  const problems: string[] = [];
  const [report, ignore] = [(message: string) => problems.push(message), (): void => undefined];
  const queue = await createQueue({ shutdownGraceMs: 0, ...options, log: { error: report, warn: report, debug: ignore } });
  cleanUps.push(() => queue.close());
  return { queue, problems };
}

async function openStorage(settings: StorageSettings) {
  const storage = await createStorage(settings);
  cleanUps.push(() => storage.close());
  await storage.open();
  return storage;
}

describeServices((place) => {
  it('runs steps, children, schedules and live events on a pool that has only the scopes work and enqueue', async () => {
    const { flags = [], storage } = place();
    const service = await orchd.start({ storage, flags: [...flags, ...FLAGS] });
    const { queue: admin } = await openQueue(as('admin', service));
    const ticks: unknown[] = [];
    const { queue: worker, problems } = await openQueue({
      ...as('worker', service),
      handlers: {
        'app.tick': ({ payload }) => ticks.push(payload),
        'app.child': ({ payload }) => (payload as number) * 2,
        async 'app.parent'({ payload }, ctx) {
          const length = await ctx.step('length', () => (payload as { password: string }).password.length);
          const children = await ctx.children('double', [{ type: 'app.child', payload: length }]);
          for await (const { result } of children) return result;
          return null;
        },
      },
    });
    const { id } = await worker.enqueue({ type: 'app.parent', payload: { password: 'abc' } });
    expect(await admin.result(id)).toBe(6);

    const { queue: reader } = await openQueue(as('reader', service));
    const events: unknown[] = [];
    await reader.watch({ queue: 'default' }, (event) => events.push(event));

    await admin.schedules.put('tick', { type: 'app.tick', payload: 'tock', everyMs: 1000 });
    await eventually('a scheduled job', () => ticks.includes('tock'));
    await eventually('a live event', () => events.length > 0);
    await admin.fleet.overrideQueue('default', { workers: 3 });
    await eventually('the new setting', () => worker.workerPool!.queues.get('default')!.workers === 3);
    await eventually('a heartbeat', async () => {
      const { body } = await service.call<ProcessListDto>('GET', '/processes', { headers: ADMIN });
      return body.processes.some(({ pid }) => pid === process.pid);
    });

    await admin.enqueueMany([1, 2, 3].map((payload) => ({ type: 'app.child', payload, queue: 'unserved' })));
    expect(await admin.bulk('cancel', { queue: 'unserved' })).toMatchObject({ count: 3 });
    expect(problems).toEqual([]);
  });
});

it('masks steps, messages and results on the stream for a reader, but not for the worker or the producer', async () => {
  const service = await orchd.start({ flags: FLAGS });
  const [real, masked] = [{ password: 'secret' }, { password: '[redacted]' }];
  const handlers: CreateQueueOptions['handlers'] = {
    'app.pay': async (_, ctx) => {
      const value = await ctx.step('größe', () => real);
      await ctx.waitForSignal('go');
      return value;
    },
  };
  await openQueue({ ...as('worker', service), handlers });
  const [{ queue: producer }, { queue: reader }] = await Promise.all([
    openQueue(as('producer', service)),
    openQueue(as('reader', service)),
  ]);
  const { id } = await producer.enqueue({ type: 'app.pay' });
  await eventually('the wait', async () => (await reader.get(id))!.waitsFor === 'signal');
  await producer.signal(id, 'go');
  expect(await Promise.all([producer.result(id), reader.result(id)])).toEqual([real, masked]);
  expect((await reader.saved(id, { of: 'steps', name: 'größe' })).values).toMatchObject([{ name: 'größe', value: masked }]);

  const [from, to] = await Promise.all([openStorage(as('worker', service)), openStorage(as('reader', service))]);
  const outcome = (value: object): string => btoa(JSON.stringify({ result: JSON.stringify(value) }));
  for (const [i, text] of [outcome(real).slice(0, 9), outcome(real).slice(9)].entries())
    await from.changeRecord({ kind: 'outcome', name: `gone 1 1 2 000${i}`, text, ttlMs: 600_000 });
  expect((await to.listRecords('outcome', { prefix: 'gone ' })).map(({ text }) => text)).toEqual([outcome(masked), '']);
  for (const [channel, text] of Object.entries({ 'jobs-finished': 'TAG other =- %', 'job-events': '[{"id":"other","message":%}]' })) {
    const received: string[] = [];
    await to.onBroadcast(channel, (message) => received.push(message));
    await from.broadcast(channel, text.replace('%', JSON.stringify(real)));
    await eventually('the broadcast', () => received.join().includes('other'));
    expect(received).toContain(text.replace('%', JSON.stringify(masked)));
  }
});

it('applies scopes, redaction and the audit trail to the stream', async () => {
  const service = await orchd.start({ flags: FLAGS });
  const [admin, worker, reader] = await Promise.all((['admin', 'worker', 'reader'] as const).map((name) => openStorage(as(name, service))));
  const payload = '{"password":"secret","user":"ann"}';
  await worker!.enqueue([{ id: 'a', queue: 'q', type: 'app.a', payload, dedupeKey: 'a' }]);
  await worker!.enqueue([{ queue: 'q', type: 'app.a', payload: 'secret, not JSON', unique: { key: 'k' } }]);
  await service.call('PUT', '/schedules/s', {
    headers: ADMIN,
    json: { type: 'app.a', cron: '0 0 1 1 *', payload: { password: 'secret' } },
  });
  const seen = [await reader!.list(), await reader!.get('a'), await reader!.getByKey('app.a', 'k'), await reader!.schedules()];
  const schedules = [['app.a:daily', { type: 'app.a', cron: '@daily', payload: { password: 'secret' } }]];
  await worker!.changeRecord({ kind: 'process', name: 'w', text: JSON.stringify({ schedules }), ttlMs: 600_000 });
  for (const value of [...seen, await reader!.listRecords('process', { prefix: 'w' }), await worker!.get('a')])
    expect(JSON.stringify(value)).toMatch(/^(?!.*secret).*\[redacted]/);
  expect(await admin!.get('a')).toMatchObject({ payload });

  await worker!.enqueue([{ id: 'b', queue: 'signals', type: 'app.a', payload: '1' }]);
  await worker!.signal('b', 'go', payload);
  const [lease] = await worker!.claim({ queue: 'signals', limit: 1, owner: 'me', leaseMs: 600_000 });
  await worker!.save(lease!, 'signal:go', `{"signal":"go","seq":1,"value":${payload}}`);
  for (const read of [(from: typeof admin) => from!.signals('b'), (from: typeof admin) => from!.saved('b', { of: 'steps' })]) {
    expect(JSON.stringify(await read(reader))).toMatch(/^(?!.*secret).*\[redacted]/);
    expect(JSON.stringify(await read(worker))).toContain('secret');
  }
  await worker!.save(lease!, 'signal:go', `{"value":${payload},"more":"${'x'.repeat(5000)}"}`);
  expect((await reader!.saved('b', { of: 'steps', maxBytes: 4096 })).values).toMatchObject([{ text: '', omitted: true }]);

  const forbidden = [
    worker!.cancel('a'),
    worker!.deleteJob('a'),
    worker!.pause('q'),
    worker!.list(),
    worker!.listRecords('audit'),
    worker!.changeRecord({ kind: 'audit', name: 'x', text: null }),
    worker!.changeRecord({ kind: 'queue-settings', name: 'q', text: '{}' }),
    reader!.enqueue([{ queue: 'q', type: 't', payload }]),
    reader!.claim({ queue: 'q', limit: 1, owner: 'me', leaseMs: 1000 }),
    reader!.broadcast('job-events', '[]'),
  ];
  await Promise.all(forbidden.map((call) => expect(call).rejects.toMatchObject({ code: 'forbidden' })));

  await admin!.updateJob('a', { payload });
  const { body } = await service.call<AuditDto>('GET', '/audit', { headers: ADMIN });
  expect(body.entries[0]).toMatchObject({ who: 'admin', action: 'updateJob', input: { calls: [['a', { payload: '[omitted]' }]] } });
  await expect(openStorage({ ...as('admin', service), remoteToken: 'wrong' })).rejects.toThrow(/HTTP 401. Set ORCHD_REMOTE_TOKEN/);

  // An upgrade to another protocol is still an ordinary request.
  const h2c = await service.call<JobDto>('GET', '/jobs/a', { headers: { ...ADMIN, connection: 'Upgrade', upgrade: 'h2c' } });
  expect(h2c.body.id).toBe('a');
});

it('rejects no call and runs no job twice while the service is stopped and killed', async () => {
  const place = { dataDir: orchd.folder(), flags: FLAGS };
  let service = await orchd.start(place);
  const balancer = createServer((socket) => pipeline(socket, connect(service.port, '127.0.0.1'), socket, () => undefined));
  await once(balancer.listen(0, '127.0.0.1'), 'listening');
  cleanUps.push(() => new Promise((resolve) => balancer.close(() => resolve())));
  const runs: string[] = [];
  let finishLongJob = (): void => undefined;
  const { queue } = await openQueue({
    ...as('admin', { url: `http://127.0.0.1:${(balancer.address() as AddressInfo).port}` }),
    leaseMs: 600_000,
    handlers: {
      'app.short': ({ id }) => runs.push(id),
      'app.long': ({ id }) => {
        runs.push(id);
        return new Promise<void>((resolve) => (finishLongJob = resolve));
      },
    },
  });
  const ids = [(await queue.enqueue({ type: 'app.long', payload: null })).id];
  let isOver = false;
  const producers = Array.from({ length: 8 }, async () => {
    while (!isOver) ids.push((await queue.enqueue({ type: 'app.short', payload: null })).id);
  });
  for (const how of ['kill', 'stop', 'kill'] as const) {
    const target = runs.length + 100;
    await eventually('more jobs', () => runs.length > target);
    // The next process is already waiting for the lock, so that a slow machine does not make the calls wait for its start.
    const next = await orchd.launch(place).listening();
    await service[how]();
    service = await next.ready();
  }
  isOver = true;
  await Promise.all(producers);
  finishLongJob();
  await eventually('all jobs', async () => (await queue.stats()).counts.done === ids.length);
  expect(runs.sort()).toEqual(ids.sort());
});

describeWith([command('nginx'), command('openssl')], 'behind nginx', () => {
  it('works with TLS and under a path, and explains a proxy that drops the Upgrade header', async () => {
    const service = await orchd.start({ flags: FLAGS });
    const [folder, port] = [orchd.folder(), await freePort()];
    const [cert, key] = [join(folder, 'cert.pem'), join(folder, 'key.pem')];
    const subject = ['-subj', '/CN=orchd', '-addext', 'subjectAltName=IP:127.0.0.1', '-days', '2'];
    execFileSync('openssl', ['req', '-x509', '-newkey', 'rsa:2048', '-nodes', '-keyout', key, '-out', cert, ...subject], { stdio: 'pipe' });
    const server = `listen 127.0.0.1:${port} ssl; ssl_certificate ${cert}; ssl_certificate_key ${key};
      location /plain/ { proxy_pass ${service.url}/; }
      location /orchd/ {
        proxy_pass ${service.url}/;
        proxy_http_version 1.1;
        proxy_set_header Upgrade $http_upgrade;
        proxy_set_header Connection $http_connection;
      }`;
    cleanUps.push(await startNginx(folder, port, server));
    const through = (path: string): StorageSettings => as('admin', { url: `https://127.0.0.1:${port}/${path}` });

    const { queue } = await openQueue({
      ...through('orchd'),
      remoteCa: cert,
      handlers: { 'app.echo': ({ payload }) => payload as string },
    });
    const { id } = await queue.enqueue({ type: 'app.echo', payload: 'hello' });
    expect(await queue.result(id)).toBe('hello');
    await expect(openStorage(through('orchd'))).rejects.toThrow(/self-signed certificate/);
    await expect(openStorage({ ...through('plain'), remoteCa: cert })).rejects.toThrow(/HTTP 404.*Upgrade/);
  });
});
