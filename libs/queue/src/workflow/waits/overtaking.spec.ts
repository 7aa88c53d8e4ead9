import { jest } from '@jest/globals';
import { defineSignal } from '../../handler/define-signal.js';
import { JobSuspended, type CancelContext, type WorkflowContext } from '../../handler/durable-context.js';
import { ChildStore } from '../../worker-pool/workflow-calls/child-store.js';
import { HOUR, latch, Workflow } from '../workflow.fixture.js';
import { turns, until } from '../../worker-pool/pool.fixture.js';

type Program = (ctx: WorkflowContext) => Promise<unknown>;

const SECOND = 1000;
let w: Workflow;
let latches: Map<string, ReturnType<typeof latch>>;
/** The steps whose function has started. */
let started: string[];

beforeEach(async () => {
  [w, latches, started] = [await Workflow.create(), new Map(), []];
});
afterEach(() => {
  jest.restoreAllMocks();
  for (const { open } of latches.values()) open();
  return w.f.close();
});

function latchOf(name: string): ReturnType<typeof latch> {
  if (!latches.has(name)) latches.set(name, latch());
  return latches.get(name)!;
}

/** The step runs until the test finishes it. */
function slow(ctx: Pick<WorkflowContext, 'step'>, name: string): Promise<string> {
  return ctx.step(name, () => {
    started.push(name);
    return latchOf(name).promise.then(w.work(name));
  });
}

const quick = (ctx: WorkflowContext, name: string): Promise<string> => ctx.step(name, w.work(name));
const nap = (ctx: Pick<WorkflowContext, 'sleep'>, name: string, ms: number): Promise<string> => ctx.sleep(name, ms).then(() => name);
const signal = (ctx: WorkflowContext, name: string, of = name): Promise<string> => ctx.waitForSignal(name, { signal: of }).then(() => name);
const backingOff = (ctx: WorkflowContext): Promise<string> =>
  ctx.step('call', w.work('call', 1), { backoff: { delayMs: HOUR, jitter: 0 } });

/** Makes a move once the step is running, and lets the next poll find it. */
async function during(step: string, move: Parameters<Workflow['make']>[0]): Promise<void> {
  await until(() => started.includes(step), `step '${step}' to start`);
  await turns(20);
  await w.make(move);
  w.f.clock.advance(SECOND);
  await turns(30);
}

async function finish(step: string): Promise<void> {
  await until(() => started.includes(step), `step '${step}' to start`);
  latchOf(step).open();
  await turns(30);
}

/** Starts a job that replays its race in two more deliveries. The result collects the winner of each. */
async function race(program: Program): Promise<unknown[]> {
  const winners: unknown[] = [];
  await w.start(async (ctx) => {
    winners.push(await program(ctx));
    await ctx.sleep('first', 3 * HOUR);
    await ctx.sleep('second', 3 * HOUR);
  });
  return winners;
}

async function expectWinner(winners: unknown[], winner: unknown): Promise<void> {
  expect((await w.finish()).state).toBe('done');
  expect(winners.length).toBeGreaterThan(2);
  expect(winners).toEqual(winners.map(() => winner));
}

it('children beat a later signal, although the delivery that enqueued them stopped before its first look', async () => {
  w.f.registry.register('child', () => 'child');
  jest.spyOn(ChildStore.prototype, 'hasOpen').mockRejectedValueOnce(new Error('crash'));
  const winners = await race((ctx) => Promise.race([ctx.children('c', [{ type: 'child' }]).results(), signal(ctx, 'stop')]));
  await until(async () => (await w.f.queue.get(w.id))!.childCounts?.done === 1, 'the child');
  expect(await w.settled()).toMatchObject({ attempts: 1 });
  w.f.clock.advance(1);
  await w.f.queue.signal(w.id, 'stop');
  await expectWinner(winners, ['child']);
});

