import { randomBytes } from 'node:crypto';
import { z } from 'zod';
import { defineJob } from './handler/define-job.js';
import type { CancelContext, WorkflowContext } from './handler/durable-context.js';
import type { HandlerOptions } from './handler/handler.js';
import type { Job } from './job/job.js';
import { CAUSES, MixedFleet, PLACEHOLDER } from './missing-key.fixture.js';
import type { Queue } from './standalone/create-queue.js';
import { HOUR, latch } from './workflow/workflow.fixture.js';
import { turns, until } from './worker-pool/pool.fixture.js';

type Handle = (ctx: WorkflowContext) => unknown;

describe.each(CAUSES)('a worker with %s', (cause) => {
  let fleet: MixedFleet;
  let keyed: Queue;
  let blind: Queue;
  let ran: string[];

  beforeEach(async () => {
    fleet = new MixedFleet(cause);
    keyed = await fleet.keyed();
    blind = await fleet.blind();
    ran = [];
  });
  afterEach(() => fleet.close());

  const work = (name: string) => (): string => {
    ran.push(name);
    return name;
  };
  const handlersOf = (handle: Handle, options: HandlerOptions = {}) => ({
    handlers: { job: { maxAttempts: 1, ...options, handle: (_: Job, ctx: WorkflowContext) => handle(ctx) } as never },
  });
  const releaseWarnings = (): string[] => fleet.warnings.filter((line) => /released without using an attempt.*encryptionKeys/.test(line));

  /** Lets a blind worker release the job, and checks that a keyed one then finishes it. */
  async function handOver(id: string, options: object, state: Job['state'] = 'done'): Promise<Job> {
    const { releases } = (await fleet.storage.get(id))!;
    const worker = await fleet.blind(options);
    expect(await fleet.reaches(id, { releases: releases + 1 })).toMatchObject({ state: 'delayed', attempts: 0, error: null });
    expect(releaseWarnings()).toHaveLength(1);
    await worker.close();
    ran.push('handed over');
    fleet.clock.advance(60_000);
    await fleet.keyed(options);
    await fleet.reaches(id, { state });
    return (await keyed.get(id))!;
  }

  /** Resolves with a due job whose payload every process can read, and whose saved values only a keyed one can. */
  async function started(options: object): Promise<string> {
    const { id } = await blind.enqueue({ type: 'job', payload: 'old', maxAttempts: 1 });
    const worker = await fleet.keyed(options);
    await fleet.reaches(id, { state: 'delayed' });
    await worker.close();
    fleet.clock.advance(HOUR);
    return id;
  }

  it.each<[string, HandlerOptions]>([
    ['no options', {}],
    ['atMostOnce', { atMostOnce: true }],
    ['expireAfterMs', { expireAfterMs: HOUR }],
    ['cancelOnFailure', { cancelOnFailure: true, onCancel: work('undo') }],
  ])('releases an unreadable payload if the handler has %s', async (_, options) => {
    const { id } = await keyed.enqueue({ type: 'job', payload: 'secret', maxAttempts: 1 });
    await handOver(id, handlersOf(work('run'), options));
    expect(ran).toEqual(['handed over', 'run']);
  });

  it('backs off for 1 to 60 seconds', async () => {
    const { id } = await keyed.enqueue({ type: 'job', payload: 'secret', maxRequeues: 0 });
    await fleet.blind(handlersOf(work('run')));
    const delays: number[] = [];
    for (let releases = 1; releases <= 10; releases++) {
      delays.push((await fleet.reaches(id, { releases })).runAt - fleet.clock.wallMs());
      fleet.clock.advance(delays.at(-1)!);
    }
    expect(delays.filter((ms) => ms < 1000 || ms > 60_000)).toEqual([]);
    expect(delays.at(-1)).toBeGreaterThan(30_000);
  });

  it('runs a batch without the unreadable job', async () => {
    const { id } = await keyed.enqueue({ type: 'job', payload: 'secret' });
    await blind.enqueueMany(['a', 'b'].map((payload) => ({ type: 'job', payload })));
    const handleBatch = (jobs: readonly Job[]): void => {
      ran.push(jobs.map(({ payload }) => payload).join());
    };
    await fleet.blind({ handlers: { job: { batch: { size: 2, waitMs: 1000 }, handleBatch } } });
    await until(() => ran.length > 0, 'the batch');
    expect([ran, (await fleet.reaches(id, { releases: 1 })).attempts]).toEqual([['a,b'], 0]);
  });

  it('keeps the order of a group', async () => {
    const group = { key: 'customer', limit: 1 };
    const first = await keyed.enqueue({ type: 'job', payload: 'first', group });
    const second = await blind.enqueue({ type: 'job', payload: 'second', group });
    await handOver(first.id, { handlers: { job: ({ payload }: Job<string>) => ran.push(payload) } });
    await fleet.reaches(second.id, { state: 'done' });
    expect(ran).toEqual(['handed over', 'first', 'second']);
  });

  describe.each<[string, HandlerOptions]>([
    ['', {}],
    [' with cancelOnFailure', { steps: { maxAttempts: 1 }, cancelOnFailure: true, onCancel: work('undo') }],
  ])('and saved values%s', (_, options) => {
    it('repeats no step', async () => {
      const handlers = handlersOf(async (ctx) => {
        const value = await ctx.step('charge', work('charge'));
        await ctx.sleep('pause', HOUR);
        return [value, await ctx.step('ship', work('ship'))];
      }, options);
      expect((await handOver(await started(handlers), handlers)).result).toEqual(['charge', 'ship']);
      expect(ran).toEqual(['charge', 'handed over', 'ship']);
    });

    it.each<[string, Handle]>([
      ['returns', () => 'fallback'],
      ['throws', () => Promise.reject(new Error('failed'))],
      ['starts a step', (ctx) => ctx.step('refund', work('refund'))],
      ['enqueues children', (ctx) => ctx.children('refunds', [{ type: 'refund' }])],
      ['saves a cursor', (ctx) => ctx.save('from the start')],
      ['completes the job', (ctx) => ctx.complete({ transaction: { query: () => Promise.resolve({ rows: [] }) } })],
    ])('releases the job if its handler catches the suspension and %s', async (_, fallback) => {
      const handlers = handlersOf(async (ctx) => {
        try {
          await ctx.step('charge', work('charge'));
        } catch {
          return fallback(ctx);
        }
        await ctx.sleep('pause', HOUR);
        return 'paid';
      }, options);
      const job = await handOver(await started(handlers), handlers);
      expect([job.result, (await fleet.storage.get(job.id))!.children, ran]).toEqual(['paid', undefined, ['charge', 'handed over']]);
      expect((await keyed.saved(job.id, { of: 'steps' })).values.map(({ name }) => name).sort()).toEqual(['charge', 'pause']);
    });

    it('saves the steps that are running when a signal is unreadable', async () => {
      const { id } = await blind.enqueue({ type: 'job', maxAttempts: 1 });
      await keyed.signal(id, 'approval', 'yes');
      const slow = () => turns(20).then(work('slow'));
      const handle: Handle = (ctx) => Promise.all([ctx.step('slow', slow), ctx.waitForSignal('approval')]);
      expect((await handOver(id, handlersOf(handle, options))).result).toEqual(['slow', { timedOut: false, value: 'yes' }]);
      expect(ran).toEqual(['slow', 'handed over']);
    });
  });

  it('does not start from an empty cursor', async () => {
    const handlers = handlersOf(async (ctx) => {
      ran.push(`from ${String(await ctx.cursor())}`);
      await ctx.save('page 2');
      await ctx.sleep('pause', HOUR);
    });
    await handOver(await started(handlers), handlers);
    expect(ran.slice(1)).toEqual(['handed over', 'from page 2']);
  });

  it('leaves a clean-up to a process that can read the steps', async () => {
    const onCancel = (_: Job, ctx: CancelContext) => ctx.step('refund', work('refund'));
    const handlers = handlersOf((ctx) => ctx.step('charge', work('charge')).then(() => ctx.sleep('pause', 2 * HOUR)), { onCancel });
    const id = await started(handlers);
    await blind.cancel(id);
    expect((await handOver(id, handlers, 'cancelled')).cleanUp).toBe('done');
    expect(ran).toEqual(['charge', 'handed over', 'refund']);
  });

  it('does not discard a job that its schema rejects, because it cannot count the earlier deliveries', async () => {
    const handle: Handle = (ctx) => ctx.sleep('pause', HOUR);
    const id = await started(handlersOf(handle));
    await fleet.blind({ handlers: [defineJob('job', { payload: z.number() }).handler(work('run'))] });
    await until(async () => (await fleet.storage.get(id))!.starts !== 1 || releaseWarnings().length > 0, 'the delivery');
    await turns(10);
    expect(await fleet.storage.get(id)).toMatchObject({ state: 'delayed', attempts: 0 });
  });

  describe('and the outcome of a child', () => {
    async function parentOf(child: () => unknown): Promise<string> {
      const { id } = await blind.enqueue({ type: 'job', maxAttempts: 1, children: [{ type: 'child', maxAttempts: 1 }] });
      const worker = await fleet.keyed({ handlers: { child } });
      await fleet.reaches(id, { state: 'ready' });
      await worker.close();
      return id;
    }
    const outcomes = async (ctx: WorkflowContext): Promise<unknown[]> => {
      const found: unknown[] = [];
      for await (const child of ctx.outcomes()) found.push(child.state === 'done' ? child.result : child.error);
      return found;
    };

    it.each([
      ['result', () => 'secret'],
      ['error', () => Promise.reject(new Error('secret'))],
    ])('releases the parent if the %s is unreadable', async (_, child) => {
      expect((await handOver(await parentOf(child), handlersOf(outcomes))).result).toEqual([expect.stringContaining('secret')]);
    });

    it('saves no value of a step that catches the error of its read, but saves those of other steps', async () => {
      const handle: Handle = (ctx) =>
        Promise.all([ctx.step('slow', () => turns(20).then(work('slow'))), ctx.step('sum', () => outcomes(ctx).catch(() => []))]);
      expect((await handOver(await parentOf(() => 'secret'), handlersOf(handle))).result).toEqual(['slow', ['secret']]);
      expect(ran).toEqual(['slow', 'handed over']);
    });

    it('fails a job whose atMostOnce handler has started', async () => {
      const id = await parentOf(() => 'secret');
      await fleet.blind(handlersOf(outcomes, { atMostOnce: true }));
      await fleet.reaches(id, { state: 'dead' });
      expect((await keyed.get(id))!.error!.message).toMatch(/atMostOnce.*encryptionKeys/);
    });
  });

  it("fails a job whose handler cannot read another job, because that is the handler's own error", async () => {
    const other = await keyed.enqueue({ type: 'other', payload: 'secret' });
    const { id } = await blind.enqueue({ type: 'job', maxAttempts: 1 });
    await fleet.blind(handlersOf(() => blind.get(other.id)));
    expect((await fleet.reaches(id, { state: 'dead' })).releases).toBe(0);
  });

  it('shows handlers and listeners a placeholder for the messages of an earlier attempt', async () => {
    const [again, cancelled] = await blind.enqueueMany([{ type: 'job' }, { type: 'job' }]);
    const worker = await fleet.keyed(
      handlersOf((ctx) => {
        ctx.log('secret');
        throw new Error('secret');
      }),
    );
    for (const { id } of [again!, cancelled!]) await fleet.reaches(id, { attempts: 1 });
    await worker.close();
    const seen: Record<string, Job> = {};
    const queue = await fleet.blind({
      handlers: {
        job: (job: Job) => {
          seen.handler = job;
        },
      },
    });
    for (const event of ['started', 'done', 'cancelled'] as const) queue.on(event, (job) => (seen[event] = job));
    await queue.cancel(cancelled!.id);
    await queue.runNow(again!.id);
    await until(() => Object.keys(seen).length === 4, 'the events');
    expect(Object.values(seen).map(({ log }) => log)).toEqual(Array(4).fill([PLACEHOLDER]));
    expect(JSON.stringify(seen)).not.toContain('enc1');
  });

  it('leaves the notice of a death to a process that can read it', async () => {
    const { id } = await keyed.enqueue({ type: 'job', payload: 'secret', maxRequeues: 0 });
    await fleet.storage.claim({ queue: 'default', limit: 1, owner: 'crashed', holder: ['crashed', 1000], leaseMs: 1000 });
    (await fleet.blind(handlersOf(work('run')))).on('dead', work('blind listener'));
    fleet.clock.advance(2000);
    await fleet.storage.reap(1);
    await fleet.reaches(id, { state: 'dead' });
    (await fleet.keyed(handlersOf(work('run')))).on('dead', ({ payload }) => ran.push(String(payload)));
    await until(() => ran.length > 0, 'the event');
    expect(ran).toEqual(['secret']);
  });

  it('does not keep its worker while the key is missing', async () => {
    const handlers = handlersOf((ctx) => ctx.sleep('pause', HOUR).catch(() => latch().promise), { timeoutMs: 1000 });
    const id = await started(handlersOf((ctx) => ctx.sleep('pause', HOUR)));
    await fleet.blind(handlers);
    await turns(10);
    await fleet.pass(1200, 100);
    expect(await fleet.reaches(id, { releases: 2 })).toMatchObject({ attempts: 0, error: null });
  });
});

it('does not repeat a step whose value is too large only once it is encrypted', async () => {
  const fleet = new MixedFleet('no keys');
  // These characters hardly compress, and need no escapes in JSON.
  const value = Buffer.from(randomBytes(1_000_000).map((byte) => 35 + (byte % 91) + Number(byte % 91 >= 57))).toString();
  let runs = 0;
  const job = (_: Job, ctx: WorkflowContext) => ctx.step('export', () => ++runs && value);
  const queue = await fleet.keyed({ handlers: { job } });
  const { id } = await queue.enqueue({ type: 'job', maxAttempts: 3 });
  await until(async () => (await queue.get(id))!.error !== null, 'the failure');
  expect(await queue.get(id)).toMatchObject({
    state: 'dead',
    error: { message: expect.stringMatching(/export.*encrypted|encrypted.*export/s) },
  });
  expect(runs).toBe(1);
  await fleet.close();
});
