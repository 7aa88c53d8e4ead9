import type { WorkflowContext } from '../handler/durable-context.js';
import { HOUR, Workflow } from '../worker-pool/durable/workflow.fixture.js';

type Program = (ctx: WorkflowContext) => Promise<unknown>;

const limit: Program = (ctx) => ctx.sleep('limit', HOUR);
const approval: Program = (ctx) => ctx.waitForSignal('approval', { timeoutMs: HOUR });

let w: Workflow;
beforeEach(async () => {
  w = await Workflow.create();
  w.f.registry.register('part', () => 1);
});
afterEach(() => w.f.close());

describe('a sleep next to a wait for a signal', () => {
  it.each<[string, Program]>([
    ['the sleep is first', (ctx) => Promise.race([limit(ctx), approval(ctx)])],
    ['the signal is first', (ctx) => Promise.race([approval(ctx), limit(ctx)])],
    ['a step precedes the signal', (ctx) => Promise.race([limit(ctx), ctx.step('ask', () => 1).then(() => approval(ctx))])],
    ['children are awaited too', (ctx) => Promise.all([ctx.children('parts', [{ type: 'part' }]), limit(ctx), approval(ctx)])],
    [
      'the handler catches every error',
      (ctx) => Promise.race([limit(ctx), approval(ctx)]).catch(() => ctx.step('refund', w.work('refund'))),
    ],
  ])('makes the job dead at once if %s', async (_, program) => {
    const { state, starts, error } = await (await w.start(program)).settled();
    expect([state, starts, w.ran, w.warnings(/Use the option/).length]).toEqual(['dead', 1, [], 1]);
    expect(error!.message).toMatch(/ctx.sleep\('limit'\).* pending together.*timeoutMs/);
  });

  it('saves the running steps first, and a retry continues with the corrected handler', async () => {
    const charge: Program = (ctx) => ctx.step('charge', w.work('charge'));
    await (await w.start((ctx) => Promise.all([limit(ctx), approval(ctx), charge(ctx)]))).settled();
    await w.f.queue.retry(w.id);
    expect(await w.settled()).toMatchObject({ state: 'dead' });
    w.handler = (ctx) => charge(ctx).then(() => approval(ctx));
    await w.f.queue.retry(w.id);
    expect([(await w.finish()).result, w.ran]).toEqual([{ timedOut: true }, ['charge']]);
  });

  it.each([{}, { steps: { maxAttempts: 1 } }])(
    'is allowed if a failure has made the handler give up the sleep, with %p',
    async (options) => {
      await w.start((ctx) => Promise.all([limit(ctx), ctx.step('send', w.work('send', 1))]).catch(() => approval(ctx)), options);
      expect((await w.finish()).result).toEqual({ timedOut: true });
    },
  );

  it('is allowed, with a warning, if the wait for the signal has lost a race with a step', async () => {
    await w.start((ctx) => Promise.race([approval(ctx), ctx.step('decide', () => 1)]).then(() => limit(ctx)));
    expect([(await w.finish()).state, w.f.warned]).toEqual(['done', [expect.stringContaining('pending together')]]);
  });

  it('is allowed if the handler awaits one after the other', async () => {
    await w.start((ctx) => limit(ctx).then(() => approval(ctx)));
    expect([(await w.finish()).state, w.f.warned]).toEqual(['done', []]);
  });
});

it('warns once about a sleep next to children', async () => {
  await w.start((ctx) => Promise.all([ctx.children('parts', [{ type: 'part' }]).results(), limit(ctx)]));
  expect([(await w.finish()).state, w.f.warned]).toEqual(['done', [expect.stringContaining("ctx.sleep('limit') are pending together")]]);
});
