// test/install also runs this file on every supported version of Nest, so it imports only public entry points.
import { Global, Inject, Injectable, Module, Scope, UseGuards, type ModuleMetadata, type Provider, type Type } from '@nestjs/common';
import { ContextIdFactory, LazyModuleLoader, ModuleRef, REQUEST, type ContextId } from '@nestjs/core';
import { Test, type TestingModule, type TestingModuleBuilder } from '@nestjs/testing';
import { StorageModule } from '@orchd/storage';
import { defer, NEVER, of, type Observable } from 'rxjs';
import { defineJob, JobHandler, OnJobCancel, OnJobEvent, QueueModule, QueueService, WorkerPool, WorkerPoolModule } from '../index.js';
import type { HandlerOptionsFactory, Job, JobHandlerOptions, WorkerPoolOptions } from '../index.js';

let app: TestingModule;
let queue: QueueService;
let warnings: string[];

function moduleOf(metadata: ModuleMetadata): Type {
  @Module(metadata)
  class Feature {}
  return Feature;
}

/** Nest runs the hooks of such a module before those of orchd's own providers. */
function nested(...providers: Provider[]): Type {
  return [1, 2, 3].reduce((inner) => moduleOf({ imports: [inner] }), moduleOf({ providers }));
}

async function compile(
  { imports = [], providers }: ModuleMetadata,
  pool: WorkerPoolOptions = {},
  change = (builder: TestingModuleBuilder) => builder,
): Promise<void> {
  const orchd = [StorageModule.forRoot({ storage: 'memory' }), QueueModule.forRoot(), WorkerPoolModule.forRoot(pool)];
  app = await change(Test.createTestingModule({ imports: [...imports, ...orchd], providers })).compile();
  warnings = [];
  app.useLogger({ log: () => undefined, error: () => undefined, warn: (line: string) => warnings.push(line) });
  queue = app.get(QueueService);
}

async function start(...args: Parameters<typeof compile>): Promise<void> {
  await compile(...args);
  await app.init();
}

const hook = (name: string, run: () => unknown): Provider => ({ provide: Symbol(name), useValue: { [name]: run } });
const healthyWorkers = () => app.get(WorkerPool).snapshot().workers.healthy;

@JobHandler('echo', { maxAttempts: 7 })
class Echo {
  handle({ payload }: Job) {
    return payload;
  }
}

afterEach(() => app.close());

describe('the start of an application', () => {
  it('starts the workers after every bootstrap hook, even if the hooks enqueue', async () => {
    const seen: number[] = [];
    // Since 12.8, Nest calls the hook of an object only once, even if two modules provide it.
    const seed = () =>
      hook('onApplicationBootstrap', async () => {
        const id = `seed-${seen.length}`;
        await queue.get(id);
        await queue.enqueue({ type: 'echo', id });
        await queue.get(id);
        seen.push(healthyWorkers());
      });
    await start({ imports: [nested(seed())], providers: [Echo, seed()] }, { workers: 2 });
    expect([...seen, healthyWorkers()]).toEqual([0, 0, 2]);
  });

  it.each<[string, (id: string) => Promise<unknown>]>([
    ['result', (id) => queue.result(id)],
    ['waitFor', (id) => queue.waitFor(id)],
    ['untilEmpty', () => queue.untilEmpty()],
    ['enqueueAndWait', () => queue.enqueueAndWait({ type: 'echo' })],
    [
      'a loop',
      async (id) => {
        while ((await queue.get(id))!.state !== 'done') await new Promise(setImmediate);
      },
    ],
  ])('starts the workers for a bootstrap hook that waits with %s', async (_name, wait) => {
    let seen = 0;
    const waits = hook('onApplicationBootstrap', async () => {
      await wait((await queue.enqueue({ type: 'echo' })).id);
      seen = healthyWorkers();
    });
    await start({ imports: [nested(waits)], providers: [Echo] });
    expect([seen, warnings]).toEqual([16, []]);
  });

  it("lets any onModuleInit hook enqueue, with the handler's options", async () => {
    @Global()
    @Module({ providers: [hook('onModuleInit', () => queue.enqueue({ type: 'echo' }))] })
    class Settings {}
    await start({ imports: [Settings, nested(hook('onModuleInit', () => queue.enqueue({ type: 'echo' })))], providers: [Echo] });
    expect((await queue.list()).jobs.map((job) => job.maxAttempts)).toEqual([7, 7]);
  });

  it('warns if an onModuleInit hook waits for jobs', async () => {
    await start({ providers: [hook('onModuleInit', () => queue.untilEmpty())] });
    expect(warnings).toContainEqual(expect.stringContaining('Wait for jobs in onApplicationBootstrap'));
  });

  it('does not call createHandlerOptions early, and lets it use the queue', async () => {
    const order: unknown[] = [];
    @JobHandler('tuned')
    class Tuned extends Echo {
      async createHandlerOptions() {
        order.push((await queue.counts('default')).ready);
        return {};
      }
    }
    const early = hook('onModuleInit', () => queue.enqueue({ type: 'tuned' }).catch(({ code }: { code: string }) => order.push(code)));
    await start({ imports: [nested(early)], providers: [Tuned] });
    expect(order).toEqual(['starting', 0]);
  });

  it('makes the calls of consumers wait, and does not start the workers for them', async () => {
    let seen: number | undefined;
    const calls: Promise<unknown>[] = [];
    const consume = () => calls.push(queue.enqueueAndWait({ type: 'echo', payload: calls.length }));
    const slow = hook('onApplicationBootstrap', async () => {
      consume();
      await new Promise(setImmediate);
      seen = healthyWorkers();
    });
    await compile({ providers: [Echo, slow] });
    consume();
    calls.push(queue.schedules.list());
    await app.init();
    expect([await Promise.all(calls), seen]).toEqual([[0, [], 2], 0]);
  });

  it('only enqueues with workers: 0', async () => {
    await start({ providers: [Echo] }, { workers: 0, queues: { mail: { defaults: { maxAttempts: 2 } } } });
    await queue.enqueueMany([{ type: 'echo' }, { type: 'unknown', queue: 'mail' }]);
    expect((await queue.list({ state: 'ready' })).jobs.map((job) => job.maxAttempts).sort()).toEqual([2, 7]);
    expect(app.get(WorkerPool)).toBeNull();
  });
});

