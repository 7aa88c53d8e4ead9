import { jest } from '@jest/globals';
import type { WorkflowContext } from '../handler/durable-context.js';
import { Workflow } from '../workflow/workflow.fixture.js';

const ONCE = { steps: { maxAttempts: 1 }, maxAttempts: 1 };
let w: Workflow;

beforeEach(async () => {
  w = await Workflow.create();
});
afterEach(() => w.f.close());

const step = (ctx: Pick<WorkflowContext, 'step'>, name: string, failures = 0) => ctx.step(name, w.work(name, failures));
const repairs = async () => (await w.f.queue.timeline(w.id))!.repairs;
const offered = async () => (await repairs())?.map(({ action, from, repeats }) => `${from ?? action}: ${repeats.join()}`);

async function payout(ctx: Pick<WorkflowContext, 'step'>): Promise<void> {
  await step(ctx, 'debit');
  await step(ctx, 'transfer', 1).catch(async (error: unknown) => {
    await step(ctx, 'alert');
    throw error;
  });
}

async function die(handler: (ctx: WorkflowContext) => Promise<unknown>): Promise<void> {
  await w.start(handler, ONCE);
  expect((await w.finish()).state).toBe('dead');
}

it('lists what each repair repeats, until the job has been started over', async () => {
  await die(payout);
  expect(await offered()).toEqual(['retry: ', 'transfer: alert', 'start_over: debit,alert']);
  await w.f.queue.startOver(w.id);
  expect(await offered()).toEqual(['retry: ']);
});

it('has no list without a locked failure', async () => {
  await die((ctx) => step(ctx, 'ship', 1));
  expect(await repairs()).toBeUndefined();
});

it('offers the latest three failures', async () => {
  await die(async (ctx) => {
    for (const name of ['z', 'y', 'x']) await step(ctx, name, 1).catch(() => undefined);
    await payout(ctx);
  });
  const saved = jest.spyOn(w.f.storage, 'saved');
  expect((await repairs())!.flatMap(({ from }) => from ?? [])).toEqual(['transfer', 'x', 'y']);
  // The dashboard polls the timeline, and a job's steps can have 16 MiB.
  expect(saved.mock.calls.filter(([, query]) => query.of === 'steps' && !query.prefix)).toHaveLength(1);
});

it('omits a retry that would be rejected, and counts a fan-out as finished work', async () => {
  w.f.registry.register('child', () => undefined);
  await die((ctx) => payout(ctx).finally(() => ctx.children('mails', [{ type: 'child' }])));
  expect(await offered()).toEqual(['retry: ', 'start_over: debit,alert,mails']);
});

it('counts the children of a concurrent call that has not waited', async () => {
  w.f.registry.register('child', () => undefined);
  await die((ctx) => Promise.all([ctx.children('mails', [{ type: 'child' }, { type: 'child' }]), payout(ctx)]));
  expect((await repairs())!.at(-1)).toMatchObject({ children: 2, message: expect.stringContaining('It can also repeat 2 children.') });
});

it("lists the repairs of a clean-up in the job's error, but only after a replay", async () => {
  await w.start((ctx) => step(ctx, 'ship', 1), { ...ONCE, cancelOnFailure: true, onCancel: (_job, ctx) => payout(ctx) });
  const first = (await w.finish()).error!.message;
  await w.f.queue.retry(w.id);
  expect((await w.finish()).error!.message.split('\n')).toEqual([
    first,
    expect.stringContaining('only replayed'),
    'A plain retry repeats no finished step. It replays the failure of "transfer". Call: queue.retry(id)',
    expect.stringMatching(/^A retry from "transfer" repeats no finished step\. It keeps .*: "alert"\. Call: /),
  ]);
});
