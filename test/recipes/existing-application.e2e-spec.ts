import { afterEach, describe, expect, it, jest } from '@jest/globals';
import { CacheInterceptor, CacheModule, CacheTTL } from '@nestjs/cache-manager';
import { Module, SetMetadata, UnauthorizedException, UseFilters, ValidationPipe, VersioningType } from '@nestjs/common';
import type { ExecutionContext, INestApplication } from '@nestjs/common';
import { APP_GUARD, APP_INTERCEPTOR, BaseExceptionFilter, NestFactory } from '@nestjs/core';
import { ExpressAdapter } from '@nestjs/platform-express';
import { FastifyAdapter } from '@nestjs/platform-fastify';
import { isOrchdRoute, OrchdApiModule } from 'orchd/api';
import { HealthController, HealthModule } from 'orchd/health';
import { QueueModule, QueueService } from 'orchd/queue';
import { StorageAdapter, StorageModule } from 'orchd/storage';
import express from 'express';
import helmet from 'helmet';
import { execFile } from 'node:child_process';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { catchError, map, of } from 'rxjs';
import { BrowserFixture, CHROMIUM } from '../harness/browser.js';
import { Guide } from '../harness/guide.js';
import { describeWith, eventually } from '../harness/index.js';

// The throttler is CommonJS, and Jest cannot require Nest's ES modules, so they are imported for it.
for (const name of ['@nestjs/common', '@nestjs/core']) {
  const loaded: unknown = await import(name);
  jest.doMock(name, () => loaded);
}
const { SkipThrottle, ThrottlerGuard, ThrottlerModule } = await import('@nestjs/throttler');

type Fields = Record<string, unknown>;
type Change = (request: { query: Fields; body?: Fields }) => unknown;

const CLI = join(import.meta.dirname, '../../dist/service/main.js');
const TOKEN = 'the-token-of-an-operator';
const READER = 'the-token-of-a-reader';
const HOUR_MS = 3_600_000;
const DELETE_OLD = `/bulk/delete?state=ready&older_than_ms=${HOUR_MS}`;
const guide = new Guide('reference/nest.md').section('In an existing application');
const NAMES = {
  Public: () => SetMetadata('isPublic', true),
  SkipThrottle,
  CacheTTL,
  UseFilters,
  BaseExceptionFilter,
  isOrchdRoute,
  HealthController,
};

const browser = new BrowserFixture();
const apps: INestApplication[] = [];
afterEach(async () => {
  jest.restoreAllMocks();
  await Promise.all(apps.splice(0).map((app) => app.close()));
});

function renameInPlace(fields: Fields = {}): Fields {
  for (const [name, value] of Object.entries(fields)) {
    delete fields[name];
    fields[name.replaceAll(/_(.)/g, (_, letter: string) => letter.toUpperCase())] = value;
  }
  return fields;
}

/** Express 5 parses the query in a getter, so an application has to redefine the property. */
function camelCase(overrides: Fields = {}): Change {
  return (request) => {
    renameInPlace(request.body);
    Object.defineProperty(request, 'query', { value: { ...renameInPlace({ ...request.query }), ...overrides }, configurable: true });
  };
}

interface HostOptions {
  readonly isAdvised?: boolean;
  readonly change?: Change;
  readonly bodyParser?: boolean;
  readonly configure?: (app: INestApplication) => unknown;
}

