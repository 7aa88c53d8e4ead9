import { Injectable } from '@nestjs/common';
import { Test } from '@nestjs/testing';
import { QueueService } from '../queue.service.js';
import { OrchdTesting, OrchdTestingModule } from '../testing/index.js';
import { SandboxFixture } from '../worker-pool/sandbox/sandbox.fixture.js';
import { JobHandler } from './decorators.js';

// These tests mostly wait for real timers, so they run at the same time.
describe('a Nest application', () => {
  it.concurrent('reports that a test has not called init()', async () => {
    const app = await Test.createTestingModule({ imports: [OrchdTestingModule.forRoot()] }).compile();
    const calls = [app.get(QueueService).enqueue({ type: 'mail' }), app.get(OrchdTesting).drain()];
    await Promise.all(calls.map((call) => expect(call).rejects.toThrow('Call app.init()')));
    await app.close();
  });

  it.concurrent('starts although a hook waits for its job in a way that orchd cannot see', async () => {
    @Injectable()
    class Cache {
      isWarm = false;
      #resolve?: (isWarm: boolean) => void;
      constructor(private readonly queue: QueueService) {}
      async onApplicationBootstrap() {
        const warmed = new Promise<boolean>((resolve) => (this.#resolve = resolve));
        await this.queue.enqueue({ type: 'warm' });
        this.isWarm = await warmed;
      }
      @JobHandler('warm') warm() {
        this.#resolve!(true);
      }
    }
    const app = await Test.createTestingModule({ imports: [OrchdTestingModule.forRoot()], providers: [Cache] }).compile();
    await app.init();
    await app.close();
    expect(app.get(Cache).isWarm).toBe(true);
  });

  it.concurrent.each([
    ['thread', true],
    ['process', false],
  ] as const)("claims no jobs in its handler's %s, and rejects those that it would lose (autoStart: %s)", async (runIn, autoStart) => {
    const fixture = await SandboxFixture.create({}, runIn);
    fixture.handler(
      'copy',
      `import { createRequire } from 'node:module';
      const require = createRequire(${JSON.stringify(import.meta.url)});
      const { JobHandler, HandlerRegistry, QueueModule, QueueService, WorkerPool, WorkerPoolModule } = require('orchd/queue');
      class Copy {}
      JobHandler('copy', { module: new URL(import.meta.url) })(Copy);
      const { StorageAdapter, StorageModule } = require('orchd/storage');
      const storage = StorageModule.forRoot({ storage: 'memory' });
      const imports = [storage, QueueModule.forRoot(), WorkerPoolModule.forRoot({ autoStart: ${autoStart} })];
      const root = { module: class Root {}, imports, providers: [Copy] };
      const app = await require('@nestjs/core').NestFactory.createApplicationContext(root, { logger: false });
      app.get(HandlerRegistry).register('inline', () => {});
      if (!${autoStart}) app.get(WorkerPool).start();
      export async function handle() {
        const queue = app.get(QueueService);
        const { field } = await queue.enqueue({ type: 'inline' }).catch((error) => error);
        const [{ id }] = await app.get(StorageAdapter).enqueue([{ queue: 'default', type: 'inline', payload: 'null' }]);
        return require('rxjs').of([field, (await queue.waitFor(id, { timeoutMs: 300 })).state]);
      }`,
    );
    const job = await fixture.done(await fixture.enqueue('copy')).finally(() => fixture.close());
    expect(job.result).toBe('["storage","ready"]');
  });
});
