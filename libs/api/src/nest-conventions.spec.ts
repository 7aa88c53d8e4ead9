// test/install also runs this file on every supported version of Nest, so it imports only public entry points.
import { Controller, Get, HttpException, Module, type DynamicModule, type INestApplication, type Type } from '@nestjs/common';
import { UseInterceptors, type MiddlewareConsumer, type NestInterceptor } from '@nestjs/common';
import { APP_FILTER } from '@nestjs/core';
import { ExpressAdapter } from '@nestjs/platform-express';
import { FastifyAdapter } from '@nestjs/platform-fastify';
import { Test } from '@nestjs/testing';
import { JobFailedError, QueueModule, QueueService, ResultTimeoutError, WorkerPool, WorkerPoolModule, type Job } from '@orchd/queue';
import { InvalidArgumentError, OrchdError, StorageAdapter, StorageModule } from '@orchd/storage';
import { OrchdApiModule, OrchdExceptionFilter } from './index.js';

const TOKEN = 'a-token-from-the-settings';

@Module({ providers: [{ provide: 'TOKEN', useValue: TOKEN }], exports: ['TOKEN'] })
class SettingsModule {}

function builder(api: DynamicModule, controllers: Type[] = []) {
  const imports = [StorageModule.forRoot({ storage: 'memory' }), QueueModule.forRoot(), WorkerPoolModule.forRoot(), api];
  return Test.createTestingModule({ imports, controllers });
}

const PLATFORMS: [string, () => ExpressAdapter | FastifyAdapter][] = [
  ['Express', () => new ExpressAdapter()],
  ['Fastify', () => new FastifyAdapter()],
];

describe.each(PLATFORMS)('OrchdApiModule on %s', (_name, adapter) => {
  let app: INestApplication;
  afterEach(() => app.close());

  async function serve(testing: ReturnType<typeof builder>) {
    app = (await testing.compile()).createNestApplication(adapter()).setGlobalPrefix('api');
    await app.listen(0, '127.0.0.1');
    return async (path: string, headers = {}) => {
      const response = await fetch(`${await app.getUrl()}/api${path}`, { headers });
      return { status: response.status, url: response.url, text: await response.text() };
    };
  }

  it('takes its token from a factory, and redirects its mount path to the dashboard', async () => {
    const useFactory = async (token: string) => ({ token });
    const get = await serve(
      builder(OrchdApiModule.forRootAsync({ path: 'admin/jobs', imports: [SettingsModule], inject: ['TOKEN'], useFactory })),
    );
    expect((await get('/admin/jobs/stats')).status).toBe(401);
    expect((await get('/admin/jobs/stats', { authorization: `Bearer ${TOKEN}` })).status).toBe(200);
    for (const path of ['/admin/jobs', '/admin/jobs/?a=b/c'])
      expect(new URL((await get(path)).url).pathname).toBe('/api/admin/jobs/dashboard');
  });

  it("leaves the application's own route at the mount path alone", async () => {
    @Controller('orchd')
    class Own {
      @Get() page() {
        return 'own';
      }
    }
    const get = await serve(builder(OrchdApiModule.forRoot({ path: 'orchd', guards: [] }), [Own]));
    expect((await get('/orchd')).text).toBe('own');
  });

  it("passes on a guard's message, except for an internal error", async () => {
    let status: number;
    class Guard {
      canActivate(): boolean {
        throw new HttpException('Ask Ada', status);
      }
    }
    const get = await serve(builder(OrchdApiModule.forRootAsync({ guards: [Guard], useFactory: () => ({}) })));
    app.useLogger(false);
    for (status of [400, 402, 403, 500])
      expect(JSON.parse((await get('/stats')).text)).toMatchObject({
        statusCode: status,
        message: status < 500 ? 'Ask Ada' : 'internal error',
      });
  });

  it('applies a filter that an interceptor has renamed', async () => {
    const intercept: NestInterceptor['intercept'] = (context, next) => {
      Object.defineProperty(context.switchToHttp().getRequest(), 'query', { value: { type: 'mail', olderThanMs: '3600000' } });
      return next.handle();
    };
    const get = await serve(builder(OrchdApiModule.forRoot({ guards: [], decorators: [UseInterceptors({ intercept })] })));
    await app.get(StorageAdapter).enqueue([{ type: 'mail', queue: 'idle', payload: 'null', maxAttempts: 1 }]);
    expect(JSON.parse((await get('/bulk/cancel?type=mail&older_than_ms=3600000')).text)).toMatchObject({ count: 0 });
    expect(JSON.parse((await get('/bulk/cancel?type=mail')).text)).toMatchObject({ count: 1 });
  });

  it('starts with mocks of the queue and the pool', async () => {
    const testing = builder(OrchdApiModule.forRoot({ guards: [] }));
    const get = await serve(testing.overrideProvider(QueueService).useValue({}).overrideProvider(WorkerPool).useValue({}));
    expect((await get('/openapi.json')).status).toBe(200);
  });
});

