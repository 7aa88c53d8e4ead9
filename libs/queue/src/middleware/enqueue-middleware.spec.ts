import { Injectable, type Provider } from '@nestjs/common';
import { Test, type TestingModule } from '@nestjs/testing';
import type { WorkflowContext } from '../handler/durable-context.js';
import type { JobContext } from '../handler/job-context.js';
import { HandlerRegistry } from '../handler/handler.registry.js';
import type { Job } from '../job/job.js';
import { QueueService } from '../queue.service.js';
import { OrchdTesting } from '../testing/orchd-testing.js';
import { OrchdTestingModule, type OrchdTestingOptions } from '../testing/orchd-testing.module.js';
import type { EnqueueContext, EnqueueMiddleware, EnqueueMiddlewareFunction, EnqueueRequest } from './middleware.js';
import type { JobMiddleware, NextEnqueue, NextHandler } from './middleware.js';

let app: TestingModule | undefined;
let queue: QueueService;

async function start(options: OrchdTestingOptions, providers: Provider[] = []): Promise<TestingModule> {
  app = await Test.createTestingModule({ imports: [OrchdTestingModule.forRoot(options)], providers }).compile();
  app.get(HandlerRegistry).register('job', (job) => job.payload);
  app.get(HandlerRegistry).register('fan', (_job, ctx: WorkflowContext) => ctx.children('all', [{ type: 'job' }]).then(() => null));
  queue = app.get(QueueService);
  return app.init();
}

function startWith(...enqueueMiddleware: EnqueueMiddlewareFunction[]): Promise<TestingModule> {
  return start({ queue: { enqueueMiddleware } });
}

afterEach(async () => {
  await app?.close();
  app = undefined;
});