describe('a handler', () => {
  it('can return Observables from all of its methods', async () => {
    const hang = defineJob<undefined, number>('hang');
    const calls: string[] = [];
    @Injectable()
    class Reactive implements HandlerOptionsFactory<Observable<JobHandlerOptions>> {
      createHandlerOptions() {
        return of({ maxAttempts: 4 });
      }
      @JobHandler(hang) run({ id }: Job): Observable<number> {
        return defer(() => {
          void queue.cancel(id);
          return NEVER;
        });
      }
      @OnJobCancel() undo() {
        return defer(async () => calls.push('undo'));
      }
      @OnJobEvent('started') started() {
        return defer(async () => calls.push('started'));
      }
    }
    await start({ providers: [Reactive] });
    expect(await queue.waitFor((await queue.enqueue(hang.request())).id)).toMatchObject({ state: 'cancelled', maxAttempts: 4 });
    expect(new Set(calls)).toEqual(new Set(['started', 'undo']));
  });

  it('can have a listener that awaits the close of the application', async () => {
    let close!: () => void;
    const closed = new Promise<void>((resolve) => (close = resolve));
    @Injectable()
    class Closer {
      @OnJobEvent('done') async done() {
        await app.close();
        close();
      }
    }
    await start({ providers: [Echo, Closer] }, { shutdownGraceMs: 3_600_000 });
    await queue.enqueue({ type: 'echo' });
    await closed;
    expect(warnings).toEqual([]);
  });

  it('is rejected with the reason if its module is lazy', async () => {
    await start({});
    await app.get(LazyModuleLoader).load(() => moduleOf({ providers: [Echo] }));
    await expect(queue.enqueue({ type: 'echo' })).rejects.toThrow('lazily loaded module');
  });

  it('runs without its guards, and warns about them', async () => {
    @Injectable()
    class Guarded {
      @UseGuards({ canActivate: () => false }) @JobHandler('guarded') run() {
        return 'ran';
      }
    }
    await start({ providers: [Guarded] });
    expect(await queue.enqueueAndWait({ type: 'guarded' })).toBe('ran');
    expect(warnings).toEqual([expect.stringContaining("do not apply to 'guarded' jobs")]);
  });

  it('is resolved in its own module, and can find the context of its job', async () => {
    const feature = (type: string) => {
      @JobHandler(type)
      class Scoped {
        constructor(
          @Inject(REQUEST) private readonly job: Job,
          @Inject(ModuleRef) private readonly modules: ModuleRef,
        ) {}
        async handle() {
          return [type, this === (await this.modules.resolve('HANDLER', ContextIdFactory.getByRequest(this.job), { strict: true }))];
        }
      }
      return moduleOf({ providers: [{ provide: 'HANDLER', useClass: Scoped }] });
    };
    await start({ imports: [feature('a'), feature('b')] });
    for (const type of ['a', 'b']) expect(await queue.enqueueAndWait({ type })).toEqual([type, true]);
  });
});

