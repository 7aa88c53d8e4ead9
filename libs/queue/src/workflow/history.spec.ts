// Examples of the rules W1 to W4. test/workflows checks them for generated programs.
import { jest } from '@jest/globals';
import { OrchdError } from '@orchd/storage';
import type { WorkflowContext } from '../handler/durable-context.js';
import { DiscardJob, SnoozeJob } from '../handler/thrown-outcomes.js';
import { silentLog } from '../logging/log.js';
import { QueueService } from '../queue.service.js';
import { createTestQueue } from '../testing/create-test-queue.js';
import { turns, until } from '../worker-pool/pool.fixture.js';
import { HOUR, Workflow } from './workflow.fixture.js';

const ONCE = { steps: { maxAttempts: 1 } };

let w: Workflow;
/** Bulk retries go through this queue, because the fixture's queue would print their warnings about parents that have moved on. */
let operator: QueueService;
beforeEach(async () => {
  w = await Workflow.create();
  operator = new QueueService(w.f.storage, w.f.registry, { log: silentLog });
  w.f.registry.register('child', w.work('child', 1, new DiscardJob('down')));
});
afterEach(() => w.f.close());

const step = (ctx: WorkflowContext, name: string, failures = 0) => ctx.step(name, w.work(name, failures));

async function retried() {
  expect((await w.finish()).state).toBe('dead');
  await operator.bulk('retry', { parent: w.id });
  await w.f.queue.retry(w.id);
  return w.finish();
}

describe('A retry', () => {
  it.each([0, 1])('ships no parcel after a refund that has failed %d times', async (failures) => {
    await w.start(async (ctx) => {
      await Promise.all([step(ctx, 'a', 1), step(ctx, 'b', 1)]).catch(async () => {
        await step(ctx, 'refund', failures);
        await turns(10);
        throw new DiscardJob('refunded');
      });
    }, ONCE);
    await retried();
    expect(w.ran).toEqual(['a', 'b', ...Array<string>(failures + 1).fill('refund')]);
  });

  it('runs all failed steps next to a fallback', async () => {
    await w.start((ctx) => Promise.all([step(ctx, 'text', 1).catch(() => step(ctx, 'mail')), step(ctx, 'a', 1), step(ctx, 'b', 1)]), ONCE);
    expect((await retried()).result).toEqual(['mail', 'a', 'b']);
  });

  it('gives an overtaken step new attempts only once', async () => {
    await w.start((ctx) => Promise.all([step(ctx, 'text', 1).catch(() => step(ctx, 'mail')), step(ctx, 'a', 9)]), ONCE);
    expect((await retried()).state).toBe('dead');
    expect(w.ran).toEqual(['text', 'a', 'mail', 'a']);
  });

  it('is not lost if the next deliveries stop before the step', async () => {
    const obstacles = [null, new Error('reset'), new SnoozeJob(10)];
    await w.start(async (ctx) => {
      const obstacle = obstacles.shift();
      if (obstacle) throw obstacle;
      return step(ctx, 'charge', 1);
    }, ONCE);
    expect((await retried()).result).toBe('charge');
  });

  it('recovers a parent that has read the outcomes only after its last step', async () => {
    await w.start(async (ctx) => {
      const children = await ctx.children('parts', [{ type: 'child' }]);
      await step(ctx, 'between');
      return children.results();
    }, ONCE);
    expect((await retried()).result).toEqual(['child']);
  });

  it('changes a later reading of the outcomes, but not one that the parent has acted on', async () => {
    await w.start(async (ctx) => {
      const children = await ctx.children('parts', [{ type: 'child' }]);
      return [await children.results().catch(() => step(ctx, 'alert')), await children.results()];
    }, ONCE);
    expect((await retried()).result).toEqual(['alert', ['child']]);
  });
});