describe('next to a running step', () => {
  it.each<[string, Program, Parameters<Workflow['make']>[0]]>([
    ['deadline', (ctx) => nap(ctx, 'deadline', 5 * SECOND), 5 * SECOND],
    ['stop', (ctx) => signal(ctx, 'stop'), 'stop'],
    ['timeout', (ctx) => ctx.waitForSignal('paid', { timeoutMs: 5 * SECOND }).then(() => 'timeout'), 5 * SECOND],
    [
      'child',
      (ctx) =>
        ctx
          .children('c', [{ type: 'child', delayMs: 5 * SECOND }])
          .results()
          .then(([child]) => child),
      5 * SECOND,
    ],
  ])('a %s wins in every delivery, and the losing step is saved', async (winner, wait, move) => {
    w.f.registry.register('child', () => 'child');
    const winners = await race((ctx) => Promise.race([slow(ctx, 'quote'), wait(ctx)]));
    await during('quote', move);
    await until(() => winners.length > 0, 'the winner');
    await finish('quote');
    await expectWinner(winners, winner);
    expect(w.ran).toEqual(['quote']);
  });

  it('a signal that arrives between two polls still beats the step', async () => {
    const winners = await race((ctx) => Promise.race([ctx.step('send', () => w.make('stop')), signal(ctx, 'stop')]));
    await expectWinner(winners, 'stop');
  });

  it('a wait loses to a step that finishes first, although it resolves before the job is released', async () => {
    const winners = await race(async (ctx) => {
      const winner = await Promise.race([nap(ctx, 'deadline', 5 * SECOND), quick(ctx, 'quote')]);
      return slow(ctx, 'order').then(() => winner);
    });
    await during('order', 5 * SECOND);
    await finish('order');
    await expectWinner(winners, 'quote');
  });

  it('the clock of a wait starts at its call, even if nothing awaits it yet', async () => {
    await w.start(async (ctx) => {
      const deadline = ctx.sleep('deadline', HOUR);
      await slow(ctx, 'prepare');
      await deadline;
    });
    await during('prepare', 9 * SECOND);
    await finish('prepare');
    expect(await w.skipWait()).toBe(HOUR - 10 * SECOND);
  });

  it('ctx.race gives the value of a step, and leaves the signal of its loser to a later wait', async () => {
    await w.start(async (ctx) => {
      const winner = await ctx.race([
        ctx.step('quote', () => 12),
        ctx.step('label', () => turns(9).then(() => 'text')),
        ctx.waitForSignal('stop'),
      ]);
      const price: number | false = winner.name === 'quote' && winner.value;
      await slow(ctx, 'order');
      return [price, await signal(ctx, 'later', 'stop')];
    });
    await during('order', 'stop');
    await finish('order');
    expect((await w.finish()).result).toEqual([12, 'later']);
  });

  it('ctx.race takes no signal once a failure has won it, while that failure waits for another step', async () => {
    await w.start(async (ctx) => {
      const other = slow(ctx, 'other');
      await ctx.race([ctx.step('quote', w.work('quote', 1)), ctx.waitForSignal('stop')]).catch(() => other);
      return signal(ctx, 'later', 'stop');
    });
    await during('other', 'stop');
    await finish('other');
    expect((await w.settled()).result).toBe('later');
  });

  it('a wait with a name of its own leaves its signal once it may have lost, with a warning', async () => {
    await w.start(async (ctx) => {
      await Promise.race([quick(ctx, 'reserve'), signal(ctx, 'cancel-1', 'cancel')]);
      await slow(ctx, 'pack');
      return signal(ctx, 'cancel-2', 'cancel');
    });
    await during('pack', 'cancel');
    await finish('pack');
    expect([(await w.settled()).result, w.f.warned]).toEqual(['cancel-2', [expect.stringContaining('does not take its signal')]]);
  });

  it('a loser that is named after its signal takes it, and a further wait causes a warning', async () => {
    await w.start(async (ctx) => {
      await Promise.race([quick(ctx, 'reserve'), signal(ctx, 'cancel')]);
      await slow(ctx, 'pack');
      return signal(ctx, 'again', 'cancel');
    });
    await during('pack', 'cancel');
    await finish('pack');
    expect([(await w.settled()).state, w.warnings(/has taken a signal, which ctx.waitForSignal\('again'\)/).length]).toEqual([
      'delayed',
      1,
    ]);
  });

  it('a replay keeps a wait behind the steps that preceded it, although the handler reads a database between them', async () => {
    const winners = await race(async (ctx) => {
      const stop = signal(ctx, 'stop');
      for (let batch = 0; ; batch++) {
        const step = batch < 2 ? quick(ctx, `batch-${batch}`) : slow(ctx, `batch-${batch}`);
        if ((await Promise.race([stop, step])) === 'stop') return batch;
        await turns(10);
      }
    });
    await during('batch-2', 'stop');
    await finish('batch-2');
    await expectWinner(winners, 2);
  });

  it('a wait stays the winner if a deploy renames the losing step', async () => {
    let name = 'quote';
    const winners = await race((ctx) => Promise.race([name === 'quote' ? slow(ctx, name) : quick(ctx, name), signal(ctx, 'stop')]));
    await during('quote', 'stop');
    name = 'price';
    await finish('quote');
    await expectWinner(winners, 'stop');
  });

  it('a deadline wins in time next to a step that consists of short inner steps', async () => {
    const winners = await race((ctx) => {
      const pages = async (): Promise<void> => {
        for (let page = 0; page < 9; page++) await slow(ctx, `page-${page}`);
      };
      return Promise.race([ctx.step('import', pages), nap(ctx, 'deadline', 3 * SECOND)]);
    });
    for (let page = 0; page < 9; page++) {
      await finish(`page-${page}`);
      w.f.clock.advance(SECOND / 2);
      if (page === 7) expect(winners).toEqual(['deadline']);
    }
    await expectWinner(winners, 'deadline');
  });

  it('a signal stops a series of short steps that complete in transactions', async () => {
    const save = w.f.storage.save.bind(w.f.storage);
    jest
      .spyOn(w.f.storage, 'save')
      .mockImplementation((lease, name, text, options) => save(lease, name, text, { ...options, transaction: undefined }));
    const winners = await race(async (ctx) => {
      const stop = signal(ctx, 'stop');
      for (let batch = 0; batch < 9; batch++) {
        const step = ctx.step(`batch-${batch}`, async ({ complete }) => {
          await turns(10);
          if (batch === 1) await w.make('stop');
          await complete({ transaction: {} as never });
        });
        if ((await Promise.race([stop, step])) === 'stop') return batch;
      }
      return 'all batches';
    });
    await expectWinner(winners, 2);
  });

  it('the polls do not hide that the step hangs', async () => {
    await w.start((ctx) => Promise.race([slow(ctx, 'quote'), signal(ctx, 'stop')]), { heartbeatTimeoutMs: 3 * SECOND });
    for (let i = 0; i < 8; i++) await during('quote', 0);
    expect(w.warnings(/no heartbeat for 3000 ms/)).not.toEqual([]);
  });

  it('a clean-up can race too', async () => {
    const winners: unknown[] = [];
    const onCancel = async (_: unknown, ctx: CancelContext): Promise<void> => {
      winners.push(await Promise.race([slow(ctx, 'refund'), nap(ctx, 'deadline', 5 * SECOND)]));
      await ctx.sleep('first', HOUR);
      await ctx.sleep('second', HOUR);
    };
    await (await w.start((ctx) => quick(ctx, 'charge').then(() => signal(ctx, 'never')), { onCancel })).settled();
    await w.f.queue.cancel(w.id);
    await during('refund', 5 * SECOND);
    await finish('refund');
    expect([(await w.finish()).state, winners]).toEqual(['cancelled', Array(3).fill('deadline')]);
  });
});