async function start(platform: string, { isAdvised = false, change = camelCase(), bodyParser = true, configure }: HostOptions = {}) {
  const advice = async <T>(label: string, context?: ExecutionContext) =>
    isAdvised ? guide.row<T>(label, { ...NAMES, context }) : undefined;
  const decorators = (...labels: string[]) => Promise.all(isAdvised ? labels.map((label) => guide.row<MethodDecorator>(label, NAMES)) : []);
  const tokens = [{ name: 'reader', token: READER, scopes: ['read' as const] }];
  const imports = [
    ThrottlerModule.forRoot([{ ttl: HOUR_MS, limit: 3 }]),
    CacheModule.register({ ttl: HOUR_MS }),
    StorageModule.forRoot({ storage: 'memory' }),
    QueueModule.forRoot(),
    OrchdApiModule.forRoot({ path: 'orchd', token: TOKEN, tokens, redact: ['iban'], decorators: await decorators('login', 'Throttler') }),
    HealthModule.forRoot({ decorators: await decorators('login', 'Throttler', 'Cache', 'always replies 200') }),
  ];
  @Module({
    imports,
    providers: [
      { provide: APP_GUARD, useClass: ThrottlerGuard },
      { provide: APP_INTERCEPTOR, useClass: CacheInterceptor },
    ],
  })
  class Host {}
  const adapter = platform === 'Express' ? new ExpressAdapter() : new FastifyAdapter({ forceCloseConnections: true });
  const app = await NestFactory.create(Host, adapter, { logger: false, abortOnError: false, forceCloseConnections: true, bodyParser });
  apps.push(app);
  app.use(helmet());
  app.setGlobalPrefix('api', await advice('prefix')).enableVersioning({ type: VersioningType.URI, defaultVersion: '1' });
  app.useGlobalPipes(new ValidationPipe({ whitelist: true, forbidNonWhitelisted: true, transform: true }));
  app.useGlobalFilters({
    catch: (error, host): unknown => app.getHttpAdapter().reply(host.switchToHttp().getResponse(), String(error), 200),
  });
  app.useGlobalGuards({
    canActivate(context) {
      if (Reflect.hasMetadata('isPublic', context.getHandler()) || context.switchToHttp().getRequest<{ headers: Fields }>().headers.cookie)
        return true;
      throw new UnauthorizedException();
    },
  });
  app.useGlobalInterceptors({
    async intercept(context, next) {
      if (!(await advice('request interceptor', context))) change(context.switchToHttp().getRequest());
      if (await advice('response interceptor', context)) return next.handle();
      return next.handle().pipe(
        map((data: unknown) => ({ data })),
        catchError(() => of({ data: null })),
      );
    },
  });
  await configure?.(app);
  await app.listen(0, '127.0.0.1');

  const origin = await app.getUrl();
  const url = `${origin}/api/orchd`;
  const queue = app.get(QueueService);
  await queue.enqueue({ id: 'a', type: 'invoice', payload: { iban: 'DE02' } });
  return {
    url,
    queue,
    storage: app.get(StorageAdapter),
    probe: async (path: string) => {
      const response = await fetch(origin + path);
      return `${response.status} ${await response.text()}`;
    },
    call: async (method: string, path: string, body?: RequestInit['body'], token = TOKEN) => {
      const headers = { cookie: 'user=ada', authorization: `Bearer ${token}`, ...(body && { 'content-type': 'application/json' }) };
      const response = await fetch(url + path, { method, headers, body, duplex: 'half' });
      return { status: response.status, body: (await response.json()) as Fields };
    },
  };
}