it.each([{}, ONCE])('after a step of a parent with the options %j, only a forced bulk retry repeats its child', async (options) => {
  await w.start(async (ctx) => {
    for await (const { state } of await ctx.children('parts', [{ type: 'child' }])) await ctx.step('summary', () => state);
  }, options);
  await w.finish();
  expect(await operator.bulk('retry', { type: 'child' })).toMatchObject({ count: 0, skippedBy: { parent_acted: 1 } });
  expect(await operator.bulk('retry', { type: 'child' }, { force: true })).toMatchObject({ count: 1 });
});

describe('The stored error of a retried job', () => {
  const parts = (ctx: WorkflowContext) => ctx.children('parts', [{ type: 'child' }]).results();

  it.each<[string, (ctx: WorkflowContext) => Promise<unknown>, Error | undefined]>([
    ["step 'ship'", (ctx) => step(ctx, 'ship', 1), undefined],
    ['(now done)', parts, undefined],
    ['(now done)', parts, new Error('incomplete')],
  ])('reports a replayed failure, which starting over repairs (%#)', async (subject, call, own) => {
    const seen = new Set<string>();
    await w.start(
      (ctx) =>
        call(ctx).catch(async (error: Error) => {
          await step(ctx, 'alert');
          seen.add(error.message);
          throw own ?? error;
        }),
      ONCE,
    );
    const first = (await w.finish()).error!.message;
    await operator.bulk('retry', { parent: w.id });
    await until(async () => (await w.f.queue.list({ type: 'child' })).jobs.every(({ state }) => state === 'done'), 'the retried child');
    const [line, note, ...repairs] = (await retried()).error!.message.split('\n');
    expect([line, seen.size]).toEqual([first, 1]);
    expect(note).toContain(`${subject} was only replayed`);
    expect(repairs.at(-1)).toMatch(
      /^Starting over repeats .*"alert"\.( It can also repeat \d child(ren)?\.)? Call: queue\.startOver\(id\)$/,
    );
    w.id = (await w.f.queue.startOver(w.id)).id;
    expect((await w.finish()).state).toBe('done');
  });

  it('does not advise starting over if a later step has failed again', async () => {
    await w.start((ctx) => parts(ctx).catch(() => step(ctx, 'refund', 2)), ONCE);
    expect((await retried()).error!.message).toBe("step 'refund' failed after 1 attempt: refund is down");
  });
});

describe('A branch next to a failure', () => {
  const order = (last: (ctx: WorkflowContext) => Promise<unknown>) => async (ctx: WorkflowContext) => {
    await Promise.all([step(ctx, 'a', 1), ctx.sleep('packing', 1).then(() => step(ctx, 'b'))]).catch(() => step(ctx, 'refund'));
    await ctx.version(1);
    await last(ctx);
  };

  it('does not continue while the catch block leads to steps and sleeps', async () => {
    await w.start(
      order((ctx) => ctx.sleep('follow-up', HOUR)),
      ONCE,
    );
    expect((await w.finish()).state).toBe('done');
    expect(w.ran).toEqual(['a', 'refund']);
    expect(w.warnings(/both take effect|too early/)).toEqual([]);
  });

  it('continues with a warning if the handler waits for a signal, which that branch may have to cause', async () => {
    await w.start(
      order((ctx) => ctx.waitForSignal('review', { timeoutMs: HOUR })),
      ONCE,
    );
    await w.finish();
    expect(w.warnings(/both take effect/)[0]).toMatch(/step\('b'\) follows ctx.sleep\('packing'\).*step\('refund'\)/);
  });
});