describe('next to a step in its backoff', () => {
  it('a deadline wins, and the step keeps its attempts', async () => {
    const winners = await race((ctx) => Promise.race([backingOff(ctx), nap(ctx, 'deadline', HOUR / 2)]));
    expect(await w.skipWait()).toBe(HOUR / 2);
    await expectWinner(winners, 'deadline');
    expect(w.ran).toEqual(['call', 'call']);
  });

  it('the results of children beat a later signal, although a late worker finds both at once', async () => {
    w.f.registry.register('child', () => w.f.queue.pause('default').then(() => latchOf('child').promise.then(() => 'child')));
    const winners = await race((ctx) =>
      Promise.race([backingOff(ctx), ctx.children('c', [{ type: 'child' }]).results(), signal(ctx, 'stop')]),
    );
    await w.settled();
    latchOf('child').open();
    await turns(30);
    await w.make(SECOND);
    await w.make('stop');
    await w.f.queue.resume('default');
    await expectWinner(winners, ['child']);
  });

  it('a signal wakes the job', async () => {
    await w.start((ctx) => Promise.race([backingOff(ctx), signal(ctx, 'stop')]));
    expect([(await w.play(['stop'])).result, w.ran]).toEqual(['stop', ['call']]);
  });

  const leavesItsSignal: Program = (ctx) =>
    Promise.race([
      ctx.waitForSignal('cancel-1', { signal: 'cancel', timeoutMs: HOUR / 2 }),
      quick(ctx, 'reserve').then(() => backingOff(ctx)),
    ]);

  it('a wait that would leave its signal still times out', async () => {
    await w.start(leavesItsSignal);
    expect([await w.skipWait(), (await w.settled()).result]).toEqual([HOUR / 2, { timedOut: true }]);
  });

  it('a signal that its wait leaves does not keep waking the job', async () => {
    await (await w.start(leavesItsSignal)).play(['cancel']);
    expect([await w.skipWait(), await w.settled()]).toMatchObject([HOUR, { result: 'call', starts: 3 }]);
  });

  it("an error of a signal's schema fails the attempt, instead of waking the job again and again", async () => {
    const validate = (): never => {
      throw new Error('the schema is broken');
    };
    const stop = defineSignal('stop', { '~standard': { validate } });
    await w.start((ctx) => Promise.race([backingOff(ctx), ctx.waitForSignal(stop)]));
    expect(await w.play(['stop'])).toMatchObject({ attempts: 1, starts: 2, error: { message: expect.stringContaining('is broken') } });
  });

  it.each([
    ['backoff', 2 * HOUR, 'deadline'],
    ['deadline', HOUR / 2, 'call'],
  ])('an operator who postpones the %s leaves the other one its time', async (_, deadlineMs, winner) => {
    await (await w.start((ctx) => Promise.race([backingOff(ctx), nap(ctx, 'deadline', deadlineMs)]))).settled();
    await w.f.queue.update(w.id, { runAt: w.f.clock.wallMs() + 9 * HOUR });
    expect([await w.skipWait(), (await w.settled()).result]).toEqual([Math.max(deadlineMs, HOUR), winner]);
  });

  it('"run now" starts the next attempt', async () => {
    await (await w.start((ctx) => Promise.race([backingOff(ctx), signal(ctx, 'stop')]))).settled();
    await w.f.queue.runNow(w.id);
    expect((await w.play([0])).result).toBe('call');
  });
});