describe('enqueue middleware', () => {
  it('sees a new payload of an update, and changes nothing else', async () => {
    const calls: unknown[] = [];
    await startWith(async (requests, { update }, next) => {
      if (requests[0]!.payload === 'forbidden') throw new Error('not allowed');
      const sealed = requests.map((request) => ({
        ...request,
        payload: [request.payload],
        priority: 9,
        meta: { by: update ?? 'enqueue' },
      }));
      calls.push([update, requests[0]!.meta, (await next(sealed))[0]!.created]);
    });
    await queue.enqueue({ type: 'job', id: 'a', payload: 'old', delayMs: 60_000 });
    await queue.update('a', { priority: 1 });
    expect(await queue.update('a', { payload: 'new' })).toMatchObject({ payload: ['new'], priority: 1, meta: { by: 'enqueue' } });
    await expect(queue.update('a', { payload: 'forbidden', priority: 2 })).rejects.toThrow('not allowed');
    await expect(queue.update('b', { payload: 'new' })).rejects.toMatchObject({ code: 'not_found' });
    expect(await queue.get('a')).toMatchObject({ payload: ['new'], priority: 1 });
    expect(calls).toEqual([
      [undefined, undefined, true],
      ['a', { by: 'enqueue' }, false],
    ]);
  });

  it('keeps the group of a skipping schedule if it clones the requests', async () => {
    await startWith((requests, _ctx, next) => next(structuredClone(requests)));
    await queue.schedules.put('nightly', { type: 'job', cron: '0 3 * * *', overlap: 'skip' });
    const { id } = await queue.schedules.run('nightly');
    expect(await queue.get(id)).toMatchObject({ group: { key: 'schedule:nightly', limit: 1 } });
  });

  it('sees single jobs, batches, nested children, the children of a handler and schedules', async () => {
    const calls: string[] = [];
    const testing = (
      await startWith((requests, { parent }, next) => {
        calls.push(`${requests.map(({ queue, type }) => `${queue}/${type}`).join()}${parent === undefined ? '' : ` of ${parent}`}`);
        return next(requests.map((request) => ({ ...request, meta: { tenant: 'acme' } })));
      })
    ).get(OrchdTesting);
    const outcomes = await queue.enqueueMany([
      { type: 'job', id: 'a', children: [{ type: 'job' as const, id: 'b' }] },
      { type: 'job', id: 'c' },
    ]);
    expect(outcomes.map(({ id }) => id)).toEqual(['a', 'c']);
    await queue.enqueue({ type: 'fan', id: 'fan' });
    await testing.drain();
    await queue.schedules.put('tick', { type: 'job', everyMs: 60_000 });
    await queue.schedules.run('tick');
    expect(calls).toEqual(['default/job,default/job,default/job', 'default/fan', 'default/job of fan', 'default/job']);
    expect((await queue.list()).jobs.map(({ meta }) => meta)).toEqual(Array(6).fill({ tenant: 'acme' }));
    expect((await queue.get('b'))?.parent).toBe('a');
  });

  it("does not turn a repeat into a conflict, or change the caller's request", async () => {
    let calls = 0;
    await startWith((requests, _ctx, next) => {
      for (const request of requests) Object.assign(request, { payload: ++calls, meta: { calls: String(calls) } });
      return next();
    });
    const request = { type: 'job', id: 'a', children: [{ type: 'job', id: 'b' }] };
    expect(await queue.enqueue(request)).toMatchObject({ created: true });
    expect(await queue.enqueue(request)).toMatchObject({ created: false });
    await expect(queue.enqueue({ ...request, priority: 1 })).rejects.toMatchObject({ code: 'conflict' });
    expect((await queue.get('b'))?.payload).toBe(2);
    expect(request).toEqual({ type: 'job', id: 'a', children: [{ type: 'job', id: 'b' }] });
  });

  it.each<[string, EnqueueMiddlewareFunction, object]>([
    ['throws', () => Promise.reject(new Error('over quota')), { message: 'over quota' }],
    ['does not call next', () => [], { field: 'enqueueMiddleware[0]' }],
    ['drops a request', (requests, _ctx, next) => next(requests.slice(1)), { field: 'enqueueMiddleware[0]' }],
    [
      'makes a request invalid',
      (requests, _ctx, next) => next([requests[0]!, { type: 'job', priority: 99 }]),
      { field: 'jobs[1].priority' },
    ],
    ['hides an error', (_requests, _ctx, next) => next([{ type: 'job' }, { type: '?' }]).catch(() => []), { field: 'jobs[1].type' }],
  ])('rejects the whole call if it %s', async (_title, middleware, error) => {
    await startWith(middleware);
    await expect(queue.enqueueMany([{ type: 'job' }, { type: 'job' }])).rejects.toMatchObject(error);
    expect((await queue.list()).jobs).toEqual([]);
  });
});

describe('middleware classes', () => {
  @Injectable()
  class CountSubmitted implements EnqueueMiddleware {
    constructor(private readonly queue: QueueService) {}

    use(requests: readonly EnqueueRequest[], _ctx: EnqueueContext, next: NextEnqueue) {
      return next(requests.map((request) => ({ ...request, payload: this.queue.processStats().submitted })));
    }
  }

  @Injectable()
  class Wrap implements JobMiddleware {
    async use(_job: Job, _ctx: JobContext, next: NextHandler) {
      return [await next()];
    }
  }

  it('are injected, and can depend on the queue', async () => {
    const testing = (
      await start({ queue: { enqueueMiddleware: [CountSubmitted] }, workers: { middleware: [Wrap] } }, [CountSubmitted, Wrap])
    ).get(OrchdTesting);
    await queue.enqueue({ type: 'job' });
    const { id } = await queue.enqueue({ type: 'job' });
    await testing.drain();
    expect((await queue.get(id))?.result).toEqual([1]);
  });

  it('must be providers, or the application fails to start', async () => {
    await expect(start({ workers: { middleware: [Wrap] } })).rejects.toMatchObject({ field: 'middleware[0]' });
    app = undefined;
  });
});