describe('An error of orchd', () => {
  it.each<[string, (ctx: WorkflowContext) => Promise<unknown>]>([
    ['timeoutMs', (ctx) => ctx.step('ship', () => 1, { timeoutMs: -1 })],
    ['used twice', (ctx) => ctx.sleep('ship', 0).then(() => step(ctx, 'ship'))],
    ['time', (ctx) => ctx.sleep('wait', NaN)],
    ['inheritMeta', (ctx) => ctx.children('parts', [{ type: 'child' }], { inheritMeta: 1 as never })],
  ])('about %s fails the job without reaching its catch block', async (text, call) => {
    await w.start((ctx) => call(ctx).catch(() => step(ctx, 'refund')), ONCE);
    expect(await w.finish()).toMatchObject({ state: 'dead', error: { message: expect.stringContaining(text) } });
    expect(w.ran).toEqual([]);
  });

  it.each([ONCE, {}])('from the storage does not pass for the failure of a step (%j)', async (options) => {
    jest.spyOn(w.f.storage, 'save').mockRejectedValueOnce(new OrchdError('forbidden', 'no'));
    await w.start((ctx) => ctx.step('ship', () => step(ctx, 'label')).catch(() => step(ctx, 'refund')), options);
    expect(await w.finish()).toMatchObject({ result: 'label', attempts: 1 });
  });
});

it("rejects a version above the handler's own", async () => {
  await w.start((ctx) => ctx.version(3), { version: 2 });
  expect((await w.finish()).error!.message).toContain("is 3, but the handler's option version is only 2");
});

it('warns about a value that loses its content, and not about other instances', async () => {
  class Row {
    id = 1;
  }
  class Answer extends Row {
    get text() {
      return String(this.id);
    }
  }
  await w.start((ctx) =>
    Promise.all([
      ctx.step('ask', () => ({ all: [new Answer()] })),
      ctx.step('load', () => [new Row(), new Date(), {}, new Map([[1, new Uint8Array(1)]])]).then(() => null),
    ]),
  );
  await w.finish();
  expect(w.f.warned).toEqual([expect.stringContaining("step 'ask' loses the getter 'text' of Answer")]);
});

it.each([
  [{}, 3],
  [{ steps: { timeoutMs: HOUR } }, 3],
  [{ steps: { maxAttempts: 2 } }, 2],
  [{ atMostOnce: true }, 1],
])("combines the pool's option steps with %j", async (options, attempts) => {
  const handle = (_: unknown, ctx: WorkflowContext) => step(ctx, 'a', 9).catch(() => 'final');
  const queue = await createTestQueue({ log: silentLog, steps: { maxAttempts: 3 }, handlers: { main: { ...options, handle } } });
  const job = await queue.runToCompletion((await queue.enqueue({ type: 'main' })).id);
  await queue.close();
  expect([job.result, w.ran.length]).toEqual(['final', attempts]);
});

describe('Large values', () => {
  const MIB = 1024 * 1024;
  const ofSize = (bytes: number) => () => 'x'.repeat(bytes - 2);

  it('can have 1 MiB each, also under a long name', async () => {
    await w.start((ctx) => ctx.step('é'.repeat(255), ofSize(MIB)).then(() => ctx.step('embed', ofSize(MIB + 1))), ONCE);
    expect((await w.finish()).error!.message).toContain(`must not exceed ${MIB} bytes as JSON, but has ${MIB + 1} (in step 'embed')`);
  });

  it('are rejected without being serialized if a string exceeds the limit of any value', async () => {
    await w.start((ctx) => ctx.step('report', () => ({ rows: 7, text: 'x'.repeat(17 * MIB) })), ONCE);
    expect((await w.finish()).error!.message).toContain(`value.text: must not exceed ${MIB} bytes as JSON (in step 'report')`);
  });

  it('can have 16 MiB together, across deliveries, and a cursor counts once', async () => {
    await w.start(async (ctx) => {
      for (let i = 1; i <= 16; i++) {
        await ctx.save(ofSize(MIB)());
        await ctx.step(`part-${i}`, ofSize(MIB));
        if (i === 8) await ctx.sleep('halfway', 1);
      }
    }, ONCE);
    expect((await w.finish()).error!.message).toContain(`must not exceed ${16 * MIB} bytes together (in step 'part-16')`);
  });
});
