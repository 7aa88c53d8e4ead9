import { jest } from '@jest/globals';
import type { WorkflowContext } from '../../handler/durable-context.js';
import { RateLimited, SnoozeJob } from '../../handler/thrown-outcomes.js';
import { culpritValue } from '../saved/step-format.js';
import { PoolFixture, until } from '../../worker-pool/pool.fixture.js';

class Declined extends Error {
  override readonly name = 'Declined';
  readonly code = 402;
}

describe('a step that fails', () => {
  let f: PoolFixture;
  let ran: string[];
  beforeEach(async () => {
    ran = [];
    f = await PoolFixture.create();
    f.pool.start();
  });
  afterEach(() => f.close());

  /** Runs a step that fails in its first `failures` runs. */
  function step(ctx: WorkflowContext, name: string, failures = 0, error: Error = new Declined(`${name} declined`)): Promise<string> {
    return ctx.step(name, () => {
      ran.push(name);
      if (ran.filter((each) => each === name).length <= failures) throw error;
      return name;
    });
  }

  /** Runs the job to its end, and skips all sleeps. */
  async function finish(handler: (ctx: WorkflowContext) => unknown) {
    f.registry.register('main', (_, ctx) => handler(ctx));
    const id = await f.enqueue('main', { backoff: { baseMs: 0 } });
    await until(async () => {
      const { state, finishedAt } = await f.record(id);
      if (state !== 'active') f.clock.advance(1);
      return finishedAt !== null;
    }, 'the job to finish');
    return (await f.queue.get(id))!;
  }

  it('stays failed after the handler has moved on, with its name, message and code', async () => {
    const errors: unknown[] = [];
    const job = await finish(async (ctx) => {
      await step(ctx, 'card', 1).catch(({ name, message, code }: Declined) => {
        errors.push([name, message, code]);
        return step(ctx, 'invoice');
      });
      await ctx.sleep('nap', 1);
    });
    expect([job.state, ran, errors]).toEqual(['done', ['card', 'invoice'], Array(2).fill(['Declined', 'card declined', 402])]);
    expect((await f.queue.saved(job.id, { of: 'steps' })).values).toContainEqual({
      name: 'card',
      kind: 'step',
      state: null,
      value: null,
      error: 'card declined',
    });
  });

  it('is saved before the next step runs, so that a crash in that step does not undo it', async () => {
    const job = await finish(async (ctx) => {
      await step(ctx, 'card', 1).catch(() =>
        ctx.step('invoice', async () => {
          const { jobs } = await f.storage.list();
          if (ran.push('invoice') === 2) await f.storage.requeue(jobs[0]!, 'lease_expired');
        }),
      );
    });
    expect([job.requeues, ran]).toEqual([1, ['card', 'invoice', 'invoice']]);
  });

  it('stays failed if it failed next to a wait', async () => {
    await finish((ctx) => Promise.all([ctx.sleep('nap', 1), step(ctx, 'card', 1).catch(() => null)]));
    expect(ran).toEqual(['card']);
  });

  it('fails as often in a later delivery as the handler called it', async () => {
    await finish(async (ctx) => {
      const card = (): Promise<string> => step(ctx, 'card', 2);
      await card()
        .catch(card)
        .catch(() => step(ctx, 'invoice'));
      await ctx.sleep('nap', 1);
    });
    expect(ran).toEqual(['card', 'card', 'invoice']);
  });

  it('runs again if the handler calls it again after a sleep, and its success replaces the failure', async () => {
    const job = await finish(async (ctx) => {
      for (let i = 0; !(await step(ctx, 'poll', 2).catch(() => false)); i++) await ctx.sleep(`nap-${i}`, 1);
      await ctx.sleep('last', 1);
    });
    expect([job.state, ran]).toEqual(['done', ['poll', 'poll', 'poll']]);
    expect((await f.queue.saved(job.id, { of: 'steps' })).values.filter(({ name }) => name === 'poll')).toMatchObject([{ value: 'poll' }]);
  });

  it.each<[string, (ctx: WorkflowContext) => Promise<unknown>]>([
    [
      'a step and a new error',
      (ctx) => step(ctx, 'card', 1).catch(() => step(ctx, 'log').then(() => Promise.reject(new Error('no card')))),
    ],
    [
      'Promise.allSettled',
      async (ctx) => {
        const [card] = await Promise.allSettled([step(ctx, 'card', 1)]);
        await step(ctx, 'log');
        if (card.status === 'rejected') throw new Error('some steps failed');
      },
    ],
  ])('is repeated by an ordinary retry after %s', async (_, handler) => {
    expect([await finish(handler), ran]).toMatchObject([{ state: 'done', attempts: 1, releases: 0 }, ['card', 'log', 'card']]);
  });

  it('stays failed if the attempt fails in a later step, even if that error is wrapped', async () => {
    const job = await finish((ctx) =>
      step(ctx, 'card', 1)
        .catch(() => step(ctx, 'invoice', 1))
        .catch((cause: unknown) => Promise.reject(new Error('no payment', { cause }))),
    );
    expect([job.state, ran]).toEqual(['done', ['card', 'invoice', 'invoice']]);
  });

  it('stays failed if a later delivery fails', async () => {
    await finish(async (ctx) => {
      await step(ctx, 'card', 1).catch(() => null);
      await ctx.sleep('nap', 1);
      if (ctx.attempt === 1) throw new Error('once');
    });
    expect(ran).toEqual(['card']);
  });

  it.each([new SnoozeJob(0), new RateLimited(1)])('is not saved if it throws %s', async (error) => {
    const job = await finish((ctx) =>
      step(ctx, 'call', 1, error).catch(() => step(ctx, 'log').then(() => Promise.reject(new SnoozeJob(0)))),
    );
    expect([job.attempts, ran, f.logged.join()]).toEqual([0, ['call', 'log', 'call'], expect.not.stringContaining('not caught')]);
  });

  it('runs again without using an attempt if the handler does not catch the saved error', async () => {
    const job = await finish(async (ctx) => {
      for (const name of ['card', 'wallet']) {
        await step(ctx, name, Infinity).catch((error: unknown) => {
          if (!(error instanceof Declined)) throw error;
        });
      }
      await ctx.sleep('nap', 1);
    });
    expect(job).toMatchObject({ state: 'done', attempts: 0, releases: 3 });
    expect(f.logged[0]).toMatch(/step 'card' was not caught.*catch the error inside the step/);
  });

  it('saves only its name and times if the handler fails at once', async () => {
    const save = jest.spyOn(f.storage, 'save');
    await finish((ctx) => step(ctx, 'card', 1));
    expect(save.mock.calls.map(([, key]) => key)).toEqual([culpritValue('card').key, 'step:card']);
    expect(save.mock.calls[0]![2]).toBe('"card"\n');
  });
});
