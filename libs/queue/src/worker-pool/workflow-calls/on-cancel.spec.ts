import { Injectable, Scope } from '@nestjs/common';
import { Test } from '@nestjs/testing';
import { StorageModule } from '@orchd/storage';
import { z } from 'zod';
import { defineJob } from '../../handler/define-job.js';
import type { CancelContext, WorkflowContext } from '../../handler/durable-context.js';
import { JobHandler, OnJobCancel } from '../../nest/decorators.js';
import { QueueModule } from '../../queue.module.js';
import { QueueService } from '../../queue.service.js';
import { createTestQueue } from '../../testing/create-test-queue.js';
import { WorkerPoolModule } from '../../worker-pool.module.js';
import { turns, until } from '../pool.fixture.js';
import { SandboxFixture } from '../sandbox/sandbox.fixture.js';
import { HOUR, latch, Workflow } from '../../workflow/workflow.fixture.js';

let w: Workflow;
beforeEach(async () => {
  w = await Workflow.create();
});
afterEach(() => w.f.close());

const steps = { maxAttempts: 1 };
const refund = (_: unknown, ctx: CancelContext) => ctx.step('refund', w.work('refund'));
const wait = (ctx: WorkflowContext) => ctx.waitForSignal('approval');

async function pass(seconds: number): Promise<void> {
  for (let i = 0; i < seconds; i++) await turns().then(() => w.f.clock.advance(1000));
}

describe('Cancelling a job whose step is running', () => {
  let signals: AbortSignal[];
  let answer: ReturnType<typeof latch>;

  beforeEach(async () => {
    [signals, answer] = [[], latch()];
    const onCancel = async (_: unknown, ctx: CancelContext) => w.ran.push(`undo ${await ctx.stepValue<string>('charge')}`);
    await w.start(
      async (ctx) => {
        await ctx.step('charge', async ({ signal }) => {
          signals = [ctx.signal, signal];
          await answer.promise;
          await ctx.step('receipt', w.work('receipt'));
        });
        await ctx.step('ship', w.work('ship'));
      },
      { steps: { timeoutMs: 20_000 }, onCancel },
    );
    await until(() => signals.length > 0, 'the step');
    expect(await w.f.queue.cancel(w.id)).toMatchObject({ state: 'active', cancelRequested: true });
    await pass(10);
  });

  it('lets the step finish, starts no other, and emits one event after the clean-up', async () => {
    w.f.registry.events.on('cancelled', () => w.ran.push('event'));
    expect(signals.map(({ aborted }) => aborted)).toEqual([true, false]);
    answer.open();
    expect(await w.finish()).toMatchObject({ state: 'cancelled', result: null });
    expect(w.ran).toEqual(['receipt', 'undo true', 'event']);
    await expect(w.f.queue.retry(w.id)).rejects.toMatchObject({ code: 'conflict' });
  });

  it("cleans up without the value once the step's timeout has passed", async () => {
    await pass(15);
    expect((await w.finish()).state).toBe('cancelled');
    expect(w.ran).toEqual(['undo undefined']);
  });

  it('aborts the step and skips the clean-up if it is forced', async () => {
    await w.f.storage.cancel(w.id, { force: true });
    await pass(2);
    expect([(await w.finish()).state, signals[1]!.aborted, w.ran]).toEqual(['cancelled', true, []]);
  });
});

it.each([
  [0, 1],
  [1, 2],
])('runs a refund that has failed %d times in the handler %d times in all', async (failures, runs) => {
  await w.start((ctx) => Promise.allSettled([ctx.step('refund', w.work('refund', failures))]).then(() => wait(ctx)), {
    steps,
    onCancel: refund,
  });
  await w.settled();
  await w.f.queue.cancel(w.id);
  expect((await w.finish()).state).toBe('cancelled');
  expect(w.ran).toHaveLength(runs);
});

it('is dead if the clean-up fails, and continues only the clean-up after a retry', async () => {
  await w.start(wait, { steps, onCancel: (_, ctx) => ctx.step('refund', w.work('refund', 1)) });
  await w.settled();
  w.handler = w.work('handler');
  await w.f.queue.cancel(w.id);
  expect((await w.finish()).state).toBe('dead');
  await w.f.queue.retry(w.id);
  expect([(await w.finish()).state, w.ran]).toEqual(['cancelled', ['refund', 'refund']]);
});