describe('a branch that a failure has given up', () => {
  const order =
    (check: Program, branch: Program): Program =>
    async (ctx) => {
      try {
        await Promise.all([check(ctx), branch(ctx)]);
      } catch (error) {
        if (error instanceof JobSuspended) throw error;
        await slow(ctx, 'refund');
        await quick(ctx, 'mail');
      }
    };
  const declined: Program = (ctx) => ctx.step('check', () => Promise.reject(new Error('declined')));
  const ships: Program = (ctx) => ctx.sleep('cool-off', 9 * SECOND).then(() => quick(ctx, 'ship'));

  beforeEach(() => {
    w.f.registry.register('dies', () => Promise.reject(new Error('declined')), { maxAttempts: 1 });
    w.f.registry.register('packs', () => null);
  });

  it.each<[string, Program, Program]>([
    ['a step has failed', declined, ships],
    ['a step has failed for good', (ctx) => ctx.step('check', () => Promise.reject(new Error('no')), { maxAttempts: 1 }), ships],
    ['a child has died', (ctx) => ctx.children('check', [{ type: 'dies' }]).results(), ships],
    ['a wait has timed out', (ctx) => ctx.waitForSignal('paid', { timeoutMs: 0 }).then(() => Promise.reject(new Error('unpaid'))), ships],
    [
      'it reads a database first',
      declined,
      (ctx) =>
        ctx
          .sleep('cool-off', 9 * SECOND)
          .then(() => turns(5))
          .then(() => quick(ctx, 'ship')),
    ],
    [
      'it reads its children first',
      declined,
      (ctx) =>
        ctx
          .children('pack', [{ type: 'packs', delayMs: 9 * SECOND }])
          .results()
          .then(() => quick(ctx, 'ship')),
    ],
  ])('does not ship during the refund if %s', async (_, check, branch) => {
    await w.start(order(check, branch));
    await during('refund', 9 * SECOND);
    await during('refund', SECOND);
    await finish('refund');
    expect([(await w.finish()).state, w.ran]).toEqual(['done', ['refund', 'mail']]);
  });

  it.each<[string, Program]>([
    ['failure', declined],
    ['timeout', (ctx) => ctx.waitForSignal('checked', { timeoutMs: 0 }).then(() => Promise.reject(new Error('unchecked')))],
  ])('does not ship during the refund if it reaches its wait only after the %s', async (_, check) => {
    const reserves: Program = (ctx) =>
      slow(ctx, 'reserve')
        .then(() => signal(ctx, 'paid'))
        .then(() => quick(ctx, 'ship'));
    await w.start(order(check, reserves));
    await during('reserve', SECOND);
    await finish('reserve');
    await during('refund', 'paid');
    await finish('refund');
    expect([(await w.finish()).state, w.ran]).toEqual(['done', ['reserve', 'refund', 'mail']]);
  });

  it('does not ship during the refund if it catches a later failure of its own, and then waits', async () => {
    const insures: Program = (ctx) =>
      ctx
        .step('insure', () => turns(9).then(w.work('insure', 1)))
        .catch(() => signal(ctx, 'paid'))
        .then(() => quick(ctx, 'ship'));
    await w.start(order(declined, insures));
    await during('refund', 'paid');
    await finish('refund');
    expect([(await w.finish()).state, w.ran]).toEqual(['done', ['insure', 'refund', 'mail']]);
  });

  it.each<[string, Program]>([
    ['is held behind it', ships],
    [
      'is held ahead of it, and waits again',
      (ctx) =>
        ctx
          .sleep('cool-off', SECOND)
          .then(() => signal(ctx, 'paid'))
          .then(() => quick(ctx, 'ship')),
    ],
  ])('does not ship during the refund for a timeout that is held, if it %s', async (_, branch) => {
    const timesOut: Program = (ctx) =>
      Promise.all([
        declined(ctx).catch(() => slow(ctx, 'fallback')),
        ctx.waitForSignal('checked', { timeoutMs: 5 * SECOND }).then(() => Promise.reject(new Error('unchecked'))),
      ]);
    await w.start(order(timesOut, branch));
    await during('fallback', 9 * SECOND);
    await finish('fallback');
    await during('refund', 'paid');
    await finish('refund');
    expect([(await w.finish()).state, w.ran]).toEqual(['done', ['fallback', 'refund', 'mail']]);
  });

  it('is not the code after a join that has caught the failure', async () => {
    await w.start(async (ctx) => {
      await Promise.allSettled([declined(ctx), slow(ctx, 'reserve')]);
      await Promise.race([slow(ctx, 'send'), signal(ctx, 'stop')]);
      await quick(ctx, 'record');
    });
    await finish('reserve');
    await during('send', 'stop');
    expect(w.ran).toEqual(['reserve', 'record']);
  });

  it.each([0, SECOND])('does not ship after a retry if it has caught a failure of its own %i ms before a child died', async (delayMs) => {
    const packs: Program = (ctx) =>
      declined(ctx)
        .catch(() => ctx.children('pack', [{ type: 'packs', delayMs: 9 * SECOND }]))
        .then(() => quick(ctx, 'ship'));
    await w.start((ctx) =>
      Promise.all([ctx.children('stock', [{ type: 'dies', delayMs }]).results(), packs(ctx)]).catch(async (error: unknown) => {
        await slow(ctx, 'refund');
        throw error;
      }),
    );
    if (delayMs > 0) await w.settled().then(() => w.make(delayMs));
    await during('refund', 9 * SECOND);
    await finish('refund');
    expect((await w.settled()).state).toBe('dead');
    await w.f.queue.retry(w.id);
    expect([(await w.finish()).state, w.ran]).toEqual(['dead', ['refund']]);
  });

  it('continues at once if the handler awaits its wait again', async () => {
    await w.start(async (ctx) => {
      const stop = signal(ctx, 'stop');
      await declined(ctx).catch(() => undefined);
      await Promise.race([slow(ctx, 'send'), stop]);
      await quick(ctx, 'record');
    });
    await during('send', 'stop');
    expect([w.ran, w.warnings(/starts only when no step runs/)]).toEqual([['record'], []]);
  });

  it('continues with a warning once no step runs, if the handler still needs it', async () => {
    await w.start((ctx) => Promise.all([declined(ctx).catch(() => slow(ctx, 'fallback')), ships(ctx)]));
    await during('fallback', 9 * SECOND);
    await finish('fallback');
    expect([(await w.finish()).state, w.ran]).toEqual(['done', ['fallback', 'ship']]);
    expect(w.warnings(/ctx.step\('ship'\) starts only when no step runs/)).toHaveLength(1);
  });
});

