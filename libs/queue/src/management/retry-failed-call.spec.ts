import type { WorkflowContext } from '../handler/durable-context.js';
import type { HandlerOptions } from '../handler/handler.js';
import { Workflow } from '../workflow/workflow.fixture.js';

const ONCE = { steps: { maxAttempts: 1 }, maxAttempts: 1 };
const CONFLICT = { code: 'conflict' };
let w: Workflow;

beforeEach(async () => {
  w = await Workflow.create();
});
afterEach(() => w.f.close());

type Steps = Pick<WorkflowContext, 'step'>;
const step = (ctx: Steps, name: string, failures = 0) => ctx.step(name, w.work(name, failures));
const alert = (ctx: Steps) => async (error: unknown) => {
  await step(ctx, 'alert');
  throw error;
};
const retry = (from?: string) => w.f.queue.retry(w.id, { from });
const preview = (from: string) => w.f.queue.previewRetry(w.id, { from });
const bulkRetry = () => w.f.queue.bulk('retry', { type: 'main' });
const cancel = () => w.f.queue.cancel(w.id);

/** No worker runs between the actions. Resolves with the job's final state, followed by the work that it has done since. */
async function after(...actions: (() => Promise<unknown>)[]): Promise<string[]> {
  const { length } = w.ran;
  await w.f.queue.pause('default');
  for (const action of actions) await action();
  await w.f.queue.resume('default');
  return [(await w.f.queue.waitFor(w.id))!.state, ...w.ran.slice(length)];
}

describe('a retry from a failed ctx.children call', () => {
  const resume = () => retry('mails');

  async function deadFanOut(failures = 1, options?: HandlerOptions): Promise<void> {
    function* readers() {
      w.work('read', failures)();
      yield { type: 'mail' };
    }
    w.f.registry.register('mail', w.work('mail'));
    await w.start(
      async (ctx) => {
        await step(ctx, 'load');
        await ctx.children('mails', readers()).catch(alert(ctx));
      },
      { ...ONCE, ...options },
    );
    await w.finish();
  }

  it('forgets the failure once per call, and not in a plain or bulk retry', async () => {
    await deadFanOut(2);
    await expect(retry('load')).rejects.toMatchObject(CONFLICT);
    expect(await after(resume, bulkRetry)).toEqual(['dead', 'read', 'alert']);
    expect(await after(retry)).toEqual(['dead']);
    expect(await after(bulkRetry)).toEqual(['dead']);
    expect(await preview('mails')).toStrictEqual({ forgets: ['mails', 'alert'] });
    const outcome = await after(resume, () => expect(resume()).rejects.toMatchObject({ code: 'not_dead' }));
    expect(outcome.filter((name) => name !== 'read')).toEqual(['done', 'mail']);
  });

  it('forgets nothing if the job is cancelled first', async () => {
    await deadFanOut(1, { onCancel: async (_, ctx) => w.ran.push(`undo ${String(await ctx.stepValue('alert'))}`) });
    expect(await after(resume, cancel)).toEqual(['cancelled', 'undo alert']);
  });

  it('still applies if the job is cancelled and retried before it runs', async () => {
    await deadFanOut();
    expect(await after(resume, cancel, retry)).toEqual(['done', 'read', 'mail']);
  });
});

describe('a retry from a failed step of a clean-up', () => {
  const resume = () => retry('refund');

  async function deadCleanUp(failures = 1, before?: () => Promise<unknown>): Promise<void> {
    await w.start((ctx) => step(ctx, 'charge').then(() => step(ctx, 'ship', 1)), {
      ...ONCE,
      onCancel: (_, ctx) => step(ctx, 'restock').then(() => step(ctx, 'refund', failures).catch(alert(ctx))),
    });
    await w.finish();
    await before?.();
    await after(retry, cancel);
    expect(await w.finish()).toMatchObject({ state: 'dead', cleanUp: 'started' });
  }

  it('repeats only that step, once per call, and still lists the later steps after a second failure', async () => {
    await deadCleanUp(2);
    for (const state of ['dead', 'cancelled']) {
      expect(await after(retry)).toEqual(['dead']);
      expect(await after(bulkRetry)).toEqual(['dead']);
      expect(await preview('refund')).toEqual({ forgets: ['refund'], keeps: ['alert'] });
      expect(await after(resume, bulkRetry)).toEqual([state, 'refund']);
    }
  });

  it("rejects the handler's steps, successful steps and a second call, and survives a cancellation", async () => {
    await deadCleanUp();
    for (const from of ['charge', 'ship', 'restock', 'alert']) await expect(retry(from)).rejects.toMatchObject(CONFLICT);
    expect(await after(resume, () => expect(resume()).rejects.toMatchObject(CONFLICT), cancel)).toEqual(['cancelled', 'refund']);
  });

  it('is stopped for good by a forced cancellation', async () => {
    await deadCleanUp();
    expect(await after(resume, () => w.f.queue.cancel(w.id, { force: true }))).toEqual(['cancelled']);
    await expect(preview('refund')).rejects.toMatchObject(CONFLICT);
  });

  it('accepts a job that was started over before its clean-up', async () => {
    await deadCleanUp(1, async () => w.f.queue.waitFor((await w.f.queue.startOver(w.id)).id));
    expect(await after(resume)).toEqual(['cancelled', 'refund']);
  });

  it('repeats a step without attempts', async () => {
    await w.start((ctx) => step(ctx, 'ship', 1), {
      maxAttempts: 1,
      async onCancel(_, ctx) {
        await step(ctx, 'refund', 2).catch(() => step(ctx, 'voucher'));
        await ctx.step('report', w.work('report', 2), { maxAttempts: 1 });
      },
    });
    await w.finish();
    await after(() => w.f.queue.cancel(w.id, { dead: true }));
    for (const state of ['dead', 'cancelled']) {
      expect(await preview('refund')).toEqual({ forgets: ['refund'], keeps: ['voucher'] });
      expect(await after(resume)).toEqual([state, 'refund', 'report']);
    }
  });
});