it("cancels the handler's children with their tree, but not those of the clean-up", async () => {
  w.f.registry.register('child', ({ payload }) => w.ran.push(payload as string));
  const children = (ctx: Pick<WorkflowContext, 'children'>, name: string) =>
    ctx.children(name, [{ type: 'child', payload: name, delayMs: HOUR }]);
  await w.start((ctx) => children(ctx, 'ship'), { steps, onCancel: (_, ctx) => children(ctx, 'refund') });
  await w.settled();
  await w.f.queue.cancel(w.id);
  await w.settled();
  await w.f.queue.cancel(w.id, { children: true });
  await w.f.queue.bulk('cancel', { type: 'child' });
  w.f.clock.advance(HOUR);
  await w.f.inState(w.id, 'cancelled');
  expect(w.ran).toEqual(['refund']);
});

it('keeps a bulk retry from repeating the children of a job that is cleaning up', async () => {
  w.f.registry.register('child', w.work('child', 1), { maxAttempts: 1 });
  await w.start((ctx) => ctx.children('ship', [{ type: 'child' }]).then(() => wait(ctx)), { onCancel: (_, ctx) => ctx.sleep('nap', HOUR) });
  await until(async () => (await w.settled()).waitsFor === 'signal', 'the wait');
  await w.f.queue.cancel(w.id);
  await w.settled();
  expect(await w.f.queue.bulk('retry', { type: 'child' })).toMatchObject({ skipped: 1 });
});

it('lets a loop save its next cursor before the clean-up', async () => {
  const page = latch();
  await w.start(
    async (ctx) => {
      for (let row = (await ctx.cursor()) ?? 0; row < 3; await ctx.save(++row)) {
        w.ran.push('page');
        await page.promise;
      }
    },
    { onCancel: async (_, ctx) => w.ran.push(`undo ${await ctx.cursor()}`) },
  );
  await until(() => w.ran.length > 0, 'the page');
  await w.f.queue.cancel(w.id);
  await pass(10);
  page.open();
  await w.finish();
  expect(w.ran).toEqual(['page', 'undo 1']);
});

it("gives a sleep of the clean-up its own deadline, even under the name of the handler's", async () => {
  await w.start((ctx) => ctx.sleep('nap', HOUR), { onCancel: (_, ctx) => ctx.sleep('nap', 5) });
  await w.settled();
  await w.f.queue.cancel(w.id);
  expect([await w.skipWait(), (await w.settled()).state]).toEqual([5, 'cancelled']);
});

it('cancels a job that has never started at once', async () => {
  await w.start(wait, { onCancel: refund }, { delayMs: HOUR });
  expect((await w.f.queue.cancel(w.id)).state).toBe('cancelled');
});

it('fails the clean-up instead of running a handler that lacks onCancel', async () => {
  const options: { onCancel?: typeof refund } = { onCancel: refund };
  await w.start(wait, options);
  await w.settled();
  delete options.onCancel;
  await w.f.queue.cancel(w.id);
  expect(await w.finish()).toMatchObject({ state: 'dead', error: { message: expect.stringContaining('has no onCancel') } });
});

it.each([{ atMostOnce: true }, { removeOnDead: true }, { onCancel: 'undo' as never }])('rejects onCancel with %j', async (options) => {
  await expect(w.start(wait, { onCancel: refund, ...options })).rejects.toMatchObject({ field: 'onCancel' });
});

it("gives onCancel a definition's payload in the test queue, and does not validate its result", async () => {
  const order = defineJob('order', { payload: z.object({ n: z.number().default(7) }), result: z.string() });
  const handler = order.handler((_, ctx) => wait(ctx).then(() => 'ok'), { onCancel: ({ payload }) => w.ran.push(payload.n.toFixed()) });
  const queue = await createTestQueue({ handlers: [handler] });
  const { id } = await queue.enqueue(order.request({}));
  await queue.drain();
  await queue.cancel(id);
  const { state } = await queue.runToCompletion(id);
  await queue.close();
  expect([state, w.ran]).toEqual(['cancelled', ['7']]);
});