it('a failure that recurs at once after a crash waits for a step that the replay has yet to reach', async () => {
  let hasCrashed = false;
  await w.start(async (ctx) => {
    const ships = async (): Promise<void> => {
      await quick(ctx, 'reserve');
      await quick(ctx, 'pack');
      if (!hasCrashed) throw new Error('crash');
      await slow(ctx, 'ship');
    };
    if (hasCrashed) await Promise.all([ctx.step('check', w.work('check', 1)), ships()]).catch(() => quick(ctx, 'refund'));
    else await ships().finally(() => (hasCrashed = true));
  });
  await until(() => hasCrashed, 'the crash');
  await w.skipWait();
  await during('ship', 0);
  await finish('ship');
  expect([(await w.finish()).state, w.ran]).toEqual(['done', ['reserve', 'pack', 'check', 'ship', 'refund']]);
});

describe('a child that dies next to a step', () => {
  const program: Program = (ctx) =>
    Promise.all([slow(ctx, 'charge'), ctx.children('stock', [{ type: 'stock', maxAttempts: 1 }]).results()]);
  beforeEach(() =>
    w.f.registry.register('stock', () => (w.ran.includes('stock') ? latchOf('stock').promise.then(() => 'stock') : w.work('stock', 1)())),
  );

  it('reaches the handler only after that step', async () => {
    await w.start((ctx) => program(ctx).catch(() => quick(ctx, 'refund')));
    await during('charge', SECOND);
    await finish('charge');
    expect([(await w.finish()).state, w.ran]).toEqual(['done', ['stock', 'charge', 'refund']]);
  });

  it('is awaited again after a retry', async () => {
    await w.start(program);
    await during('charge', SECOND);
    await finish('charge');
    expect((await w.settled()).state).toBe('dead');
    const [child] = (await w.f.queue.search({ parent: w.id })).jobs;
    await w.f.queue.retry(child!.id);
    await w.f.queue.retry(w.id);
    expect(await w.settled()).toMatchObject({ state: 'delayed', waitsFor: 'children' });
    latchOf('stock').open();
    expect((await w.f.inState(w.id, 'done')).result).toBe('["charge",["stock"]]');
  });
});

