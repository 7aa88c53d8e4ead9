import { once } from 'node:events';
import { jest } from '@jest/globals';
import { OrchdError } from '@orchd/storage';
import type { WorkflowContext } from '../../handler/durable-context.js';
import type { StepOptions } from '../../handler/step-options.js';
import { DiscardJob, RateLimited, SnoozeJob } from '../../handler/thrown-outcomes.js';
import { lastFailure } from '../../handler/last-failure.js';
import { turns, until } from '../../worker-pool/pool.fixture.js';
import { HOUR, latch, Workflow } from '../workflow.fixture.js';

const STEPS = { steps: { maxAttempts: 3, backoff: { delayMs: HOUR } } };

class Declined extends Error {
  override readonly name = 'Declined';
  readonly code = 402;
}

describe('a step with its own attempts', () => {
  let w: Workflow;
  beforeEach(async () => {
    w = await Workflow.create();
  });
  afterEach(() => w.f.close());

  /** Its catch block has no guard for `JobSuspended`. */
  const order = (ship: Parameters<WorkflowContext['step']>[1], options?: StepOptions) => async (ctx: WorkflowContext) => {
    await ctx.step('charge', w.work('charge'));
    try {
      await ctx.step('ship', ship, options);
    } catch (error) {
      await ctx.step('refund', w.work('refund'));
      throw error;
    }
  };

  it('waits between attempts without using those of the job', async () => {
    const attempts: number[] = [];
    const ship = w.work('ship', 3);
    await w.start(
      order(({ attempt }) => attempts.push(attempt) && ship(), { maxAttempts: 4, backoff: { baseMs: 100, capMs: 300 } }),
      {},
      { maxAttempts: 1 },
    );
    expect([await w.skipWait(), await w.skipWait(), await w.skipWait()]).toEqual([100, 200, 300]);
    expect([await w.finish(), attempts]).toMatchObject([{ state: 'done', attempts: 0, error: null }, [1, 2, 3, 4]]);
    expect(w.ran).not.toContain('refund');
    expect(w.f.logged[0]).toContain("step 'ship' failed, attempt 1 of 4: ship is down");
  });

  it('emits `stepFailed` for each attempt, and `failed` only for the job', async () => {
    const events: unknown[] = [];
    const error = new Declined('no');
    w.f.registry.events.on('stepFailed', (_, thrown, step) => events.push([thrown === error, step]));
    w.f.registry.events.on('failed', () => events.push('failed'));
    await w.start(order(w.work('ship', 3, error)), STEPS);
    expect(lastFailure(await w.finish())).toMatchObject({ step: 'ship', error: "step 'ship' failed after 3 attempts: Declined: no" });
    expect(events).toEqual([
      ...[1, 2, 3].map((attempt) => [true, { name: 'ship', attempt, maxAttempts: 3, final: attempt === 3 }]),
      'failed',
    ]);
  });

  it.each([
    ['step', STEPS, 'ship "a"\n'],
    ['job', { backoff: { delayMs: HOUR } }, undefined],
  ])('is found while it awaits an attempt of the %s, and not once it sleeps', async (_, options, step) => {
    const ship = w.work('ship', 1, new Error('fetch failed', { cause: 'carrier' }));
    await w.start((ctx) => ctx.step('ship "a"\n', ship).then(() => ctx.sleep('nap', HOUR)), options);
    expect(lastFailure(await w.settled())).toEqual({ step, error: 'fetch failed: carrier', at: w.f.clock.wallMs() });
    const filters = [{ retrying: true }, { text: 'CARRIER' }, { error: 'fetch failed: …' }, { retrying: false }];
    expect(await Promise.all(filters.map(async (filter) => (await w.f.queue.search(filter)).jobs.length))).toEqual([1, 1, 1, 0]);
    w.f.clock.advance(1);
    expect(await w.f.queue.bulk('run', { retrying: true })).toMatchObject({ count: 1 });
    const sleeping = await w.settled();
    expect([w.ran, sleeping.state, lastFailure(sleeping)]).toEqual([['ship', 'ship'], 'delayed', undefined]);
  });

  it('awaits no retry after a cancellation, or after the retry by an operator', async () => {
    await w.start(order(w.work('ship', 1)), STEPS);
    await w.settled();
    await w.f.queue.cancel(w.id);
    expect(lastFailure(await w.settled())).toBeUndefined();
    expect(lastFailure(await w.f.queue.retry(w.id))).toBeUndefined();
  });

  it("defaults to the job's attempts and backoff", async () => {
    await w.start(order(w.work('ship', Infinity)), { steps: {} }, { maxAttempts: 2, backoff: { baseMs: 70 } });
    expect([await w.skipWait(), (await w.finish()).state, w.ran]).toEqual([70, 'dead', ['charge', 'ship', 'ship', 'refund']]);
  });

  it.each(['call', 'handler'])('passes the attempt, the thrown error and the job to a backoff function of the %s', async (source) => {
    const error = new Declined('no');
    const delayMs = jest.fn((attempt: number) => attempt * 7);
    const options = { maxAttempts: 3, backoff: { delayMs } };
    await w.start(order(w.work('ship', 3, error), source === 'call' ? options : undefined), source === 'call' ? {} : { steps: options });
    expect([await w.skipWait(), await w.skipWait(), (await w.finish()).state]).toEqual([7, 14, 'dead']);
    expect(delayMs.mock.calls).toMatchObject([1, 2].map((attempt) => [attempt, error, { id: w.id }]));
  });

  it.each(['call', 'handler'])('falls back to the default if a backoff function of the %s fails', async (source) => {
    const options = { backoff: { delayMs: () => NaN } };
    await w.start(order(w.work('ship', 1), source === 'call' ? options : undefined), source === 'call' ? {} : { steps: options });
    expect([await w.skipWait(), w.warnings(/backoff.delayMs failed.*NaN/).length]).toEqual([10, 1]);
  });

  it('repeats a refund that has finally failed when the job is retried, but not the step before it', async () => {
    const once = { maxAttempts: 1 };
    await w.start((ctx) => ctx.step('ship', w.work('ship', 1), once).catch(() => ctx.step('refund', w.work('refund', 1), once)));
    expect((await w.finish()).state).toBe('dead');
    await w.f.queue.retry(w.id);
    expect([(await w.finish()).result, w.ran]).toEqual(['refund', ['ship', 'refund', 'refund']]);
  });

  it('makes the job dead after a final failure, which a retry replays once the refund has started', async () => {
    await w.start(order(w.work('ship', 3)), STEPS);
    const error = { code: 'discarded', message: "step 'ship' failed after 3 attempts: ship is down" };
    expect(await w.finish()).toMatchObject({ state: 'dead', attempts: 1, error });
    await w.f.queue.retry(w.id);
    const replayed = { ...error, message: expect.stringContaining(`${error.message}\nThe failure of step 'ship' was only replayed`) };
    expect([await w.finish(), w.ran]).toMatchObject([{ state: 'dead', error: replayed }, ['charge', 'ship', 'ship', 'ship', 'refund']]);
    expect((await w.f.queue.saved(w.id, { of: 'steps' })).values).toContainEqual(
      expect.objectContaining({ kind: 'step', name: 'ship', error: 'ship is down' }),
    );
  });

  it.each<[string, (ctx: WorkflowContext) => Promise<unknown>]>([
    ['a sleep', (ctx) => ctx.sleep('nap', 1)],
    ['a cursor', (ctx) => ctx.save(1)],
    ['children', (ctx) => ctx.children('undo', [])],
    ['a wait for a signal', (ctx) => ctx.waitForSignal('seen', { timeoutMs: 1 })],
  ])('locks a final failure before %s', async (_, respond) => {
    await w.start((ctx) =>
      ctx.step('ship', w.work('ship', 1), { maxAttempts: 1 }).catch(async (error: unknown) => {
        await respond(ctx);
        throw error;
      }),
    );
    await w.finish();
    await w.f.queue.retry(w.id);
    expect([(await w.finish()).state, w.ran]).toEqual(['dead', ['ship']]);
  });

  it('gets new attempts from each retry if nothing has responded to its failure', async () => {
    await w.start((ctx) => ctx.step('ship', w.work('ship', 7)), STEPS);
    for (const runs of [3, 6]) {
      expect([(await w.finish()).state, w.ran.length]).toEqual(['dead', runs]);
      await w.f.queue.retry(w.id);
    }
    expect([(await w.finish()).state, w.ran.length]).toEqual(['done', 8]);
  });

  it('keeps a final failure across the attempts of a job that throws another error', async () => {
    await w.start((ctx) => ctx.step('ship', w.work('ship', 1), { maxAttempts: 1 }).catch(() => Promise.reject(new Error('other'))));
    expect([await w.finish(), w.ran]).toMatchObject([{ state: 'dead', attempts: 5 }, ['ship']]);
  });

  it('throws the saved form of its error in every delivery, and is recognized as a cause', async () => {
    const seen: unknown[] = [];
    await w.start(async (ctx) => {
      const cause = await ctx.step('card', w.work('card', 1, new Declined('no')), { maxAttempts: 1 }).catch((error: Declined) => error);
      seen.push([cause instanceof Declined, { ...(cause as Declined) }]);
      await ctx.sleep('nap', 1);
      throw new Error('unpaid', { cause });
    });
    expect((await w.finish()).error!.message).toBe("step 'card' failed after 1 attempt: unpaid: Declined: no");
    expect(seen).toMatchObject(Array(2).fill([false, { name: 'Declined', code: 402 }]));
  });

  it('is final at once after DiscardJob', async () => {
    await w.start(order(w.work('ship', 1, new DiscardJob('no such address'))), STEPS);
    expect([(await w.settled()).state, w.ran]).toEqual(['dead', ['charge', 'ship', 'refund']]);
  });

  it.each([new SnoozeJob(HOUR), new RateLimited(HOUR)])('suspends the job without an attempt after %p', async (error) => {
    await w.start(order(w.work('ship', 1, error), { maxAttempts: 1 }));
    await until(async () => (await w.f.record(w.id)).releases === 1, 'the release');
    expect([w.ran, await w.f.storage.isPaused('default')]).toEqual([['charge', 'ship'], error instanceof RateLimited]);
    w.f.clock.advance(HOUR);
    expect([(await w.f.inState(w.id, 'done')).attempts, w.ran]).toEqual([0, ['charge', 'ship', 'ship']]);
  });

  it('uses no attempt if it fails during a shutdown', async () => {
    await w.start(async (ctx) => {
      const ship = async (): Promise<never> => {
        void w.f.pool.finish();
        await turns();
        throw new Error('the connection is closed');
      };
      await order(ship, { maxAttempts: 1 })(ctx);
    });
    await until(async () => (await w.f.record(w.id)).releases === 1, 'the release');
    expect([w.ran, (await w.f.queue.saved(w.id, { of: 'steps' })).values.map(({ name }) => name)]).toEqual([['charge'], ['charge']]);
  });

  it('keeps its count and its due time when the job is cancelled and retried', async () => {
    await w.start(order(w.work('ship', Infinity)), STEPS);
    const { runAt } = await w.settled();
    await w.f.queue.cancel(w.id);
    await w.f.queue.retry(w.id);
    expect([(await w.settled()).runAt, w.ran]).toEqual([runAt, ['charge', 'ship']]);
    expect([(await w.finish()).state, w.ran]).toEqual(['dead', ['charge', 'ship', 'ship', 'ship', 'refund']]);
  });

  it('does not count an attempt that a cancellation has aborted', async () => {
    await w.start(
      order(async ({ signal }) => {
        if (w.ran.push('ship') > 2) return;
        await Promise.all([once(signal, 'abort'), w.f.queue.cancel(w.id)]);
        signal.throwIfAborted();
      }),
      { steps: { maxAttempts: 1 } },
    );
    await w.f.inState(w.id, 'cancelled');
    await w.f.queue.retry(w.id);
    expect([(await w.finish()).state, w.ran]).toEqual(['done', ['charge', 'ship', 'ship']]);
  });

  it('makes one more attempt for each "run now", also in bulk, and follows a new runAt', async () => {
    await w.start(order(w.work('ship', 4), { maxAttempts: 5 }), STEPS);
    const actions = [() => w.f.queue.runNow(w.id), () => w.f.queue.bulk('run', { type: 'main' })];
    for (const [i, act] of actions.entries()) {
      await w.settled();
      await act();
      expect([(await w.settled()).state, w.ran.length]).toEqual(['delayed', i + 3]);
    }
    await w.f.queue.update(w.id, { runAt: w.f.clock.wallMs() + 5 });
    expect([await w.skipWait(), await w.skipWait(), (await w.finish()).state]).toEqual([5, HOUR, 'done']);
  });

  it('lets the steps next to it save their values, and wakes at the earliest due time', async () => {
    const slow = latch();
    await w.start((ctx) =>
      Promise.all([
        ctx.step('late', w.work('late', 1), { backoff: { delayMs: 500 } }),
        ctx.step('soon', w.work('soon', 1), { backoff: { delayMs: 200 } }),
        ctx.step('slow', () => slow.promise.then(w.work('slow'))),
      ]),
    );
    await until(() => w.ran.length === 2, 'both failures');
    await turns(10);
    slow.open();
    expect([await w.skipWait(), await w.skipWait(), (await w.finish()).state]).toEqual([200, 300, 'done']);
    expect(w.ran).toEqual(['late', 'soon', 'slow', 'soon', 'late']);
  });

  it('reports a final failure only when the steps next to it have finished their attempts', async () => {
    await w.start(
      (ctx) =>
        Promise.all([ctx.step('hotel', w.work('hotel', 1), { maxAttempts: 1 }), ctx.step('flight', w.work('flight', 2))]).catch(() =>
          ctx.step('undo', w.work('undo')),
        ),
      STEPS,
    );
    expect([(await w.finish()).state, w.ran]).toEqual(['done', ['hotel', 'flight', 'flight', 'flight', 'undo']]);
  });

  it.each<[string, (ctx: WorkflowContext) => unknown]>([
    ['its value', () => NaN],
    ['the value of a step inside it', (ctx) => ctx.step('label', () => NaN)],
  ])('makes the job dead without a further step if %s cannot be saved', async (_, ship) => {
    await w.start((ctx) => order(() => ship(ctx))(ctx).catch(() => 'ignored'), STEPS);
    expect([await w.settled(), w.ran]).toMatchObject([{ state: 'dead', error: { message: expect.stringContaining('JSON') } }, ['charge']]);
  });

  it('does not pass an error of the storage off as its failure', async () => {
    const save = w.f.storage.save.bind(w.f.storage);
    jest.spyOn(w.f.storage, 'save').mockImplementationOnce(save).mockRejectedValueOnce(new OrchdError('forbidden', 'not now'));
    await w.start(order(w.work('ship'), { maxAttempts: 1 }));
    expect([await w.finish(), w.ran]).toMatchObject([{ state: 'done', attempts: 1 }, ['charge', 'ship', 'ship']]);
  });

  it.each([
    ['fails once its function has rejected', true, 'dead'],
    ['counts a late success', false, 'done'],
  ])('aborts its signal at its timeout, and %s', async (_, rejects, state) => {
    const settles = latch();
    const ship = async ({ signal }: { signal: AbortSignal }): Promise<void> => {
      w.ran.push('ship');
      await once(signal, 'abort');
      await settles.promise;
      if (rejects) throw new Error('aborted', { cause: signal.reason });
    };
    await w.start(order(ship, { maxAttempts: 1, timeoutMs: 100 }));
    await until(() => w.ran.includes('ship'), 'the step');
    w.f.clock.advance(100);
    await turns(10);
    expect(w.ran).toEqual(['charge', 'ship']);
    settles.open();
    const { state: actual, error } = await w.settled();
    expect([actual, error?.message]).toEqual([state, rejects ? expect.stringMatching(/'ship'.*took longer than 100 ms/) : undefined]);
  });

  it('repeats the failed steps inside it, which have no attempts of their own', async () => {
    let rejected: unknown;
    await w.start(
      (ctx) =>
        ctx.step('outer', async () => {
          rejected = await ctx.step('options', () => 1, { timeoutMs: 5 }).catch((error: { field: string }) => error.field);
          await ctx.step('first', w.work('first'));
          await ctx.step('second', w.work('second', 2)).finally(() => ctx.step('log', () => 1));
        }),
      { steps: { maxAttempts: 3, backoff: { delayMs: 1 } } },
    );
    expect([(await w.finish()).state, w.ran, rejected]).toEqual(['done', ['first', 'second', 'second', 'second'], 'timeoutMs']);
  });

  it('can be repeated without a delay while the steps inside it have been saved', async () => {
    await w.start((ctx) =>
      ctx.step('outer', () => ctx.step('inner', w.work('inner')).then(w.work('outer', 2)), { backoff: { delayMs: 0 } }),
    );
    expect([(await w.finish()).state, w.ran]).toEqual(['done', ['inner', 'outer', 'outer', 'outer']]);
  });

  it('keeps its final failure if a deploy removes the options', async () => {
    const handler = (options?: StepOptions) => async (ctx: WorkflowContext) => {
      await ctx.step('ship', w.work('ship', 1), options).catch(() => ctx.step('refund', w.work('refund')));
      await ctx.sleep('nap', HOUR);
    };
    await (await w.start(handler({ maxAttempts: 1 }))).settled();
    w.handler = handler();
    expect([(await w.finish()).state, w.ran]).toEqual(['done', ['ship', 'refund']]);
  });

  it('costs one write if it succeeds at once', async () => {
    const save = jest.spyOn(w.f.storage, 'save');
    await (await w.start(order(w.work('ship'), { timeoutMs: 5 }), STEPS)).finish();
    expect(save.mock.calls.map(([, key]) => key)).toEqual(['step:charge', 'step:ship']);
  });

  it.each<[string, unknown]>([
    ['maxAttempts', { maxAttempts: 0 }],
    ['maxAttempts', { maxAttempts: '3' }],
    ['timeoutMs', { timeoutMs: NaN }],
    ['backoff', { backoff: 500 }],
    ['backoff.capMs', { backoff: { capMs: -1 } }],
    ['backoff.jitter', { backoff: { jitter: 2 } }],
    ['backoff.delayMs', { backoff: { delayMs: 1, baseMs: 1 } }],
  ])('rejects an invalid %s in a call and in a handler: %j', async (field, options) => {
    await w.start((ctx) => ctx.step('a', w.work('a'), options as StepOptions).catch((error: { field: string }) => error.field));
    expect([(await w.finish()).result, w.ran]).toEqual([field, []]);
    expect(() => w.f.registry.register('other', () => 1, { steps: options as StepOptions })).toThrow(`steps.${field}: `);
  });
});

describe('a step without attempts of its own', () => {
  it.each([new Error('503'), new RateLimited(1)])(
    'causes a warning if it runs again after the handler has responded to %p',
    async (error) => {
      const w = await Workflow.create();
      await w.start(async (ctx) => {
        await ctx.step('plain', w.work('plain', 1));
        await ctx.step('ship', w.work('ship', 1, error)).catch(async () => {
          await ctx.step('refund', w.work('refund'));
          throw new Error('shipping has failed');
        });
      });
      await until(async () => {
        if ((await w.f.record(w.id)).state !== 'active') w.f.clock.advance(10);
        return (await w.f.record(w.id)).state === 'done';
      }, 'the job to finish');
      expect(w.warnings(/runs again/)).toEqual([expect.stringMatching(/step 'ship' runs again.*maxAttempts/)]);
      await w.f.close();
    },
  );
});
