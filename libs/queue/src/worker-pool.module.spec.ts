import { Inject, Injectable, Module, Scope, type LoggerService, type ModuleMetadata, type OnModuleInit } from '@nestjs/common';
import { REQUEST } from '@nestjs/core';
import { Test, type TestingModule } from '@nestjs/testing';
import { StorageAdapter, StorageModule } from '@orchd/storage';
import { MemoryStorageAdapter } from '@orchd/storage/memory';
import type { Handler, HandlerOptions } from './handler/handler.js';
import type { JobContext } from './handler/job-context.js';
import { HandlerRegistry } from './handler/handler.registry.js';
import type { Job } from './job/job.js';
import { silentLog } from './logging/log.js';
import { JobHandler, type HandlerOptionsFactory } from './nest/decorators.js';
import { QueueModule } from './queue.module.js';
import { QueueService } from './queue.service.js';
import { createQueue } from './standalone/create-queue.js';
import { WorkerPool } from './worker-pool.js';
import { WorkerPoolModule } from './worker-pool.module.js';
import { until } from './worker-pool/pool.fixture.js';

@Injectable()
class Mailer {
  readonly sent: string[] = [];
}

@JobHandler('mail.send', { queue: 'mail', maxAttempts: 2 })
class SendMail implements Handler<{ to: string }> {
  constructor(private readonly mailer: Mailer) {}

  async handle(job: Job<{ to: string }>, ctx: JobContext): Promise<{ attempt: number }> {
    this.mailer.sent.push(job.payload.to);
    return { attempt: ctx.attempt };
  }
}

@Module({ providers: [Mailer, SendMail], exports: [Mailer] })
class MailModule {}

