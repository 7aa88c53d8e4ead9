import { LIMITS, OrchdError } from '@orchd/storage';
import type { WorkflowContext } from '../../handler/durable-context.js';
import { SnoozeJob } from '../../handler/thrown-outcomes.js';
import { PoolFixture, turns, until } from '../../worker-pool/pool.fixture.js';

const HOUR = 3_600_000;
const ID = 'main';

let f: PoolFixture;
let snoozes: number;
beforeEach(async () => {
  f = await PoolFixture.create();
  snoozes = 0;
  f.handle('child');
});
afterEach(() => f.close());

const waitsAgain = (starts: number) =>
  until(async () => {
    const job = await f.record(ID);
    if (job.finishedAt !== null) throw new Error(`the job is ${job.state}`);
    return job.state === 'delayed' && job.starts === starts;
  }, `the wait after start ${starts}`);

async function run(handler: (ctx: WorkflowContext) => unknown): Promise<void> {
  f.registry.register('main', (_, ctx) => {
    if (snoozes-- > 0) throw new SnoozeJob(1000);
    return handler(ctx);
  });
  f.pool.start();
  await f.enqueue('main', { id: ID, maxAttempts: 1 });
  await waitsAgain(1);
}

const WAITS: Record<string, (ctx: WorkflowContext, name: string) => Promise<unknown>> = {
  sleep: (ctx, name) => ctx.sleep(name, HOUR),
  signal: (ctx, name) => ctx.waitForSignal(name, { timeoutMs: HOUR }),
  children: (ctx, name) => ctx.children(name, [{ type: 'child', delayMs: 9 * HOUR }], { timeoutMs: HOUR }),
};

describe.each(Object.entries(WAITS))('a wait of the kind %s', (_, wait) => {
  it('continues after a cancellation, a retry and a snooze, even if the snooze is run now', async () => {
    await run((ctx) => wait(ctx, 'first'));
    const { runAt } = await f.record(ID);
    await f.queue.cancel(ID);
    snoozes = 1;
    await f.queue.retry(ID);
    await waitsAgain(1);
    await f.queue.runNow(ID);
    await waitsAgain(2);
    expect((await f.record(ID)).runAt).toBe(runAt);
  });

  it('continues if the job is delivered early although no operator has asked for that', async () => {
    await run((ctx) => wait(ctx, 'first'));
    await f.storage.promote(ID);
    await waitsAgain(2);
  });

  it.each(['a signal', 'a record'])('stops after "run now", which %s stores, and leaves the next wait alone', async (how) => {
    await run(async (ctx) => [await wait(ctx, 'first'), await wait(ctx, 'second')]);
    for (let i = 0; how === 'a record' && i < LIMITS.signals; i++) await f.queue.signal(ID, 'other');
    snoozes = 1;
    await f.queue.runNow(ID);
    await waitsAgain(2);
    f.clock.advance(1000);
    await waitsAgain(3);
    await f.storage.promote(ID);
    await waitsAgain(4);
    const { entries } = (await f.queue.timeline(ID))!;
    expect(entries.filter(({ status }) => status === 'waiting')).toMatchObject([{ name: 'second' }]);
    expect(entries.filter(({ kind, signal }) => kind === 'received' && signal !== 'other')).toEqual([]);
    await f.queue.bulk('run', { type: 'main' }, { stopWaiting: true });
    await f.inState(ID, 'done');
  });

  it('continues after a retry if a cancellation has overtaken "run now"', async () => {
    await run((ctx) => wait(ctx, 'first'));
    const promote = f.storage.promote.bind(f.storage);
    f.storage.promote = (id) => f.queue.cancel(id).then(() => promote(id));
    await expect(f.queue.runNow(ID)).rejects.toMatchObject({ code: 'already_finished' });
    await f.queue.retry(ID);
    await waitsAgain(1);
  });

  it('keeps its deadline if a new runAt is rejected because the job has just been claimed', async () => {
    await run((ctx) => wait(ctx, 'first'));
    f.storage.updateJob = () => Promise.reject(new OrchdError('not_finished', 'the job is active'));
    await expect(f.queue.update(ID, { runAt: 0 })).rejects.toMatchObject({ code: 'not_finished' });
    await f.storage.promote(ID);
    await waitsAgain(2);
  });

  it('stops at a new runAt and no earlier, and ignores an update that is rejected', async () => {
    await run((ctx) => wait(ctx, 'first'));
    const runAt = f.clock.wallMs() + HOUR / 2;
    await f.queue.update(ID, { runAt });
    await expect(f.queue.update(ID, { runAt: 0, priority: 99 })).rejects.toMatchObject({ field: 'priority' });
    await f.storage.promote(ID);
    await waitsAgain(2);
    expect((await f.record(ID)).runAt).toBe(runAt);
    f.clock.advance(HOUR / 2);
    await f.inState(ID, 'done');
  });
});

it('stops a sleep on an adapter without signals', async () => {
  f.storage.capabilities = { ...f.storage.capabilities, signals: false };
  f.storage.signal = () => Promise.reject(Object.assign(new Error('unsupported'), { name: 'OrchdError', code: 'invalid_argument' }));
  await run((ctx) => ctx.sleep('nap', HOUR));
  await f.queue.runNow(ID);
  await f.inState(ID, 'done');
});

it('takes a signal that arrives after the original timeout if an operator has extended it', async () => {
  await run((ctx) => ctx.waitForSignal('go', { timeoutMs: HOUR }));
  await f.queue.update(ID, { runAt: f.clock.wallMs() + 3 * HOUR });
  f.clock.advance(2 * HOUR);
  await f.queue.signal(ID, 'go', 1);
  expect(JSON.parse((await f.inState(ID, 'done')).result!)).toEqual({ timedOut: false, value: 1 });
});

it('warns of a busy branch if the token may not wake its job', async () => {
  f.storage.signal = f.storage.changeRecord = () => Promise.reject(new OrchdError('forbidden', "requires the scope 'operate'"));
  const read = Promise.withResolvers<void>();
  await run((ctx) => Promise.all([ctx.sleep('nap', HOUR), read.promise.then(() => ctx.step('charge', () => 1))]));
  await turns();
  read.resolve();
  await until(() => f.logged.some((line) => line.includes("ctx.step('charge') runs only after another wait")), 'the warning');
  f.clock.advance(HOUR);
  await f.inState(ID, 'done');
});

it('rejects the reserved signal from an application', async () => {
  await run((ctx) => ctx.sleep('nap', HOUR));
  await expect(f.queue.signal(ID, 'orchd:wait', {})).rejects.toMatchObject({ field: 'name' });
});

describe('a parent that was enqueued with a child, and is retried right after that child', () => {
  beforeEach(async () => {
    f.registry.register('main', (_, ctx: WorkflowContext) => ctx.outcomes().results());
    f.pool.start();
    await f.enqueue('main', { id: ID, children: [{ id: 'child', type: 'child', maxAttempts: 1 }] });
    (await f.entry(1)).reject(new Error('broken'));
    await f.inState(ID, 'dead');
    await f.queue.retry('child');
    await f.queue.retry(ID);
    await waitsAgain(1);
  });

  it('waits for the child', async () => {
    (await f.entry(2)).resolve('fixed');
    expect((await f.inState(ID, 'done')).result).toBe('["fixed"]');
  });

  it('continues if it is run now', async () => {
    await f.queue.runNow(ID);
    expect((await f.inState(ID, 'dead')).error?.message).toContain('child child is still active at the deadline of the wait');
  });
});
