import type { WorkflowContext } from '../../handler/durable-context.js';
import { DiscardJob, RateLimited, SnoozeJob } from '../../handler/thrown-outcomes.js';
import { Workflow } from '../workflow.fixture.js';
import { turns } from '../../worker-pool/pool.fixture.js';

type Response = (ctx: WorkflowContext, error: unknown) => Promise<unknown>;

let w: Workflow;
beforeEach(async () => {
  w = await Workflow.create();
  w.f.registry.register('child', () => 1);
});
afterEach(() => w.f.close());

const refund = (ctx: WorkflowContext, failures = 0) => ctx.step('refund', w.work('refund', failures));
const raise = (error: unknown) => (): never => {
  throw error;
};
const order = (respond: Response, failure?: Error) => (ctx: WorkflowContext) =>
  ctx.step('ship', w.work('ship', 1, failure)).catch((error: unknown) => respond(ctx, error));

describe('a failure that the handler has acted on', () => {
  it.each<[string, Response, string[]]>([
    ['a step', (ctx, error) => refund(ctx).then(raise(error)), ['refund']],
    ['a step and a new error with a cause', (ctx, cause) => refund(ctx).then(raise(new Error('no parcel', { cause }))), ['refund']],
    ['a step that fails once', (ctx, error) => refund(ctx, 1).then(raise(error)), ['refund', 'refund']],
    [
      'a step and a sleep',
      (ctx, error) =>
        refund(ctx)
          .then(() => ctx.sleep('nap', 1))
          .then(raise(error)),
      ['refund'],
    ],
    ['children', (ctx, error) => ctx.children('refund', [{ type: 'child' }]).then(raise(error)), []],
  ])('is final after %s, even for a retry', async (_, respond, responses) => {
    await w.start(order(respond));
    await w.settled();
    const { state, error } = await w.finish();
    expect([state, w.ran]).toEqual(['dead', ['ship', ...responses]]);
    expect(error!.message).toMatch(/^step 'ship' failed after 1 attempt and .*ctx.\w+\('refund'\)\. .*steps: \{\}.*ship is down/s);
    await w.f.queue.retry(w.id);
    expect([(await w.finish()).state, w.ran]).toEqual(['dead', ['ship', ...responses]]);
    await w.f.queue.retry(w.id, { from: 'ship' }).catch(() => undefined);
    expect((await w.finish()).state).toBe(responses.length > 0 ? 'done' : 'dead');
  });

  it.each([new SnoozeJob(0), new RateLimited(1)])('is final if a finally block follows the %s of the step', async (error) => {
    await w.start((ctx) => ctx.step('call', w.work('call', 1, error)).finally(() => ctx.step('unlock', w.work('unlock'))));
    expect([(await w.finish()).state, w.ran]).toEqual(['dead', ['call', 'unlock']]);
  });

  it.each<[string, Response]>([
    ['work outside of steps', (_, error) => turns().then(raise(error))],
    ['a sleep', (ctx, error) => ctx.sleep('nap', 1).then(raise(error))],
    ['an AggregateError', (ctx, error) => refund(ctx).then(raise(new AggregateError([error], 'some have failed')))],
    ['a step that it has not awaited', (ctx, error) => Promise.all([refund(ctx), Promise.resolve().then(raise(error))])],
  ])('is repeated after %s', async (_, respond) => {
    expect((await (await w.start(order(respond))).finish()).result).toBe('ship');
  });

  it('emits no `stepFailed`, which is only for steps with attempts', async () => {
    const events: unknown[] = [];
    w.f.registry.events.on('stepFailed', (_job, _error, step) => events.push(step));
    const { state } = await (await w.start(order((ctx, error) => refund(ctx).then(raise(error))))).finish();
    expect([state, events]).toEqual(['dead', []]);
  });

  it('stays final for a retry if the handler has thrown DiscardJob', async () => {
    await (await w.start(order((ctx) => refund(ctx).then(raise(new DiscardJob('refunded')))))).finish();
    await w.f.queue.retry(w.id);
    expect([(await w.finish()).error!.message, w.ran]).toEqual([expect.stringMatching(/refunded.*only replayed/s), ['ship', 'refund']]);
  });

  it('is final for all steps of a Promise.any', async () => {
    await w.start((ctx) =>
      Promise.any(['post', 'courier'].map((name) => ctx.step(name, w.work(name, 1)))).catch((error: unknown) =>
        refund(ctx).then(raise(error)),
      ),
    );
    await w.finish();
    await w.f.queue.retry(w.id);
    expect([(await w.finish()).state, w.ran]).toEqual(['dead', ['post', 'courier', 'refund']]);
  });

  it('is repeated if the handler has awaited the step only after later ones', async () => {
    await w.start(async (ctx) => {
      const ship = ctx.step('ship', w.work('ship', 1));
      for (const name of ['label', 'mail']) await ctx.step(name, () => turns());
      return ship;
    });
    expect((await w.finish()).result).toBe('ship');
  });

  it('is repeated if the other step was called before it', async () => {
    await w.start(async (ctx) => {
      const [ship] = await Promise.allSettled([ctx.step('ship', w.work('ship', 1)), ctx.step('mail', () => turns(10))]);
      if (ship.status === 'rejected') throw ship.reason;
    });
    expect([(await w.finish()).state, w.ran]).toEqual(['done', ['ship', 'ship']]);
  });
});