it.each([
  ['token', {}],
  ['token', { token: undefined }],
  ['guards', { token: TOKEN, guards: [] }],
])('OrchdApiModule.forRootAsync rejects the %s of %j', async (field, options) => {
  await expect(builder(OrchdApiModule.forRootAsync({ useFactory: () => options })).compile()).rejects.toMatchObject({ field });
});

describe.each(PLATFORMS)('OrchdExceptionFilter on %s', (_name, adapter) => {
  const ADDRESS = 'db.internal:5432';
  let app: INestApplication;
  let thrown: Error;
  let logged: string[];

  @Controller()
  class Orders {
    @Get(['route', 'middleware']) order() {
      throw thrown;
    }
  }

  @Module({ controllers: [Orders], providers: [{ provide: APP_FILTER, useClass: OrchdExceptionFilter }] })
  class Shop {
    configure(consumer: MiddlewareConsumer) {
      consumer.apply(() => Promise.reject(thrown)).forRoutes('middleware');
    }
  }

  beforeAll(async () => {
    app = (await Test.createTestingModule({ imports: [Shop] }).compile()).createNestApplication(adapter());
    app.useLogger({ log: () => undefined, warn: () => undefined, error: (line: unknown) => logged.push(String(line)) });
    await app.listen(0, '127.0.0.1');
  });
  afterAll(() => app.close());

  async function respondTo(error: Error, path = 'route') {
    thrown = error;
    logged = [];
    const response = await fetch(`${await app.getUrl()}/${path}`);
    return { status: response.status, retryAfter: response.headers.get('retry-after'), body: await response.json() };
  }

  it.each(['route', 'middleware'])('responds to an invalid payload in a %s with 400 and the field', async (path) => {
    const fields = { 'payload.userId': 'is required' };
    const body = { statusCode: 400, code: 'invalid_argument', message: 'payload.userId: is required', fields };
    expect(await respondTo(new InvalidArgumentError('payload.userId', 'is required'), path)).toEqual({
      status: 400,
      retryAfter: null,
      body,
    });
    expect(logged).toEqual([]);
  });

  it.each<[number, string, Error]>([
    [403, 'forbidden', new OrchdError('forbidden', ADDRESS)],
    [409, 'already_finished', new JobFailedError({ id: '1', state: 'dead', error: { message: ADDRESS } } as Job)],
    [409, 'not_finished', new ResultTimeoutError({ id: '1', state: 'active' } as Job, new OrchdError('storage_unavailable', ADDRESS))],
    [500, 'internal', new OrchdError('of_a_later_version' as never, ADDRESS)],
    [503, 'storage_unavailable', new OrchdError('storage_unavailable', ADDRESS)],
    [503, 'outcome_unknown', new OrchdError('outcome_unknown', ADDRESS)],
  ])('responds with %i %s, and only logs the details', async (status, code, error) => {
    const response = await respondTo(error);
    expect(response).toMatchObject({ status, retryAfter: status === 503 ? '1' : null, body: { code } });
    expect(JSON.stringify(response)).not.toContain(ADDRESS);
    expect(logged).toEqual([expect.stringContaining(ADDRESS)]);
  });

  it('leaves other errors and other transports to Nest', async () => {
    expect((await respondTo(new HttpException('Ask Ada', 402))).body).toEqual({ statusCode: 402, message: 'Ask Ada' });
    expect(() => new OrchdExceptionFilter().catch(new OrchdError('conflict', 'taken'), { getType: () => 'rpc' } as never)).not.toThrow();
  });
});
