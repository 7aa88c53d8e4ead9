import { jest } from '@jest/globals';
import type { HandlerContext } from '../handler/durable-context.js';
import { SnoozeJob } from '../handler/thrown-outcomes.js';
import { PoolFixture, until } from '../worker-pool/pool.fixture.js';
import type { JobRequest } from '../job/job-request.js';

describe('the timeline of a job', () => {
  let f: PoolFixture;
  let zero: number;
  beforeEach(async () => {
    f = await PoolFixture.create({ random: () => 1 });
    f.storage.capabilities = { ...f.storage.capabilities, signals: true };
    zero = f.clock.wallMs();
    f.pool.start();
  });
  afterEach(() => f.close());

  async function start(handler: (ctx: HandlerContext) => unknown, request: Partial<JobRequest> = {}): Promise<void> {
    f.registry.register('main', (_, ctx) => handler(ctx));
    await f.queue.enqueue({ id: 'job', type: 'main', ...request });
  }

  const reached = (state: string, starts: number) =>
    until(async () => {
      const job = await f.record('job');
      return job.state === state && job.starts === starts;
    }, `the job to be ${state} after ${starts} starts`);
  const entries = async () => (await f.queue.timeline('job'))!.entries;
  const offset = (at: number | null) => (at === null ? '?' : at - zero);
  const rows = async () =>
    (await entries()).map(({ kind, name, reason, attempt, signal, status, startedAt, finishedAt }) =>
      [kind, name ?? reason ?? attempt ?? signal, status, `${offset(startedAt)}..${offset(finishedAt)}`].filter(Boolean).join(' '),
    );
  const many = (length: number, type: string, delayMs = 0) => Array.from({ length }, () => ({ type, delayMs, maxAttempts: 1 }));

  it('is null for a job that does not exist', async () => {
    expect(await f.queue.timeline('nobody')).toBeNull();
  });

  it('lists steps, a caught failure and a sleep in order, with one write for each', async () => {
    const save = jest.spyOn(f.storage, 'save');
    await start(async (ctx) => {
      await ctx.step('z', () => f.clock.advance(30));
      await ctx.step('y', () => 7);
      await ctx.step('x', () => Promise.reject(new Error('declined'))).catch(() => undefined);
      await ctx.sleep('nap', 5000);
      await ctx.step('a', () => f.clock.advance(20));
    });
    await reached('delayed', 1);
    expect((await entries()).slice(3)).toMatchObject([{ value: 7 }, { error: 'declined' }, { status: 'waiting', until: zero + 5030 }]);
    f.clock.advance(5000);
    await reached('done', 2);
    expect(await rows()).toEqual([
      'enqueued done 0..0',
      'attempt 1 done 0..5050',
      'step z done 0..30',
      'step y done 30..30',
      'step x failed 30..30',
      'sleep nap done 30..5030',
      'step a done 5030..5050',
    ]);
    expect(save).toHaveBeenCalledTimes(5);
  });

  it('keeps the start of a sleep that an operator stops', async () => {
    await start((ctx) => ctx.sleep('nap', 60_000));
    await reached('delayed', 1);
    f.clock.advance(2000);
    await f.queue.runNow('job');
    await reached('done', 2);
    expect((await rows()).slice(2)).toEqual(['sleep nap done 0..2000']);
  });

  it('shows each attempt and the backoff, and does not number attempts from before a retry', async () => {
    const fail = async (ctx: HandlerContext) => {
      await ctx.step(`try ${f.clock.wallMs()}`, () => f.clock.advance(10));
      throw new Error('no luck');
    };
    await start(fail, { maxAttempts: 2, backoff: { baseMs: 4000 } });
    await reached('delayed', 1);
    expect((await entries()).at(-1)).toMatchObject({ kind: 'delayed', reason: 'retry', status: 'waiting' });
    const due = (await f.record('job')).runAt - zero;
    f.clock.advance(due - 10);
    await reached('dead', 2);
    expect((await rows()).filter((row) => !row.startsWith('step'))).toEqual([
      'enqueued done 0..0',
      'attempt 1 failed 0..10',
      `delayed retry done 10..${due}`,
      `attempt 2 failed ${due}..${due + 10}`,
    ]);
    await f.storage.redrive('job');
    await reached('delayed', 1);
    const attempts = (await entries()).filter(({ kind }) => kind === 'attempt');
    expect(attempts.map(({ attempt }) => attempt)).toEqual([undefined, undefined, 1]);
  });

  it('shows the time that the job was snoozed', async () => {
    await start(async (ctx) => {
      await ctx.step('first', () => 1);
      if (f.clock.wallMs() === zero) throw new SnoozeJob(3000);
    });
    await reached('delayed', 1);
    f.clock.advance(3000);
    await reached('done', 2);
    expect(await rows()).toContain('delayed released done 0..3000');
  });

  it('shows why a group holds the job, and afterward for how long', async () => {
    await f.storage.pauseGroup('default', 'acme');
    await start(() => 1, { group: { key: 'acme', limit: 1 } });
    expect((await rows())[1]).toBe('queued paused waiting 0..?');
    f.clock.advance(2000);
    await f.storage.resumeGroup('default', 'acme');
    await reached('done', 1);
    expect((await rows())[1]).toBe('queued group done 0..2000');
  });

  it('shows which signals were taken, and a wait that was cancelled', async () => {
    await start(async (ctx) => {
      await ctx.waitForSignal('review', { signal: 'approval' });
      await ctx.waitForSignal('never');
    });
    await reached('delayed', 1);
    f.clock.advance(100);
    await f.queue.signal('job', 'typo', 1);
    f.clock.advance(100);
    await f.queue.signal('job', 'approval', { by: 'ada' });
    await reached('delayed', 2);
    expect((await entries()).find(({ status }) => status === 'waiting')).toMatchObject({ signal: 'never' });
    f.clock.advance(100);
    await f.queue.cancel('job');
    expect((await rows()).slice(1)).toEqual([
      'attempt 1 cancelled 0..300',
      'signal review done 0..200',
      'received typo not_taken 100..100',
      'received review done 200..200',
      'signal never cancelled 200..300',
    ]);
    expect((await entries())[2]).toMatchObject({ signal: 'approval', value: { by: 'ada' } });
  });

  it('counts children per call without reading all of them', async () => {
    f.registry.register('good', () => 1);
    f.registry.register('bad', () => Promise.reject(new Error('torn page')));
    const handler = async (ctx: HandlerContext) => {
      await ctx.children('pages', [...many(2, 'good'), ...many(1, 'bad')]);
      await ctx.children('vectors', many(450, 'good', 60_000));
    };
    await start(handler, { children: [{ id: 'first', type: 'good' }] });
    await until(async () => {
      const { waitsFor, children } = await f.record('job');
      return waitsFor === 'children' && children?.open === 450;
    }, 'the job to wait for its second call');
    const saved = jest.spyOn(f.storage, 'saved');
    const calls = (await entries()).filter(({ kind }) => kind === 'children');
    expect(calls).toMatchObject([
      { status: 'done', children: { open: 0, done: 1, sample: [{ id: 'first', index: null, type: 'good' }] } },
      { name: 'pages', status: 'done', children: { open: 0, done: 2, dead: 1, partial: false } },
      { name: 'vectors', status: 'waiting', children: { open: 450, done: 0, dead: 0, partial: false } },
    ]);
    expect(calls[1]!.children!.sample[0]).toMatchObject({ index: 2, type: 'bad', error: 'torn page' });
    const pages = await Promise.all(saved.mock.results.map(({ value }) => value as ReturnType<typeof f.storage.saved>));
    expect(pages.flatMap(({ values }) => values).length).toBeLessThan(250);
  });

  it('lists steps without times, and still marks the current wait', async () => {
    const save = f.storage.save.bind(f.storage);
    jest.spyOn(f.storage, 'save').mockImplementation((lease, name, text) => save(lease, name, text));
    await start(async (ctx) => {
      await ctx.step('old', () => 1);
      await ctx.sleep('nap', 5000);
    });
    await reached('delayed', 1);
    expect((await rows()).slice(1)).toEqual(['attempt 1 running 0..?', 'step old done ?..?', 'sleep nap waiting 0..?']);
  });
});