it.each([Scope.DEFAULT, Scope.REQUEST])(
  'calls the method with @OnJobCancel, and not one that is named onCancel (scope %d)',
  async (scope) => {
    @JobHandler('order')
    @Injectable({ scope })
    class Orders {
      readonly ran = w.ran;
      handle = (_: unknown, ctx: WorkflowContext) => wait(ctx);
      onCancel = w.work('own method');
      @OnJobCancel()
      undo() {
        this.ran.push('undo');
      }
    }
    const imports = [StorageModule.forRoot({ storage: 'memory' }), QueueModule.forRoot(), WorkerPoolModule.forRoot()];
    const app = await (await Test.createTestingModule({ imports, providers: [Orders] }).compile()).init();
    const queue = app.get(QueueService);
    const { id } = await queue.enqueue({ type: 'order' });
    await until(async () => (await queue.get(id))!.state === 'delayed', 'the wait');
    await queue.cancel(id);
    await queue.waitFor(id);
    await app.close();
    expect(w.ran).toEqual(['undo']);
  },
);

it.each([
  ['thread', 'export { handle, onCancel }'],
  ['process', 'export { handle, onCancel }'],
  ['thread', 'export default handle; export { onCancel }'],
  ['thread', "export default { type: 'main', options: {}, handle }; export { onCancel }"],
  ['thread', 'export default { handle, undo: onCancel, onCancel(job, ctx) { return this.undo(job, ctx); } }'],
] as const)('runs the onCancel of a module in a %s after %s', async (runIn, exports) => {
  const f = await SandboxFixture.create({}, runIn);
  try {
    f.handler(
      'main',
      `const handle = (job, ctx) => ctx.sleep('later', ${HOUR}), onCancel = (job, ctx) => ctx.log('refunded'); ${exports};`,
    );
    const id = await f.enqueue('main');
    await f.inState(id, 'delayed');
    await f.queue.cancel(id);
    expect((await f.inState(id, 'cancelled')).log).toContain('refunded');
  } finally {
    await f.close();
  }
});

it.each(['thread', 'process'] as const)("applies the onCancel and the steps of a definition's module in a %s", async (runIn) => {
  const f = await SandboxFixture.create({}, runIn);
  try {
    const source = `import { once } from 'node:events';
      export const onCancel = () => process.exit(1);
      const charge = async (ctx, { attempt, signal }) => {
        if (attempt === 1) throw new Error('down');
        ctx.log('charging');
        await once(ctx.signal, 'abort');
        return signal.aborted ? 'aborted' : 'receipt';
      };
      const options = { steps: { backoff: { delayMs: 0 } }, onCancel: async (job, ctx) => ctx.log(await ctx.stepValue('charge')) };
      export default { type: 'main', options, handle: (job, ctx) => ctx.step('charge', (step) => charge(ctx, step)) };`;
    f.handler('main', source, { maxAttempts: 2 });
    const id = await f.enqueue('main');
    await until(async () => (await f.queue.get(id))!.log.includes('charging'), 'the step');
    await f.queue.cancel(id);
    expect(await f.inState(id, 'cancelled')).toMatchObject({ attempts: 0, log: expect.arrayContaining(['receipt']) });
  } finally {
    await f.close();
  }
});

it('cleans up a dead job with its saved steps, and does not run its handler again', async () => {
  const onCancel = async (job: unknown, ctx: CancelContext) => (await ctx.stepValue('charge')) && refund(job, ctx);
  await w.start((ctx) => ctx.step('charge', w.work('charge')).then(() => ctx.step('ship', w.work('ship', 1))), { steps, onCancel });
  expect((await w.finish()).state).toBe('dead');
  await w.f.queue.cancel(w.id, { dead: true });
  expect(await w.finish()).toMatchObject({ state: 'cancelled', cleanUp: 'done' });
  expect(w.ran).toEqual(['charge', 'ship', 'refund']);
});