describe('QueueModule and WorkerPoolModule', () => {
  let module: TestingModule | null = null;
  let storage: MemoryStorageAdapter;

  async function application(metadata: ModuleMetadata, logger: LoggerService | false = false): Promise<TestingModule> {
    storage = new MemoryStorageAdapter();
    module = await Test.createTestingModule({
      ...metadata,
      imports: [StorageModule.forRoot({ adapter: storage }), ...(metadata.imports ?? [])],
    }).compile();
    module.useLogger(logger);
    return module.init();
  }

  afterEach(async () => {
    await module?.close();
    module = null;
  });

  it('run a handler with its injected dependencies', async () => {
    const app = await application({ imports: [QueueModule.forRoot(), WorkerPoolModule.forRoot({ queues: { mail: 1 } }), MailModule] });
    const queue = app.get(QueueService);
    const { id } = await queue.enqueue({ type: 'mail.send', payload: { to: 'ada' } });
    await until(async () => (await queue.get(id))!.state === 'done', 'the job');
    expect(app.get(Mailer).sent).toEqual(['ada']);
    expect(await queue.get(id)).toMatchObject({ queue: 'mail', maxAttempts: 2, result: { attempt: 1 } });
  });

  it('log the queues, their workers and the number of handlers once', async () => {
    const lines: string[] = [];
    const pool = WorkerPoolModule.forRoot({ queues: { mail: 2 } });
    const app = await application(
      { imports: [QueueModule.forRoot(), QueueModule.forFeature({ name: 'reports', workers: 3 }), pool, MailModule] },
      { ...silentLog, log: (line: string) => lines.push(line) },
    );
    app.get(WorkerPool).start();
    expect(lines.filter((line) => line.startsWith('started'))).toEqual(['started 5 workers (mail: 2, reports: 3) with 1 handler']);
  });

  it.each(['info', 'debug'])('log the start to a custom log whose best level for it is %s', async (level) => {
    const lines: string[] = [];
    const log = { ...silentLog, [level]: (line: string) => lines.push(line) };
    await application({ imports: [WorkerPoolModule.forRoot({ workers: 1, log })] });
    expect(lines).toEqual(['started 1 worker (default: 1) with 0 handlers']);
  });

  it('start with a custom log that only has warn and error', async () => {
    const log = { ...silentLog, debug: undefined as never };
    await expect(application({ imports: [WorkerPoolModule.forRoot({ workers: 1, log })] })).resolves.toBeDefined();
  });

  it('log the start, unlike createQueue', async () => {
    const lines: string[] = [];
    const note = (line: string): number => lines.push(line);
    const log = { ...silentLog, info: note, debug: note };
    const queue = await createQueue({ storage: 'memory', handlers: { job: () => 'ran' }, log });
    await queue.close();
    expect(lines).toEqual([]);
  });

  it('take their options from an asynchronous factory', async () => {
    const app = await application({
      imports: [
        QueueModule.forRootAsync({ useFactory: async () => ({ maxAttempts: 9 }) }),
        WorkerPoolModule.forRootAsync({
          imports: [MailModule],
          inject: [Mailer],
          useFactory: async (mailer: Mailer) => ({ queues: { mail: 3 + mailer.sent.length } }),
        }),
        MailModule,
      ],
    });
    expect(app.get(WorkerPool).snapshot().workers).toMatchObject({ configured: 3, healthy: 3 });
    app.get(HandlerRegistry).register('other', () => null);
    const { id } = await app.get(QueueService).enqueue({ type: 'other', queue: 'mail' });
    expect(await app.get(QueueService).get(id)).toMatchObject({ maxAttempts: 9 });
  });

  it('find handlers that a factory creates, and each only once', async () => {
    const app = await application({
      imports: [QueueModule.forRoot(), WorkerPoolModule.forRoot({ queues: { mail: 1 } })],
      providers: [
        Mailer,
        { provide: 'MAIL', inject: [Mailer], useFactory: (mailer: Mailer) => new SendMail(mailer) },
        { provide: 'ALIAS', useExisting: 'MAIL' },
      ],
    });
    expect(app.get(HandlerRegistry).get('mail.send')).toBeDefined();
  });

  it('run handlers that a module registers manually', async () => {
    @Module({})
    class PlainModule implements OnModuleInit {
      constructor(private readonly registry: HandlerRegistry) {}

      onModuleInit(): void {
        this.registry.register('plain', (job: Job<number>) => job.payload + 1);
      }
    }
    const app = await application({ imports: [QueueModule.forRoot(), WorkerPoolModule.forRoot(), PlainModule] });
    const queue = app.get(QueueService);
    const { id } = await queue.enqueue({ type: 'plain', payload: 1 });
    await until(async () => (await queue.get(id))!.result === 2, 'the job');
  });

  it('fail to start with two handlers for one type', async () => {
    @JobHandler('mail.send')
    class SendMailToo implements Handler {
      handle(): void {
        // never called
      }
    }
    const started = application({
      imports: [QueueModule.forRoot(), WorkerPoolModule.forRoot()],
      providers: [Mailer, SendMail, SendMailToo],
    });
    await expect(started).rejects.toMatchObject({ code: 'invalid_argument', field: 'type' });
  });

  it.each([
    ['StorageModule', () => [StorageModule.forRoot({ storage: 'memory' }), QueueModule.forRoot()]],
    ['QueueModule', () => [QueueModule.forRoot(), QueueModule.forRoot({ maxAttempts: 2 })]],
    ['WorkerPoolModule', () => [QueueModule.forRoot(), WorkerPoolModule.forRoot(), WorkerPoolModule.forRoot({ workers: 1 })]],
  ])('fail to start with a second %s', async (name, imports) => {
    await expect(application({ imports: imports() })).rejects.toThrow(`${name} is imported more than once`);
  });

  it('let a test replace a handler', async () => {
    const imports = [
      StorageModule.forRoot({ storage: 'memory' }),
      QueueModule.forRoot(),
      WorkerPoolModule.forRoot({ queues: { mail: 1 } }),
    ];
    const handled: unknown[] = [];
    module = await Test.createTestingModule({ imports: [...imports, MailModule] })
      .overrideProvider(SendMail)
      .useValue({
        handle: (job: Job) => {
          handled.push(job.payload);
        },
      })
      .compile();
    await module.init();
    await module.get(QueueService).enqueue({ type: 'mail.send', payload: 1 });
    await until(() => handled.length > 0, 'the job');
    expect(handled).toEqual([1]);
  });

  it('let a handler class provide options that are only known at startup', async () => {
    @Injectable()
    class Config {
      get = (): Promise<number> => Promise.resolve(1234);
    }
    @JobHandler('mail.digest', { queue: 'mail', timeoutMs: 1, maxAttempts: 7 })
    class Digest implements Handler, HandlerOptionsFactory {
      constructor(private readonly config: Config) {}
      async createHandlerOptions() {
        return { timeoutMs: await this.config.get(), maxAttempts: undefined };
      }
      handle(): void {
        // Not called.
      }
    }
    const app = await application({ imports: [QueueModule.forRoot(), WorkerPoolModule.forRoot()], providers: [Config, Digest] });
    expect(app.get(HandlerRegistry).get('mail.digest')).toMatchObject({
      runIn: 'inline',
      options: { queue: 'mail', timeoutMs: 1234, maxAttempts: 7 },
    });
  });

  it('let a class represent a module file, which runs in a thread', async () => {
    const module = new URL('./resize.thread.js', import.meta.url);
    @JobHandler('photo.resize', { module })
    class Resize {}
    const app = await application({ imports: [QueueModule.forRoot(), WorkerPoolModule.forRoot()], providers: [Resize] });
    expect(app.get(HandlerRegistry).get('photo.resize')).toMatchObject({ target: module, runIn: 'process' });
  });

  it.each([
    ['module', new URL('https://example.org/handler.js'), {}],
    ['runIn', new URL('file:///handler.js'), { runIn: 'inline' }],
    ['runIn', new URL('file:///handler.js'), { runIn: 'cluster' }],
    ['resourceLimits.stackSizeMb', new URL('file:///handler.js'), { resourceLimits: { stackSizeMb: 0 } }],
    ['resourceLimits.heapMb', new URL('file:///handler.js'), { resourceLimits: { heapMb: 100 } }],
    ['resourceLimits', new URL('file:///handler.js'), { resourceLimits: null }],
    ['recycleAfter', new URL('file:///handler.js'), { recycleAfter: 1.5 }],
  ])('reject a handler with an invalid %s: %s %j', (field, url, options) => {
    expect(() => new HandlerRegistry().register('job', url, options as HandlerOptions)).toThrow(expect.objectContaining({ field }));
  });

  it.each(['thread', 'process'] as const)(
    'fail to start with a class that should run in a %s, because an instance cannot be sent there',
    async (runIn) => {
      @JobHandler('cpu', { runIn })
      class Cpu implements Handler {
        handle(): void {
          // never called
        }
      }
      await expect(application({ imports: [WorkerPoolModule.forRoot()], providers: [Cpu] })).rejects.toMatchObject({ field: 'runIn' });
    },
  );

  it('enqueue jobs for remote handlers with their declared options, without instantiating them', async () => {
    const app = await application({
      imports: [QueueModule.forRoot({ remoteHandlers: [SendMail] }), WorkerPoolModule.forRoot({ queues: { other: 1 } })],
    });
    const queue = app.get(QueueService);
    const { id } = await queue.enqueue({ type: 'mail.send', payload: { to: 'ada' } });
    expect(await queue.get(id)).toMatchObject({ state: 'ready', queue: 'mail', maxAttempts: 2 });
    await expect(queue.enqueue({ type: 'bill.send' })).rejects.toMatchObject({ field: 'queue' });
    const refused = () => new QueueService(storage, new HandlerRegistry(), { remoteHandlers: [Mailer] });
    expect(refused).toThrow(expect.objectContaining({ code: 'invalid_argument', field: 'remoteHandlers' }));
  });

  it('create a handler for each job if it has request-scoped dependencies, with the job as the request', async () => {
    @Injectable({ scope: Scope.REQUEST })
    class Tenant {
      readonly name: string;
      constructor(@Inject(REQUEST) job: Job<{ tenant: string }>) {
        this.name = job.payload.tenant;
      }
    }
    @JobHandler('scoped')
    class Scoped implements Handler {
      handled = 0;
      constructor(readonly tenant: Tenant) {}
      async handle(): Promise<string> {
        return `${this.tenant.name} ${++this.handled}`;
      }
    }
    const app = await application({ imports: [QueueModule.forRoot(), WorkerPoolModule.forRoot()], providers: [Tenant, Scoped] });
    const queue = app.get(QueueService);
    const results = ['ada', 'bob'].map(async (tenant) => {
      const { id } = await queue.enqueue({ type: 'scoped', payload: { tenant } });
      return (await queue.waitFor(id))!.result;
    });
    expect(await Promise.all(results)).toEqual(['ada 1', 'bob 1']);
  });

  it.each(['scope', 'factory'])('create a handler for each job if its own %s requires that', async (how) => {
    @JobHandler('scoped')
    @Injectable(how === 'scope' ? { scope: Scope.REQUEST } : {})
    class Scoped implements Handler {
      handled = 0;
      handle = async (): Promise<number> => ++this.handled;
    }
    const provider = how === 'scope' ? Scoped : { provide: Scoped, useFactory: () => new Scoped(), inject: [REQUEST] };
    const queue = (await application({ imports: [QueueModule.forRoot(), WorkerPoolModule.forRoot()], providers: [provider] })).get(
      QueueService,
    );
    for (let i = 0; i < 2; i++) expect((await queue.waitFor((await queue.enqueue({ type: 'scoped' })).id))!.result).toBe(1);
  });

  it('fail to start with a handler that has no handle()', async () => {
    @JobHandler('empty')
    class Empty {}
    await expect(application({ imports: [WorkerPoolModule.forRoot()], providers: [Empty] })).rejects.toMatchObject({ field: 'handler' });
  });

  it.each([
    [{ heartbeatTimeoutMs: 0 }, 'heartbeatTimeoutMs'],
    [{ timeoutMs: -1 }, 'timeoutMs'],
    [{ maxAttempts: 0 }, 'maxAttempts'],
    [{ queue: 'a b' }, 'queue'],
    [{ backoff: { baseMs: NaN } }, 'backoff.baseMs'],
  ])('reject the handler options %j and report the field', async (options, field) => {
    const registry = new HandlerRegistry();
    expect(() => registry.register('job', () => null, options)).toThrow(expect.objectContaining({ code: 'invalid_argument', field }));
    expect(() => registry.register('1job', () => null)).toThrow(expect.objectContaining({ field: 'type' }));
  });

  it.each<[unknown, string]>([
    ['5000', "not '5000'"],
    [NaN, 'not NaN'],
  ])('report a timeout that is not an integer: %p', (timeoutMs, shown) => {
    expect(() => new HandlerRegistry().register('job', () => null, { timeoutMs } as HandlerOptions)).toThrow(shown);
  });

  it('work separately, so that one process can only enqueue jobs and another only run them', async () => {
    const api = await application({ imports: [QueueModule.forRoot()] });
    const { id } = await api.get(QueueService).enqueue({ type: 'mail.send', queue: 'mail', payload: { to: 'bob' } });
    const workers = await Test.createTestingModule({
      imports: [StorageModule.forRoot({ adapter: storage }), WorkerPoolModule.forRoot({ queues: { mail: 1 } }), MailModule],
    }).compile();
    workers.useLogger(false);
    await workers.init();
    await until(async () => (await api.get(QueueService).get(id))!.state === 'done', 'the job');
    await workers.close();
  });

  it('start no worker before the storage is open, and none automatically if that is turned off', async () => {
    const app = await application({
      imports: [QueueModule.forRoot(), WorkerPoolModule.forRoot({ autoStart: false, queues: { mail: 1 } }), MailModule],
    });
    const queue = app.get(QueueService);
    const { id } = await queue.enqueue({ type: 'mail.send', payload: { to: 'eve' } });
    expect((await queue.stats()).workers).toMatchObject({ configured: 1, healthy: 0 });
    app.get(WorkerPool).start();
    await until(async () => (await queue.get(id))!.state === 'done', 'the job');
  });

  it('shut down in phases: stop claiming, let running jobs finish, and then close the storage', async () => {
    const app = await application({ imports: [QueueModule.forRoot(), WorkerPoolModule.forRoot({ workers: 1 })] });
    const queue = app.get(QueueService);
    let finish!: (value: string) => void;
    app.get(HandlerRegistry).register('job', () => new Promise<string>((resolve) => (finish = resolve)));
    const { id } = await queue.enqueue({ type: 'job' });
    const { id: next } = await queue.enqueue({ type: 'job' });
    await until(() => finish !== undefined, 'the handler');
    const closing = app.close();
    module = null;
    await until(() => queue.draining, 'the first phase');
    expect(await queue.get(id)).toMatchObject({ state: 'active' });
    const closed = new Promise<unknown[]>((resolve) => {
      const close = storage.close.bind(storage);
      storage.close = async () => {
        resolve(await Promise.all([storage.get(id), storage.get(next)]));
        return close();
      };
    });
    finish('in time');
    await closing;
    expect(await closed).toMatchObject([
      { state: 'done', result: '"in time"' },
      { state: 'ready', starts: 0 },
    ]);
    await expect(app.get(StorageAdapter).counts()).rejects.toMatchObject({ code: 'not_open' });
    await expect(queue.enqueue({ type: 'job' })).rejects.toMatchObject({ code: 'draining' });
  });
});
