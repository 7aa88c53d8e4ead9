import { jest } from '@jest/globals';
import type { WorkflowContext } from '../../handler/durable-context.js';
import type { HandlerOptions } from '../../handler/handler.js';
import { createTestQueue } from '../../testing/create-test-queue.js';
import { PoolFixture, until } from '../../worker-pool/pool.fixture.js';

const HOUR = 3_600_000;
const ID = 'main';

describe('a wait for a signal', () => {
  let f: PoolFixture;
  beforeEach(async () => {
    f = await PoolFixture.create();
  });
  afterEach(() => f.close());

  async function run(handler: (ctx: WorkflowContext) => unknown, options?: HandlerOptions): Promise<void> {
    f.registry.register('main', (_, ctx) => handler(ctx), options);
    f.pool.start();
    await f.enqueue('main', { id: ID, maxAttempts: 1 });
  }
  const result = async (): Promise<unknown> => JSON.parse((await f.inState(ID, 'done')).result ?? 'null');
  const afterWait = (releases: number) => until(async () => (await f.record(ID)).releases === releases, `wait ${releases}`);

  it.each([
    [0, { timedOut: false, value: 1 }],
    [1, { timedOut: true }],
  ])('decides by the time of a signal that was stored %i ms after the timeout, however late the worker is', async (lateMs, outcome) => {
    await run((ctx) => ctx.waitForSignal('go', { timeoutMs: HOUR }));
    await afterWait(1);
    await f.queue.pause('default');
    f.clock.advance(HOUR + lateMs);
    await f.queue.signal(ID, 'go', 1);
    f.clock.advance(HOUR);
    await f.queue.resume('default');
    expect(await result()).toEqual(outcome);
  });

  it('returns the same values in every delivery, and copies only small ones into its steps', async () => {
    const values = [undefined, null, '', { at: '1970-01-01T00:00:00.000Z' }, 'x'.repeat(2000)];
    const seen: unknown[] = [];
    await run(async ({ waitForSignal, sleep }) => {
      await waitForSignal('start');
      seen.push(await Promise.all(values.map(async (_, i) => (await waitForSignal(`größe ${i}`, { signal: 'go' })).value)));
      await sleep('nap', HOUR);
    });
    await afterWait(1);
    for (const value of values) await f.queue.signal(ID, 'go', value);
    await f.queue.signal(ID, 'start');
    await afterWait(2);
    const reads = jest.spyOn(f.storage, 'signals');
    f.clock.advance(HOUR);
    await result();
    expect([seen, reads.mock.calls.length]).toEqual([[values, values], 1]);
    expect(JSON.stringify(await f.queue.saved(ID, { of: 'steps' }))).not.toContain('xxx');
  });

  it('waits again if it has no timeout and is run now', async () => {
    await run((ctx) => ctx.waitForSignal('go'));
    await afterWait(1);
    await f.queue.runNow(ID);
    await afterWait(2);
    await f.queue.signal(ID, 'go');
    expect(await result()).toEqual({ timedOut: false });
  });

  it('is not run now by a signal that another wait takes', async () => {
    let names = ['first'];
    await run((ctx) => Promise.all(names.map((name) => ctx.waitForSignal(name, { signal: 'go', timeoutMs: HOUR }))));
    await afterWait(1);
    names = ['added', 'first'];
    await f.queue.signal(ID, 'go', 1);
    await afterWait(2);
    await f.queue.signal(ID, 'go', 2);
    expect(await result()).toMatchObject([{ value: 1 }, { value: 2 }]);
  });

  it('is reported by filters, bulk actions, watches and result', async () => {
    const states: string[] = [];
    const stop = await f.queue.watch({ queue: 'default' }, (event) => event.kind === 'state' && states.push(event.state));
    await run((ctx) => ctx.waitForSignal('go', { timeoutMs: HOUR }));
    await afterWait(1);
    expect((await f.queue.search({ waitsFor: ['signal'] })).jobs).toMatchObject([{ id: ID, awaitedSignal: 'go' }]);
    await expect(f.queue.result(ID, { timeoutMs: 0 })).rejects.toThrow("still waiting for the signal 'go'");
    const skipped = { count: 0, skippedBy: { waits_for_signal: 1 } };
    expect(await f.queue.bulk('run', { type: 'main' })).toMatchObject(skipped);
    f.clock.advance(10);
    expect(await f.queue.bulk('cancel', { olderThanMs: 1 })).toMatchObject(skipped);
    expect(await f.queue.bulk('run', { type: 'main' }, { stopWaiting: true })).toMatchObject({ count: 1 });
    expect(await result()).toEqual({ timedOut: true });
    await until(() => states.includes('done'), 'the last event');
    stop();
    expect(states.slice(-3)).toEqual(['delayed', 'active', 'done']);
  });

  it('continues a job with atMostOnce and expireAfterMs', async () => {
    await run((ctx) => ctx.waitForSignal('go'), { atMostOnce: true, expireAfterMs: 1000 });
    await afterWait(1);
    await f.queue.pause('default');
    await f.queue.signal(ID, 'go', 1);
    f.clock.advance(HOUR);
    await f.queue.resume('default');
    expect(await result()).toMatchObject({ value: 1 });
  });

  it.each<[string, (ctx: WorkflowContext) => unknown]>([
    ['name: must be a string of', (ctx) => ctx.waitForSignal('a b')],
    ['signal: must be a string of', (ctx) => ctx.waitForSignal('a b', { signal: '' })],
    ['not an AbortSignal', (ctx) => ctx.waitForSignal('a', { signal: ctx.signal as never })],
    ['timeoutMs: must be a finite number', (ctx) => ctx.waitForSignal('a', { timeoutMs: NaN })],
    ['timeout: is not an option', (ctx) => ctx.waitForSignal('a', { timeout: 1 } as never)],
    ['options: must be', (ctx) => ctx.waitForSignal('a', 1000 as never)],
    ["ctx.waitForSignal('b') cannot be called inside a step", (ctx) => ctx.step('a', () => ctx.waitForSignal('b'))],
    ["'a' is used twice", (ctx) => ctx.waitForSignal('a', { timeoutMs: 0 }).then(() => ctx.waitForSignal('a'))],
  ])('fails with "%s"', async (message, handler) => {
    await run(handler);
    expect((await f.inState(ID, 'dead')).error!.message).toContain(message);
  });

  it.each<[string, string, unknown, unknown]>([
    ['name', 'a/b', 1, {}],
    ['value', 'go', 'é'.repeat(32_768), {}],
    ['value.a', 'go', { a: new Map() }, {}],
    ['key', 'go', 1, { key: '' }],
    ['dedupeKey', 'go', 1, { dedupeKey: 'a' }],
    ['options', 'go', 1, 'key'],
  ])('gets no signal with an invalid %s', async (field, name, value, options) => {
    await run((ctx) => ctx.waitForSignal('go'));
    await expect(f.queue.signal(ID, name, value, options as never)).rejects.toMatchObject({ code: 'invalid_argument', field });
  });
});

it('a test queue leaves a wait alone, times it out with its clock, and explains one that has no timeout', async () => {
  const queue = await createTestQueue({
    handlers: {
      review: async (_, ctx) => [await ctx.waitForSignal('first', { timeoutMs: HOUR }), await ctx.waitForSignal('second')],
      parent: (_, ctx) => ctx.children('all', [{ type: 'review' }]).results(),
    },
  });
  try {
    const { id } = await queue.enqueue({ type: 'parent' });
    await queue.advance(HOUR - 1);
    await queue.drain();
    const [child] = queue.enqueued('review');
    expect(await queue.get(child!.id)).toMatchObject({ awaitedSignal: 'first' });
    await queue.drain({ delayed: true });
    await expect(queue.runToCompletion(id)).rejects.toThrow(`job ${child!.id} is waiting for the signal 'second'`);
    await queue.signal(child!.id, 'second', 2, { transaction: { query: () => Promise.reject(new Error('unused')) } });
    expect((await queue.runToCompletion(id)).result).toEqual([[{ timedOut: true }, { timedOut: false, value: 2 }]]);
  } finally {
    await queue.close();
  }
});
