import { afterEach, describe, expect, it, jest } from '@jest/globals';
import { HttpException, Module, SetMetadata, type INestApplication, type NestInterceptor } from '@nestjs/common';
import { NestFactory, Reflector } from '@nestjs/core';
import { ExpressAdapter } from '@nestjs/platform-express';
import { FastifyAdapter } from '@nestjs/platform-fastify';
import { QueueModule } from '@orchd/queue';
import { OrchdError, StorageAdapter, StorageModule } from '@orchd/storage';
import { catchError, map, of, tap, throwError } from 'rxjs';
import { ignoredOptions, type OrchdApiOptions } from './api-options.js';
import { OrchdApiModule } from './api.module.js';

let app: INestApplication;
afterEach(() => app?.close());

describe.each([
  ['Fastify', () => new FastifyAdapter()],
  ['Express', () => new ExpressAdapter()],
])('the API inside an application on %s', (_name, adapter) => {
  async function start(configure: () => unknown = () => undefined, options: Pick<OrchdApiOptions, 'decorators'> = {}) {
    @Module({
      imports: [StorageModule.forRoot({ storage: 'memory' }), QueueModule.forRoot(), OrchdApiModule.forRoot({ guards: [], ...options })],
    })
    class Application {}
    app = await NestFactory.create(Application, adapter(), { logger: false });
    configure();
    await app.listen(0, '127.0.0.1');
    const url = await app.getUrl();
    return async (method: string, path: string, json?: object) => {
      const response = await fetch(url + path, {
        method,
        ...(json && { headers: { 'content-type': 'application/json' }, body: JSON.stringify(json) }),
      });
      const text = await response.text();
      const body: unknown = response.headers.get('content-type')?.includes('json') ? JSON.parse(text) : text;
      return { status: response.status, body };
    };
  }

  it('is not affected by global pipes, or by interceptors that cache, wrap or replace errors', async () => {
    let cached: unknown;
    const cache: NestInterceptor = {
      intercept: (_context, next) => (cached ? of(cached) : next.handle().pipe(tap((value: unknown) => (cached = value)))),
    };
    const wrap: NestInterceptor = {
      intercept: (_context, next) =>
        next.handle().pipe(
          map((data: unknown) => ({ data })),
          catchError(() => throwError(() => new Error('replaced'))),
        ),
    };
    const call = await start(() => app.useGlobalInterceptors(cache, wrap).useGlobalPipes({ transform: () => 'replaced' }));
    expect(await call('POST', '/jobs', { id: 'a', type: 't' })).toMatchObject({ status: 201, body: { id: 'a' } });
    expect(await call('POST', '/jobs/a/retry')).toMatchObject({ status: 409, body: { code: 'not_dead' } });
    expect(await call('POST', '/jobs/a/cancel')).toMatchObject({ status: 200, body: { state: 'cancelled' } });
    expect(await call('POST', '/jobs/a/delete')).toMatchObject({ status: 200, body: { id: 'a' } });
    expect(await call('GET', '/jobs/a')).toMatchObject({ status: 404, body: { code: 'not_found' } });
    expect((await call('GET', '/metrics')).body).toMatch(/^# HELP/);
    expect((await call('GET', '/dashboard')).body).toContain('<!doctype html>');
  });

  it.each([
    [[SetMetadata('isPublic', true)], 200],
    [[], 403],
  ])('passes a global login guard only if `decorators` mark its routes (%#)', async (decorators, status) => {
    const call = await start(
      () => app.useGlobalGuards({ canActivate: (context) => new Reflector().get('isPublic', context.getHandler()) === true }),
      { decorators },
    );
    expect((await call('GET', '/stats')).status).toBe(status);
  });

  it.each([429, 402, 503])('keeps the status %d of a global guard', async (status) => {
    const call = await start(() => app.useGlobalGuards({ canActivate: () => Promise.reject(new HttpException('no', status)) }));
    expect(await call('GET', '/stats')).toMatchObject({ status, body: { statusCode: status } });
  });

  it('rejects undeclared input', async () => {
    const call = await start();
    const job = { id: 'a', type: 't' };
    expect(await call('POST', '/jobs?priority=9', job)).toMatchObject({
      status: 400,
      body: { fields: { priority: 'belongs in the request body' } },
    });
    expect(await call('POST', '/jobs?_=1', job)).toMatchObject({ status: 400, body: { fields: { _: expect.any(String) } } });
    expect((await call('POST', '/jobs', job)).status).toBe(201);
    expect(await call('GET', '/jobs/a?wait=5')).toMatchObject({ status: 400, body: { fields: { wait: expect.any(String) } } });
    expect(await call('POST', '/jobs/a/cancel', { force: true })).toMatchObject({
      status: 400,
      body: { fields: { force: expect.any(String) } },
    });
    expect(await call('POST', '/jobs/a/run', {})).toMatchObject({ status: 200 });
  });

  it.each(['/stats?_=1700000000', '/jobs?state=dead&_t=1', '/metrics?module=orchd'])('accepts what a client adds to %s', async (path) => {
    const call = await start();
    expect(await call('GET', path)).toMatchObject({ status: 200 });
  });

  it('serves the metrics without waiting for a handover of the storage', async () => {
    const call = await start();
    const storage = app.get(StorageAdapter);
    jest.spyOn(storage, 'health').mockReturnValue({ ...storage.health(), awaitsServer: true });
    jest.spyOn(storage, 'counts').mockReturnValue(new Promise(() => undefined));
    expect((await call('GET', '/metrics')).body).toContain('orchd_storage_writable 1');
  });

  it('reports what it did when the storage fails part-way', async () => {
    const call = await start();
    const storage = app.get(StorageAdapter);
    for (const id of ['a', 'b']) await call('POST', '/jobs', { id, type: 't' });
    const page = { jobs: (await storage.list({})).jobs.map((job) => ({ ...job, state: 'dead' as const })), nextCursor: null };
    const outage = new OrchdError('storage_unavailable', 'the connection was lost');
    jest.spyOn(storage, 'list').mockResolvedValue(page);
    jest.spyOn(storage, 'redrive').mockRejectedValue(outage).mockResolvedValueOnce(page.jobs[0]!);
    expect((await call('POST', '/bulk/retry?all=true')).body).toMatchObject({
      count: 1,
      ids: ['a'],
      error: expect.stringContaining('the connection was lost'),
    });
    expect((await call('POST', '/bulk/retry?all=true')).body).toMatchObject({ code: 'storage_unavailable' });

    jest.spyOn(storage, 'list').mockRejectedValue(outage);
    expect(await call('POST', '/queues/mail/pause')).toMatchObject({ status: 200, body: { paused: true } });
  });
});

it('is excluded from the Swagger document by default', () => {
  const excluded = (swagger?: boolean): unknown =>
    Reflect.getMetadata('swagger/apiExcludeController', OrchdApiModule.forRoot({ guards: [], swagger }).controllers![0]!);
  expect([excluded(), excluded(true)]).toEqual([[true], [false]]);
});

it('rejects unknown options, reports those that have no effect, and does not take `isAccessChecked: false` for access control', () => {
  expect(ignoredOptions({ guards: [], imports: [], path: 'orchd' })).toEqual([]);
  expect(ignoredOptions({ token: 't', imports: [] })).toEqual([expect.stringContaining('`imports`')]);
  expect(() => OrchdApiModule.forRoot({ guards: [], redacted: ['card'] } as never)).toThrow('redacted: is not an option of OrchdApiModule');
  expect(() => OrchdApiModule.forRoot({ isAccessChecked: false } as never)).toThrow('token: must be set');
});