describe('a handler that is busy outside of steps', () => {
  it('is not released for a wait that nothing awaits yet', async () => {
    await w.start(async (ctx) => {
      const cancelled = ctx.waitForSignal('cancelled');
      await turns(20);
      await quick(ctx, 'welcome');
      await cancelled;
    });
    expect([(await w.settled()).starts, w.ran]).toEqual([1, ['welcome']]);
  });

  it.each<[string, Program, string[]]>([
    [
      'calls steps',
      (ctx) =>
        Promise.all([
          signal(ctx, 'ok'),
          turns(20)
            .then(() => quick(ctx, 'ask'))
            .then(() => turns(20))
            .then(() => quick(ctx, 'remind')),
        ]),
      ['ask', 'remind'],
    ],
    [
      'returns',
      (ctx) => Promise.race([signal(ctx, 'ok').catch(() => latchOf('never').promise), turns(20).then(w.work('lookup'))]),
      ['lookup', 'lookup'],
    ],
  ])('is woken once if it %s after the release', async (_, program, ran) => {
    await w.start(program);
    await until(() => w.ran.length === ran.length, 'the branch');
    expect([(await w.settled()).starts, w.ran, w.f.warned]).toEqual([2, ran, []]);
  });

  it('keeps the length of a sleep, and gets its time in later deliveries without another wake', async () => {
    const promote = jest.spyOn(w.f.storage, 'promote');
    await w.start((ctx) =>
      Promise.all([
        ctx.sleep('day', 24 * HOUR),
        turns(20)
          .then(() => ctx.sleep('hour', HOUR))
          .then(() => quick(ctx, 'ask')),
      ]),
    );
    await until(async () => (await w.settled()).starts === 2, 'the wake');
    expect([await w.skipWait(), await w.skipWait(), w.ran, promote.mock.calls.length]).toEqual([HOUR, 23 * HOUR, ['ask'], 1]);
  });

  it('is woken only once if more time does not help', async () => {
    await w.start((ctx) => ctx.sleep('day', 24 * HOUR).finally(() => turns(20).then(() => quick(ctx, 'report'))));
    await until(() => w.f.warned.length > 0, 'the warning');
    expect(w.f.warned).toEqual([expect.stringContaining("ctx.step('report') runs only after another wait has finished")]);
    expect(await w.settled()).toMatchObject({ state: 'delayed', starts: 2 });
  });
});

it('a failed disposal hides no error, and the refunded order is not shipped', async () => {
  const { SuppressedError } = globalThis as unknown as { SuppressedError: new (error: unknown, suppressed: unknown) => Error };
  await w.start(async (ctx) => {
    await ctx.step('ship', w.work('ship', 1)).catch(async (error: unknown) => {
      await quick(ctx, 'refund');
      throw new SuppressedError(new Error('the warehouse is down'), error);
    });
  });
  const { state, error } = await w.finish();
  expect([state, w.ran]).toEqual(['dead', ['ship', 'refund']]);
  expect(error!.message).toContain('ship is down\nIts disposal failed too: the warehouse is down');
});
