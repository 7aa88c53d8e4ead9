import { defineJob } from '../../handler/define-job.js';
import type { CancelContext, WorkflowContext } from '../../handler/durable-context.js';
import { DiscardJob } from '../../handler/thrown-outcomes.js';
import { silentLog } from '../../logging/log.js';
import { createTestQueue, type TestQueue } from '../../testing/create-test-queue.js';
import { turns } from '../pool.fixture.js';
import { HOUR, latch } from '../../workflow/workflow.fixture.js';

let queue: TestQueue;
let events: unknown[];
beforeEach(() => {
  events = [];
});
afterEach(() => queue.close());

/** The handler fails for good once its race is decided. */
async function fail(race: (ctx: WorkflowContext) => Promise<{ name: string }>, undo: (ctx: CancelContext) => Promise<unknown>) {
  const main = defineJob('main').handler(async (_, ctx) => Promise.reject(new DiscardJob((await race(ctx)).name)), {
    cancelOnFailure: true,
    onCancel: async (_, ctx) => {
      events.push(await undo(ctx));
    },
  });
  queue = await createTestQueue({ log: silentLog, handlers: [main, defineJob('part').handler(() => 'part')] });
  const job = await queue.runToCompletion((await queue.enqueue({ type: 'main' })).id);
  expect(job).toMatchObject({ state: 'cancelled', cleanUp: 'done' });
  return job.failure!.message;
}

/** The step outlasts the waits next to it, and the handler's reaction to them. */
const slowCharge = (ctx: WorkflowContext, after?: Promise<void>) =>
  ctx.step('charge', async () => {
    await after;
    await turns(50);
    await queue.advance(2000);
    await turns(50);
    events.push('charged');
    return 'payment';
  });

it('a clean-up starts after the losing step, and gets its value', async () => {
  const race = (ctx: WorkflowContext) => ctx.race([slowCharge(ctx), ctx.sleep('deadline', 1000)]);
  expect([await fail(race, (ctx) => ctx.stepValue('charge')), events]).toEqual(['deadline', ['charged', 'payment']]);
});

it('a losing step in its backoff gets no attempt during the clean-up', async () => {
  const charge = () => Promise.reject(new Error(`attempt ${events.push('tried')}`));
  const race = (ctx: WorkflowContext) =>
    ctx.race([ctx.step('charge', charge, { backoff: { delayMs: HOUR } }), ctx.sleep('deadline', 1000)]);
  const undo = (ctx: CancelContext) => ctx.sleep('settle', 2 * HOUR).then(() => 'undone');
  expect([await fail(race, undo), events]).toEqual(['deadline', ['tried', 'undone']]);
});

it('a clean-up reads the children that have overtaken a step', async () => {
  const enqueued = latch();
  const race = (ctx: WorkflowContext) => {
    const parts = function* () {
      yield { type: 'part' };
      enqueued.open();
    };
    return ctx.race([slowCharge(ctx, enqueued.promise), ctx.children('parts', parts())]);
  };
  expect([await fail(race, (ctx) => ctx.children('parts', []).results()), events]).toEqual(['parts', ['charged', ['part']]]);
});
