import { AsyncLocalStorage } from 'node:async_hooks';
import { defer, EMPTY, forkJoin, map, Observable, of, throwError } from 'rxjs';
import { silentLog } from '../logging/log.js';
import { createQueue, type CreateQueueOptions, type Queue } from '../standalone/create-queue.js';
import { until } from '../worker-pool/pool.fixture.js';
import { defineJob } from './define-job.js';
import type { WorkflowContext } from './durable-context.js';

describe('a returned Observable', () => {
  const count = defineJob<number, number>('count');
  let queue: Queue;
  let subscriptions: string[];
  const endless = new Observable<number>(() => {
    subscriptions.push('open');
    return () => subscriptions.push('closed');
  });

  async function open(options: CreateQueueOptions): Promise<void> {
    subscriptions = [];
    queue = await createQueue({ storage: 'memory', log: silentLog, maxAttempts: 1, shutdownGraceMs: 0, ...options });
  }
  const run = async (payload = 1) => queue.waitFor((await queue.enqueue(count.request(payload))).id);
  afterEach(() => queue.close());

  it.each<[string, () => unknown, object]>([
    ['gives its last value', () => of(1, 2), { result: 2 }],
    ['can come from an async function', async () => of(3), { result: 3 }],
    ['can be empty', () => EMPTY, { state: 'done', result: null }],
    ['fails the attempt with its error', () => throwError(() => new Error('down')), { state: 'dead', error: { message: 'down' } }],
    ['is not confused with another object', () => ({ id: 1, subscribe: () => undefined }), { result: { id: 1 } }],
  ])('%s', async (_title, handle, expected) => {
    await open({ handlers: { count: handle } });
    expect(await run()).toMatchObject(expected);
  });

  it('runs before the result is validated', async () => {
    const result = { '~standard': { version: 1 as const, vendor: 'test', validate: (value: unknown) => ({ value: typeof value }) } };
    await open({ handlers: { count: { result, handle: () => of(1) } } });
    expect(await run()).toMatchObject({ result: 'number' });
  });

  it.each<[string, CreateQueueOptions]>([
    ['a handler', { handlers: [count.handler(() => endless)] }],
    ['a step', { handlers: [count.handler((_job, ctx) => ctx.step('wait', () => endless))] }],
    ['a batch', { handlers: [count.batchHandler(() => [endless], { batch: { size: 1, waitMs: 1 } })] }],
    ['middleware', { handlers: [count.handler(() => 1)], middleware: [() => endless] }],
  ])('of %s is unsubscribed by a cancellation, and subscribed again by a retry', async (_title, options) => {
    await open(options);
    const { id } = await queue.enqueue(count.request(1));
    await until(() => subscriptions.length === 1, 'the subscription');
    await queue.cancel(id);
    expect(await queue.waitFor(id)).toMatchObject({ state: 'cancelled' });
    await queue.retry(id);
    await until(() => subscriptions.length === 3, 'the retry');
    expect(subscriptions).toEqual(['open', 'closed', 'open']);
  });

  it("is unsubscribed by its step's timeout", async () => {
    await open({ handlers: [count.handler((_job, ctx) => ctx.step('wait', () => endless, { timeoutMs: 1, maxAttempts: 1 }))] });
    expect([(await run())?.state, subscriptions]).toEqual(['dead', ['open', 'closed']]);
  });

  it('lets a running step finish for onCancel', async () => {
    let undone: unknown;
    const handler = count.handler(
      ({ id }, ctx) =>
        defer(() =>
          ctx.step('book', () =>
            defer(async () => {
              await queue.cancel(id);
              await until(() => ctx.signal.aborted, 'the signal');
              await new Promise(setImmediate);
              return 5;
            }),
          ),
        ),
      { onCancel: (_job, ctx) => defer(async () => (undone = await ctx.stepValue('book'))) },
    );
    await open({ handlers: [handler] });
    expect([(await run())?.state, undone]).toEqual(['cancelled', 5]);
  });

  it('of a step is saved and typed, and does not run again after a sleep', async () => {
    let calls = 0;
    const workflow = async (ctx: WorkflowContext): Promise<number> => {
      const first = await ctx.step('first', () => defer(async () => ++calls));
      await ctx.sleep('pause', 1);
      return first + (await ctx.step('second', async () => of(10)));
    };
    await open({ handlers: [count.handler((_job, ctx) => defer(() => workflow(ctx)))] });
    expect(await run()).toMatchObject({ result: 11 });
    // @ts-expect-error: the type of the values is checked
    count.handler(() => of('one'));
  });

  it('can hold the results of a batch', async () => {
    const batch = { size: 2, waitMs: 60_000 };
    await open({ handlers: [count.batchHandler((jobs) => forkJoin(jobs.map(({ payload }) => of(-payload))), { batch })] });
    expect(await Promise.all([run(1), run(2)])).toMatchObject([{ result: -1 }, { result: -2 }]);
  });

  it('runs in both kinds of middleware, and in their async context', async () => {
    const store = new AsyncLocalStorage<number>();
    await open({
      enqueueMiddleware: [(requests, _ctx, next) => defer(() => next(requests.map((request) => ({ ...request, payload: 2 }))))],
      middleware: [(_job, _ctx, next) => defer(() => store.run(3, next)).pipe(map((result) => [result]))],
      handlers: [count.handler(async ({ payload }) => defer(() => of(payload * store.getStore()!)))],
    });
    expect(await run()).toMatchObject({ result: [6] });
  });

  it('of a listener is unsubscribed by a shutdown', async () => {
    await open({ handlers: [count.handler(() => 1)] });
    queue.on('done', () => endless);
    await run();
    await queue.close();
    expect(subscriptions).toEqual(['open', 'closed']);
  });
});
