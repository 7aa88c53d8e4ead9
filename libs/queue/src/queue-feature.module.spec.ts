import { Module, type DynamicModule, type Type } from '@nestjs/common';
import { Test, type TestingModule } from '@nestjs/testing';
import { StorageAdapter, StorageModule } from '@orchd/storage';
import { HandlerRegistry } from './handler/handler.registry.js';
import { QueueModule, type QueueFeature } from './queue.module.js';
import { QueueService } from './queue.service.js';
import { OrchdTesting } from './testing/orchd-testing.js';
import { OrchdTestingModule } from './testing/orchd-testing.module.js';
import { WorkerPool } from './worker-pool.js';
import { WorkerPoolModule } from './worker-pool.module.js';

const rate = { jobs: 1, perMs: 60_000 };
let app: TestingModule | undefined;

function feature(...queues: QueueFeature[]): Type {
  @Module({ imports: [QueueModule.forFeature(...queues)] })
  class Feature {}
  return Feature;
}

async function start(...imports: (Type | DynamicModule)[]): Promise<TestingModule> {
  app = await Test.createTestingModule({ imports }).compile();
  return app.init();
}

const root = (): DynamicModule[] => [StorageModule.forRoot({ storage: 'memory' }), QueueModule.forRoot()];

afterEach(async () => {
  await app?.close();
  app = undefined;
});

describe('QueueModule.forFeature', () => {
  it('adds the queues of every feature module to the pool, whose own options take precedence', async () => {
    const features = [
      feature({ name: 'mail', workers: 4, rate }),
      feature({ name: 'video', maxActive: 2 }, { name: 'mail', workers: 4, rate }),
    ];
    const app = await start(...features, ...root(), WorkerPoolModule.forRoot({ queues: { mail: 8 } }));
    expect(Object.fromEntries(app.get(WorkerPool).queues)).toEqual({ mail: { workers: 8, rate }, video: { workers: 16, maxActive: 2 } });
  });

  it('runs jobs of the queue in a test, without its rate', async () => {
    const app = await start(OrchdTestingModule.forRoot(), feature({ name: 'mail', rate }));
    app.get(HandlerRegistry).register('send', () => null, { queue: 'mail' });
    await app.get(QueueService).enqueueMany([{ type: 'send' }, { type: 'send' }]);
    await app.get(OrchdTesting).drain();
    expect((await app.get(QueueService).stats()).counts.done).toBe(2);
  });

  it('starts no workers in a process without a pool', async () => {
    const app = await start(...root(), feature({ name: 'mail' }));
    expect(app.get(QueueService).processStats().workers.configured).toBe(0);
  });

  it('combines the rules of a feature with those of the pool, which take precedence', async () => {
    const mail = feature({ name: 'mail', workers: 4, keepDead: 1, keepFinished: 2, defaults: { priority: 1, maxAttempts: 2 } });
    const app = await start(mail, ...root(), WorkerPoolModule.forRoot({ queues: { mail: { keepDead: 3, defaults: { priority: 9 } } } }));
    app.get(HandlerRegistry).register('send', () => null, { queue: 'mail' });
    const { id } = await app.get(QueueService).enqueue({ type: 'send' });
    expect(await app.get(StorageAdapter).get(id)).toMatchObject({ priority: 9, maxAttempts: 2 });
    expect(app.get(WorkerPool).queues.get('mail')).toEqual({ workers: 4 });
    expect(await app.get(StorageAdapter).listRecords('queue-retention')).toMatchObject([{ text: '{"keepFinished":2,"keepDead":3}' }]);
  });

  it('applies the defaults and publishes the retention in a process without a pool', async () => {
    const app = await start(...root(), feature({ name: 'mail', keepDead: 1, defaults: { maxAttempts: 2 } }));
    const { id } = await app.get(QueueService).enqueue({ type: 'send', queue: 'mail' });
    expect(await app.get(StorageAdapter).get(id)).toMatchObject({ maxAttempts: 2 });
    expect(await app.get(StorageAdapter).listRecords('queue-retention')).toMatchObject([{ name: 'mail', text: '{"keepDead":1}' }]);
  });

  it('publishes a generous global limit of a pool without workers', async () => {
    const app = await start(...root(), WorkerPoolModule.forRoot({ workers: 0, keepFinished: 0 }));
    expect(await app.get(StorageAdapter).listRecords('global-retention')).toMatchObject([{ text: '{"keepFinished":0}' }]);
  });

  it.each(['first', 'last'])('combines declarations that do not contradict each other, with a bare one %s', async (place) => {
    const owner = feature({ name: 'mail', workers: 4, keepDead: 1, defaults: { maxAttempts: 2 } });
    const features = [feature({ name: 'mail' }), owner, feature({ name: 'mail', rate, keepDead: 1, defaults: { priority: 1 } })];
    const app = await start(...root(), WorkerPoolModule.forRoot(), ...(place === 'first' ? features : features.reverse()));
    app.get(HandlerRegistry).register('send', () => null, { queue: 'mail' });
    const { id } = await app.get(QueueService).enqueue({ type: 'send' });
    expect(await app.get(StorageAdapter).get(id)).toMatchObject({ priority: 1, maxAttempts: 2 });
    expect(app.get(WorkerPool).queues.get('mail')).toEqual({ workers: 4, rate });
    expect(await app.get(StorageAdapter).listRecords('queue-retention')).toMatchObject([{ text: '{"keepDead":1}' }]);
  });

  it.each<[string, Partial<QueueFeature>]>([
    ['workers', { workers: 16 }],
    ['keepDead', { keepDead: 2 }],
    ['priority', { defaults: { priority: 2 } }],
  ])('reports that two declarations have different values of %s', async (option, other) => {
    const own = { name: 'mail', workers: 1, keepDead: 1, defaults: { priority: 1 } };
    const features = [feature(own), feature({ name: 'mail' }), feature({ name: 'mail', ...other })];
    await expect(start(...root(), WorkerPoolModule.forRoot(), ...features)).rejects.toThrow(`with different settings for ${option}`);
  });

  it('rejects two declarations that differ', async () => {
    const features = [feature({ name: 'mail', workers: 1 }), feature({ name: 'mail', workers: 2 })];
    await expect(start(...root(), WorkerPoolModule.forRoot(), ...features)).rejects.toThrow("'mail' is declared twice");
  });

  it.each<[unknown, string]>([
    ['mail', 'name'],
    [{ name: 'a:b' }, 'name'],
    [{ name: 'mail', workers: 0 }, 'queues.mail.workers'],
    [{ name: 'mail', concurrency: 2 }, 'concurrency'],
  ])('rejects %j', (queue, field) => {
    expect(() => QueueModule.forFeature(queue as QueueFeature)).toThrow(expect.objectContaining({ field }));
  });
});