describe.each(['Express', 'Fastify'])('an existing application on %s', (platform) => {
  it('serves the CLI with the advice', async () => {
    const { url, queue } = await start(platform, { isAdvised: true });
    const orchd = (line: string) =>
      promisify(execFile)(process.execPath, [CLI, ...line.split(' ')], { env: { ORCHD_URL: url, ORCHD_API_TOKEN: TOKEN } });
    await orchd('enqueue invoice --delay 1h');
    await orchd('jobs delete --all --state ready --older-than 30d --yes');
    expect(await queue.counts('default')).toMatchObject({ ready: 1, delayed: 1 });
    await orchd('jobs delete --all --state ready --yes');
    expect(await queue.counts('default')).toMatchObject({ ready: 0, delayed: 1 });
  });

  describeWith([CHROMIUM], 'in a browser', () => {
    it('serves the dashboard with the advice', async () => {
      const { url, queue } = await start(platform, { isAdvised: true });
      const { page, complaints } = await browser.open(`${url}/dashboard#/jobs?job=a`);
      await page.getByLabel('Access token').fill(TOKEN);
      await page.keyboard.press('Enter');
      await page.getByText('DE02').first().waitFor();
      await page.getByRole('button', { name: 'Cancel job…' }).click();
      await page.getByRole('button', { name: 'Cancel 1 job' }).click();
      await eventually('the cancellation', async () => (await queue.get('a'))?.state === 'cancelled');
      expect(complaints.filter((text) => !text.includes('401'))).toEqual([]);
    });
  });

  it('reports a failing storage with the advice, and exempts the probes of no other application', async () => {
    const { probe, storage } = await start(platform, { isAdvised: true });
    expect(apps[0]!.get(HealthController)).toBeInstanceOf(HealthController);
    const other = await start(platform);
    expect(await other.probe('/api/healthz')).toContain('Unauthorized');
    for (let i = 0; i < 5; i++) expect(await probe('/healthz')).toBe('200 {"status":"ok"}');
    expect(await probe('/readyz')).toMatch(/^200 {"status":"ok"/);
    jest.spyOn(storage, 'health').mockReturnValue({ ...storage.health(), writable: false });
    await eventually('/readyz to fail', async () => (await probe('/readyz')).startsWith('503 {"status":"error"'));
  });

  const beforeGuards = (app: INestApplication): unknown => {
    const middleware = (request: unknown, _response: unknown, next: () => void): void => {
      camelCase()(request as Parameters<Change>[0]);
      next();
    };
    const adapter = app.getHttpAdapter();
    return platform === 'Express' ? app.use(middleware) : (adapter as FastifyAdapter).getInstance().addHook('preHandler', middleware);
  };

  it.each<[string, HostOptions]>([
    ['in a copy', {}],
    ['in place', { change: ({ query }) => renameInPlace(query) }],
    ['in middleware', { configure: beforeGuards }],
    ['and converted', { change: camelCase({ olderThanMs: HOUR_MS, keepScheduled: true }) }],
  ])('applies and audits a filter that was renamed %s', async (_name, options) => {
    const { call } = await start(platform, options);
    expect(await call('POST', `${DELETE_OLD}&keep_scheduled=true`)).toMatchObject({ status: 200, body: { count: 0 } });
    expect((await call('POST', '/bulk/delete?state=ready&created_from=1')).body).toMatchObject({ count: 1 });
    expect(JSON.stringify((await call('GET', '/audit')).body)).toContain('created_from');
  });

  it.each<[string, unknown, Fields]>([
    ['changed', '1', { count: 0 }],
    ['removed', undefined, { code: 'invalid_argument' }],
    ['made invalid', null, { code: 'invalid_argument' }],
  ])('does not restore a value that an interceptor has %s', async (_name, createdBefore, expected) => {
    const { call } = await start(platform, { change: camelCase({ createdBefore }) });
    const sent = createdBefore === undefined ? 1 : Date.now() + HOUR_MS;
    expect((await call('POST', `/bulk/delete?state=ready&created_before=${sent}`)).body).toMatchObject(expected);
  });

  it('rejects a bulk action and its dry run if an interceptor has removed a filter, but still lists jobs', async () => {
    const { call } = await start(platform, { change: camelCase({ type: undefined }) });
    for (const method of ['GET', 'POST']) {
      expect((await call(method, '/bulk/delete?state=ready&type=mail')).body.message).toContain('type: was removed by the application');
    }
    expect((await call('GET', '/jobs?type=mail')).body.jobs).toMatchObject([{ id: 'a' }]);
  });

  it('serves a GET to which middleware has added a body', async () => {
    const addUser = (request: { body?: unknown }, _response: unknown, next: () => void): void => {
      request.body = { userId: 1 };
      next();
    };
    const configure = (app: INestApplication): unknown =>
      platform === 'Express' ? app.use(addUser) : (app.getHttpAdapter() as FastifyAdapter).getInstance().addHook('preHandler', addUser);
    const { call } = await start(platform, { configure });
    expect(await call('GET', '/jobs/a')).toMatchObject({ status: 200, body: { id: 'a' } });
  });

  it('rejects a renamed body, and a parameter that the client has misspelled', async () => {
    const { call } = await start(platform);
    expect((await call('POST', '/jobs', '{"type":"invoice","delay_ms":1000}')).status).toBe(400);
    expect((await call('POST', '/bulk/delete?state=ready&olderThanMs=1000')).status).toBe(400);
  });

  it("caches neither a dry run nor another caller's payload", async () => {
    const { call, queue } = await start(platform);
    expect((await call('GET', '/jobs/a')).body.payload).toEqual({ iban: 'DE02' });
    expect((await call('GET', '/jobs/a', undefined, READER)).body.payload).toEqual({ iban: '[redacted]' });
    expect((await call('GET', '/bulk/delete?state=ready')).body.count).toBe(1);
    await queue.enqueue({ type: 'invoice' });
    expect((await call('GET', '/bulk/delete?state=ready')).body.count).toBe(2);
  });
});

it.each([false, true])('rejects a body only if no parser has read it (with the advice: %s)', async (hasParser) => {
  const { call, queue } = await start('Express', {
    bodyParser: false,
    configure: (app) => hasParser && guide.row('JSON parser', { app, express }),
  });
  const outcome = hasParser ? { status: 201 } : { status: 400, body: { fields: { body: expect.stringContaining('JSON parser') } } };
  expect(await call('POST', '/jobs/a/signals/paid', new Blob(['{"amount":5}']).stream())).toMatchObject(outcome);
  expect(await call('POST', '/jobs/a/signals/paid', '{}')).toMatchObject(outcome);
  expect(await call('POST', '/jobs', '{"type":"invoice"}')).toMatchObject(outcome);
  expect((await call('POST', '/bulk/delete?state=ready', '{"type":"mail"}')).status).toBe(400);
  await queue.cancel('a');
  expect(await call('POST', '/jobs/a/start-over', '{"payload":1}')).toMatchObject(outcome);
  expect((await call('POST', '/jobs/a/start-over', '{}')).status).toBe(hasParser ? 409 : 201);
});