describe('a durable provider', () => {
  type Request = Partial<{ tenant: string; payload: string; headers: { tenant: string } }>;
  afterEach(() => ContextIdFactory.apply(undefined as never));

  it.each<[string, (request: Request) => string | undefined, string[], number]>([
    ['is shared by the jobs of a tenant', (request) => request.headers?.tenant ?? request.payload, ['A1', 'B2', 'A1'], 0],
    ['is created for each job if the strategy throws', (request) => request.headers!.tenant, ['a1', 'b2', 'a3'], 1],
    ['is created for each job if the strategy reads only headers', (request) => request.headers?.tenant, ['a1', 'b2', 'a3'], 1],
  ])('%s', async (_title, tenantOf, expected, warningCount) => {
    const trees = new Map<unknown, ContextId>();
    ContextIdFactory.apply({
      attach(contextId, request: Request) {
        const tenant = tenantOf(request)?.toUpperCase();
        if (!trees.has(tenant)) trees.set(tenant, ContextIdFactory.create());
        return { payload: { tenant }, resolve: ({ isTreeDurable }) => (isTreeDurable ? trees.get(tenant)! : contextId) };
      },
    });
    let created = 0;
    @JobHandler('query')
    class Query {
      constructor(@Inject('DATABASE') private readonly database: string) {}
      handle() {
        return this.database;
      }
    }
    const useFactory = ({ tenant, payload }: Request) => `${tenant ?? payload}${++created}`;
    await start({ providers: [Query, { provide: 'DATABASE', scope: Scope.REQUEST, durable: true, inject: [REQUEST], useFactory }] });
    const results: unknown[] = [];
    for (const payload of ['a', 'b', 'a']) results.push(await queue.enqueueAndWait({ type: 'query', payload }));
    expect([results, warnings.length]).toEqual([expected, warningCount]);
  });

  @JobHandler('tenant')
  class Tenant {
    constructor(@Inject(REQUEST) private readonly request: Request) {}
    handle() {
      return this.request.tenant ?? this.request.payload;
    }
  }

  it('is created for each job if the strategy reads headers only in its resolver', async () => {
    const anonymous = ContextIdFactory.create();
    ContextIdFactory.apply({ attach: (contextId, request: Request) => () => (request.headers ? contextId : anonymous) });
    await start({ providers: [{ provide: Tenant, useClass: Tenant, scope: Scope.REQUEST, durable: true }] });
    for (const payload of ['a', 'b']) expect(await queue.enqueueAndWait({ type: 'tenant', payload })).toBe(payload);
  });

  it("shares the strategy's payload with providers that are not durable", async () => {
    ContextIdFactory.apply({ attach: (contextId) => ({ payload: { tenant: 'north' }, resolve: () => contextId }) });
    await start({ providers: [Tenant] });
    expect(await queue.enqueueAndWait({ type: 'tenant' })).toBe('north');
  });
});

describe('a test', () => {
  const replacing = (token: Type, mock: object) => (builder: TestingModuleBuilder) => builder.overrideProvider(token).useValue(mock);

  it('can replace a handler with an empty object, and still enqueue', async () => {
    await start({ providers: [Echo] }, {}, replacing(Echo, {}));
    expect(await queue.enqueue({ type: 'echo' })).toMatchObject({ state: 'ready' });
    expect(warnings).toEqual([expect.stringContaining("replaces Echo has no method for 'echo'")]);
  });

  it('can replace the handler of a process with an automatic mock', async () => {
    @JobHandler('render', { module: new URL('file:///render.js'), runIn: 'process' })
    class Render {}
    const mock = { createHandlerOptions: () => Object.assign(() => undefined, { mock: {} }), handle: () => 'mocked' };
    await start({ providers: [Render] }, {}, replacing(Render, mock));
    expect(await queue.enqueueAndWait({ type: 'render' })).toBe('mocked');
  });

  it('can replace QueueService although a handler has a schedule', async () => {
    @JobHandler('hourly', { schedules: { hourly: { cron: '0 * * * *' } } })
    class Hourly extends Echo {}
    await start({ providers: [Hourly] }, {}, replacing(QueueService, {}));
    expect(healthyWorkers()).toBe(16);
  });

  it('can replace WorkerPool', async () => {
    await start({ imports: [QueueModule.forFeature({ name: 'mail' })] }, {}, replacing(WorkerPool, {}));
    expect(await queue.enqueue({ type: 'echo' })).toMatchObject({ state: 'ready' });
  });

  it('keeps a spy that it has installed before init()', async () => {
    await compile({});
    queue.delete = async () => true;
    await app.init();
    expect(await queue.delete('missing')).toBe(true);
  });
});