describe('a handler that snoozes after a saved failure', () => {
  it.each([undefined, { maxAttempts: 1 }])('is dead instead of snoozing for ever, with the steps %j', async (steps) => {
    await w.start(
      order((ctx) => refund(ctx).then(raise(new SnoozeJob(1000)))),
      { steps },
    );
    const { state, starts, error } = await w.finish();
    expect([state, starts, w.ran]).toEqual(['dead', 11, ['ship', 'refund']]);
    expect(error!.message).toMatch(/saved failure of step 'ship'.*Throw SnoozeJob or RateLimited inside a step/);
    await w.f.queue.retry(w.id, { from: 'ship' });
    expect((await w.finish()).result).toBe('ship');
  });

  it.each<[string, (ctx: WorkflowContext, poll: () => void) => Promise<unknown>]>([
    ['outside of steps', (_, poll) => turns().then(poll)],
    ['in a step', (ctx, poll) => ctx.step('poll', poll)],
    ['after a wait', (ctx, poll) => ctx.sleep('nap', 1).then(poll)],
  ])('can poll %s after a fallback, which is not repeated', async (_, wait) => {
    let polls = 0;
    const poll = (): void => {
      if (++polls < 15) throw new SnoozeJob(1000);
    };
    await w.start(order((ctx) => refund(ctx).then(() => wait(ctx, poll))));
    expect([(await w.finish()).state, w.ran]).toEqual(['done', ['ship', 'refund']]);
  });
});

describe('middleware that is still busy after the handler has finished', () => {
  beforeEach(async () => {
    await w.f.close();
    w = await Workflow.create({ middleware: [(_job, _ctx, next) => next().finally(() => turns(50))] });
  });

  it('does not make the next step of another branch a response', async () => {
    const mail = (ctx: WorkflowContext) => ctx.step('render', () => turns()).then(() => ctx.step('mail', w.work('mail')));
    await w.start((ctx) => Promise.all([ctx.step('ship', w.work('ship', 1)), mail(ctx)]));
    expect((await w.finish()).result).toEqual(['ship', 'mail']);
  });

  it('does not hide steps that were never awaited', async () => {
    await w.start((ctx) => ['ada', 'grace'].forEach((name) => void ctx.step(name, () => turns(100))));
    const { state, error } = await w.finish();
    expect([state, error?.message]).toEqual(['dead', expect.stringContaining("did not await ctx.step('ada')")]);
  });

  it('does not hide snoozes after a saved failure', async () => {
    const handler = order((ctx) => refund(ctx).then(raise(new SnoozeJob(1000))));
    let starts = 0;
    await w.start((ctx) => (++starts > 15 ? null : handler(ctx)));
    expect([(await w.finish()).state, starts]).toEqual(['dead', 11]);
  });
});
