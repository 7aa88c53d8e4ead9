// test/install also runs this file on every supported version of Nest, so it imports only public entry points.
import { Controller, Get, HttpException, Module, type DynamicModule, type INestApplication, type Type } from '@nestjs/common';
import { ExpressAdapter } from '@nestjs/platform-express';
import { FastifyAdapter } from '@nestjs/platform-fastify';
import { Test } from '@nestjs/testing';
import { QueueModule, QueueService, WorkerPool, WorkerPoolModule } from '@orchd/queue';
import { StorageModule } from '@orchd/storage';
import { OrchdApiModule } from './index.js';

const TOKEN = 'a-token-from-the-settings';

@Module({ providers: [{ provide: 'TOKEN', useValue: TOKEN }], exports: ['TOKEN'] })
class SettingsModule {}

function builder(api: DynamicModule, controllers: Type[] = []) {
  const imports = [StorageModule.forRoot({ storage: 'memory' }), QueueModule.forRoot(), WorkerPoolModule.forRoot(), api];
  return Test.createTestingModule({ imports, controllers });
}

describe.each([
  ['Express', () => new ExpressAdapter()],
  ['Fastify', () => new FastifyAdapter()],
])('OrchdApiModule on %s', (_name, adapter) => {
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
