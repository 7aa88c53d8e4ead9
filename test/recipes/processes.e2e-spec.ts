import { afterAll, beforeAll, describe, expect, it } from '@jest/globals';
import { transformSync } from '@swc/core';
import { rmSync, symlinkSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { describePostgres, PostgresServer } from '../../libs/storage/src/adapters/postgres/postgres-server.fixture.js';
import { describeRedis, RedisServer } from '../../libs/storage/src/adapters/redis/redis-server.fixture.js';
import { Guide } from '../harness/guide.js';
import { eventually, JobClient, ServiceFixture, type ServiceProcess } from '../harness/index.js';
import { linkPackages } from '../harness/installed-app.js';

const orchd = new ServiceFixture();
const logged = (app: ServiceProcess, text: string) => app.logged(({ msg }) => msg.includes(text));

/** Runs a TypeScript program in a directory of its own. The program reports its progress with `log`. */
function launch(source: string, env: NodeJS.ProcessEnv = {}): ServiceProcess {
  const cwd = orchd.folder();
  linkPackages(cwd);
  symlinkSync(join(import.meta.dirname, '../..'), join(cwd, 'node_modules/orchd'));
  const { code } = transformSync(source, { swcrc: false, jsc: { parser: { syntax: 'typescript' }, target: 'es2022' } });
  writeFileSync(join(cwd, 'main.mjs'), `const log = (msg) => console.log(JSON.stringify({ msg }));\n${code}`);
  return orchd.launchBare({ command: [process.execPath, 'main.mjs'], flags: [], cwd, env });
}

describe('a shutdown recipe', () => {
  /** This job runs until SIGWINCH, which is delivered after pending signals with lower numbers. The interval represents a web server. */
  const runJob = `
    setInterval(() => {}, 1000);
    queue.on('done', () => log('done'));
    queue.registry.register('long', (_job, ctx) => new Promise((resolve) => {
      process.on('SIGWINCH', () => resolve());
      ctx.shutdown.addEventListener('abort', () => log('closing'));
      log('started');
    }));
    await queue.enqueue({ type: 'long' });`;

  function withoutNest(): ServiceProcess {
    return launch(`
      import { createQueue } from 'orchd';
      const queue = await createQueue({ storage: 'memory', handlers: {} });
      ${new Guide('getting-started/without-nest.md').section('Shutting down').source(0, 'js')}
      ${runJob}`);
  }

  function inNext(): ServiceProcess {
    const guide = new Guide('getting-started/bundlers.md').section('Next.js');
    const env = { NODE_ENV: 'production', NEXT_MANUAL_SIG_HANDLE: guide.quote(/^NEXT_MANUAL_SIG_HANDLE=(\w+) .*next start$/m) };
    return launch(`${guide.source()} const queue = await getQueue(); ${runJob}`, env);
  }

  it.each([
    ['without Nest', 'SIGINT', withoutNest],
    ['without Nest', 'SIGTERM', withoutNest],
    ['for Next.js', 'SIGINT', inNext],
    ['for Next.js', 'SIGTERM', inNext],
  ] as const)('%s finishes the running job if %s arrives twice', async (_name, signal, start) => {
    const app = start();
    await logged(app, 'started');
    app.signal(signal);
    await logged(app, 'closing');
    app.signal(signal);
    app.signal('SIGWINCH');
    expect(await app.exited).toEqual({ code: 0, signal: null });
    expect(app.log).toContainEqual({ msg: 'done' });
  });
});

describe('the worker of the production page', () => {
  const TOKEN = 'the-token-of-the-worker';
  const listen = `.listen(0, '127.0.0.1', function () { console.log(JSON.stringify({ msg: 'listening', port: this.address().port })); })`;

  /** The worker enqueues one job, which runs until SIGWINCH. */
  function launchWorker(env: NodeJS.ProcessEnv): ServiceProcess {
    const section = new Guide('operations/production.md').section('A worker without Nest');
    return launch(
      `const handlers = { long: (_job, ctx) => new Promise((resolve) => {
        process.on('SIGWINCH', () => resolve());
        ctx.shutdown.addEventListener('abort', () => log('closing'));
        log('the job runs');
      }) };
      ${section.source().replace(section.quote(/(\.listen\(\d+\))/), listen)}
      queue.on('done', () => log('done'));
      await queue.enqueue({ type: 'long' });`,
      { ORCHD_API_TOKEN: TOKEN, ...env },
    );
  }

  async function statusesOf(app: ServiceProcess): Promise<Record<string, number>> {
    const [live, ready] = [await app.call('GET', '/healthz'), await app.call('GET', '/readyz?from=balancer')];
    const metrics = await app.call('GET', '/metrics', { headers: { authorization: `Bearer ${TOKEN}` } });
    return { live: live.status, ready: ready.status, metrics: metrics.status };
  }

  async function expectProbes(env: NodeJS.ProcessEnv, kill: () => Promise<void>, restart: () => Promise<void>): Promise<void> {
    await kill();
    const [app, stoppedEarly] = await Promise.all([launchWorker(env).listening(), launchWorker(env).listening()]);
    expect(await statusesOf(app)).toEqual({ live: 200, ready: 503, metrics: 503 });
    expect(await stoppedEarly.stop()).toEqual({ code: 0, signal: null });

    await restart();
    await logged(await app.ready(), 'the job runs');
    expect(await statusesOf(app)).toEqual({ live: 200, ready: 200, metrics: 200 });
    expect((await app.call('GET', '/metrics')).status).toBe(401);

    await kill();
    await eventually('the outage to be noticed', async () => (await app.call('GET', '/readyz')).status === 503);
    expect(await statusesOf(app)).toEqual({ live: 200, ready: 503, metrics: 200 });
    await restart();
    await app.ready();

    app.signal('SIGTERM');
    await logged(app, 'closing');
    app.signal('SIGTERM');
    expect(await statusesOf(app)).toEqual({ live: 200, ready: 503, metrics: 200 });
    app.signal('SIGWINCH');
    expect(await app.exited).toEqual({ code: 0, signal: null });
    expect(app.log.map(({ msg }) => msg)).toEqual(['listening', 'the job runs', 'closing', 'done']);
  }

  describeRedis('on Redis', () => {
    let server: RedisServer;
    beforeAll(async () => {
      server = await RedisServer.start('--appendonly', 'yes', '--appendfsync', 'always');
    });
    afterAll(() => server.stop());

    it('is alive but not ready before the server starts, in an outage and while it drains', () =>
      expectProbes(
        { ORCHD_STORAGE: 'redis', ORCHD_REDIS_URL: server.url },
        () => server.kill(),
        () => server.begin(),
      ));
  });

  describePostgres('on PostgreSQL', () => {
    let server: PostgresServer;
    beforeAll(async () => {
      server = await PostgresServer.start('fsync=off');
    });
    afterAll(() => server.stop());

    it('is alive but not ready before the server starts, in an outage and while it drains', () =>
      expectProbes(
        { ORCHD_STORAGE: 'postgres', ORCHD_POSTGRES_URL: server.url() },
        () => server.crash(),
        () => server.begin(),
      ));
  });

  it('fails to start without a token', async () => {
    const app = launchWorker({ ORCHD_STORAGE: 'memory', ORCHD_API_TOKEN: undefined });
    expect(await app.exited).toMatchObject({ code: 1 });
    expect(app.stderr).toContain('token: must be set');
  });
});

describe('the service', () => {
  it('ignores further SIGINTs for 500 ms, and then cuts the grace period short', async () => {
    const service = await orchd.start({ storage: 'memory', flags: ['--shutdown-grace-ms', '10m'] });
    const jobs = new JobClient(service);
    await jobs.reached(await jobs.accepted({ work_ms: 600_000 }), 'active');
    const start = performance.now();
    await eventually('a SIGINT to release the job', () => {
      service.signal('SIGINT');
      return service.stdout.includes('SIGINT again');
    });
    expect(performance.now() - start).toBeGreaterThanOrEqual(500);
    await logged(service, 'stopped');
  });
});

describe('the recipe for exiting after a storage failure', () => {
  it('runs the shutdown hooks and exits with an error code if the data directory is deleted', async () => {
    const dataDir = join(orchd.folder(), 'data');
    const app = launch(
      `import { NestFactory } from '@nestjs/core';
      import { QueueModule, WorkerPoolModule } from 'orchd/queue';
      import { StorageModule } from 'orchd/storage';
      class AppModule { onApplicationShutdown() { log('closed'); } }
      const imports = [StorageModule.forRoot(), QueueModule.forRoot(), WorkerPoolModule.forRoot()];
      const app = await NestFactory.createApplicationContext({ module: AppModule, imports }, { logger: false });
      app.enableShutdownHooks();
      ${new Guide('operations/outages.md').section('Failures of the write-ahead log').source()}
      log('started');`,
      { ORCHD_DATA_DIR: dataDir },
    );
    await logged(app, 'started');
    rmSync(dataDir, { recursive: true, maxRetries: 5 });
    expect(await app.exited).toEqual({ code: 74, signal: null });
    expect(app.log).toContainEqual({ msg: 'closed' });
  });
});

describePostgres('the recipe for a transaction', () => {
  let server: PostgresServer;
  beforeAll(async () => {
    server = await PostgresServer.start('fsync=off');
    await server.do('CREATE TABLE orders (item text)');
  });
  afterAll(() => server.stop());

  it.each([
    ['an idle connection', `await waitFor(pool, 'remove')`],
    ['a connection in a transaction', `await assert.rejects(inTransaction((client) => waitFor(client, 'end')))`],
  ])('keeps working after the server closes %s', async (item, waitUntilClosed) => {
    const { hostname, port, username } = new URL(server.url());
    const app = launch(
      `import assert from 'node:assert';
      import { createQueue } from 'orchd';
      const queue = await createQueue({ storage: 'postgres', postgresUrl: '${server.url()}' });
      ${new Guide('guides/transactions.md').source()}
      // events.once would add the error listener that is under test.
      const waitFor = (emitter, event) => new Promise((resolve) => {
        emitter.once(event, resolve);
        log('waiting');
      });
      ${waitUntilClosed};
      await inTransaction((client) => client.query("INSERT INTO orders VALUES ('${item}')"));
      await pool.end();`,
      { PGHOST: hostname, PGPORT: port, PGUSER: username, PGAPPNAME: 'shop' },
    );
    await logged(app, 'waiting');
    expect(await server.do("SELECT pg_terminate_backend(pid) FROM pg_stat_activity WHERE application_name = 'shop'")).not.toEqual([]);
    expect(await app.exited).toEqual({ code: 0, signal: null });
    expect(await server.do('SELECT item FROM orders')).toContainEqual({ item });
  });
});
