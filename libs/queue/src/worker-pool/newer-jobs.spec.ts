import { jest } from '@jest/globals';
import { OrchdError } from '@orchd/storage';
import { MemoryStorageAdapter } from '@orchd/storage/memory';
import { ManualClock } from '@orchd/storage/testing';
import { z } from 'zod';
import type { WorkflowContext } from '../handler/durable-context.js';
import type { HandlerOptions } from '../handler/handler.js';
import type { JobRequest } from '../job/job-request.js';
import type { Job } from '../job/job.js';
import { RemoteWorkers } from '../remote-workers/remote-workers.js';
import { createQueue, type CreateQueueOptions, type Queue } from '../standalone/create-queue.js';
import { latch } from '../workflow/workflow.fixture.js';
import { turns, until } from './pool.fixture.js';

const ID = 'order';
const warnings: string[] = [];
const log = { debug: () => undefined, warn: (line: string) => warnings.push(line), error: (line: string) => warnings.push(line) };
let clock: ManualClock;
let adapter: MemoryStorageAdapter;
let queue: Queue;
let ran: string[];

beforeEach(async () => {
  [ran, warnings.length, clock] = [[], 0, new ManualClock()];
  adapter = new MemoryStorageAdapter({ clock });
  await adapter.open();
  jest.spyOn(adapter, 'open').mockResolvedValue();
  jest.spyOn(adapter, 'close').mockResolvedValue();
});
afterEach(() => queue.close());

/** Replaces the only process. */
async function deploy(main: object | null, options: CreateQueueOptions = {}): Promise<void> {
  await queue?.close();
  const handlers = (main ? { main } : undefined) as CreateQueueOptions['handlers'];
  queue = await createQueue({ adapter, clock, log, random: () => 0, shutdownGraceMs: 0, handlers, ...options });
}

const work = (name: string) => (): void => {
  ran.push(name);
};
const OLDER = { handle: work('older') };
const NEWER = {
  version: 2,
  async handle(_: Job, ctx: WorkflowContext): Promise<void> {
    await ctx.step('redact', work('redact'));
    await ctx.waitForSignal('approval');
    await ctx.step('send', work('send'));
  },
};

/** Resolves with the job when it has finished or waits for a later time. */
async function settled(id = ID): Promise<Job> {
  await until(async () => {
    const { state, runAt, finishedAt } = (await queue.get(id))!;
    return finishedAt !== null || (state === 'delayed' && runAt > clock.wallMs());
  }, 'the job to settle');
  await turns();
  return (await queue.get(id))!;
}

/** Advances the clock to the job's next delivery, and returns by how much. */
async function skipDelay(): Promise<number> {
  const ms = (await settled()).runAt - clock.wallMs();
  clock.advance(ms);
  return ms;
}

/** Lets version 2 run a job up to its wait. */
async function startOnNewer(options: HandlerOptions = {}, request: Partial<JobRequest> = {}): Promise<void> {
  await deploy({ ...NEWER, ...options });
  await queue.enqueue({ id: ID, type: 'main', maxAttempts: 1, maxRequeues: 0, ...request });
  await settled();
  ran = [];
}

async function approve(): Promise<Job> {
  await queue.signal(ID, 'approval');
  return settled();
}

async function finishOnNewer(options: HandlerOptions = {}): Promise<Job> {
  await deploy({ ...NEWER, ...options });
  await skipDelay();
  return settled();
}

const REFUSED = { state: 'delayed', attempts: 0, requeues: 0, error: null, log: [expect.stringContaining('needs version 2')] };

describe('A job that newer code has started', () => {
  it.each<[string, object]>([
    ['calls no step', OLDER],
    ['declares a lower version', { ...OLDER, version: 1 }],
    ['takes batches', { handleBatch: work('older'), batch: { size: 1, waitMs: 0 } }],
    ['runs at most once', { ...OLDER, atMostOnce: true }],
    ['rejects its payload', { ...OLDER, payload: z.string() }],
    ['lets jobs expire', { ...OLDER, expireAfterMs: 1 }],
    ['undoes failures', { ...OLDER, cancelOnFailure: true, onCancel: work('undo') }],
  ])('is left by a handler that %s, and by its middleware and listeners', async (_, older) => {
    await startOnNewer();
    await deploy(older, { middleware: [work('middleware')] });
    queue.on('started', work('started'));
    expect(await approve()).toMatchObject(REFUSED);
    expect(warnings).toContainEqual(expect.stringMatching(/needs version 2 of its handler, but this worker has version 1/));
    expect([(await finishOnNewer()).state, ran]).toEqual(['done', ['send']]);
  });

  it('is run by older code that declares its version', async () => {
    await startOnNewer();
    await deploy({ ...OLDER, version: 2 });
    expect([(await approve()).state, ran]).toEqual(['done', ['older']]);
  });

  it('waits longer each time, for as long as it takes, and stops adding to its log', async () => {
    await startOnNewer();
    await deploy(OLDER);
    await approve();
    const seconds = [];
    for (let i = 0; i < 30; i++) seconds.push((await skipDelay()) / 1000);
    expect(seconds).toEqual([1, 2, 4, 8, 16, 32, 64, ...Array<number>(23).fill(300)]);
    expect((await settled()).log).toHaveLength(8);
    expect([(await finishOnNewer()).state, ran]).toEqual(['done', ['send']]);
  });

  it('gets up to 50% of jitter, and starts with the shortest delay again after newer code has run it', async () => {
    await startOnNewer();
    await deploy(OLDER);
    await approve();
    await skipDelay();
    const again = { ...NEWER, handle: (_: Job, ctx: WorkflowContext) => ctx.waitForSignal('second') };
    await settled();
    await deploy(again);
    expect(await skipDelay()).toBe(2000);
    await settled();
    await deploy(OLDER, { random: () => 1 });
    await queue.signal(ID, 'second');
    expect(await skipDelay()).toBe(1500);
  });

  it('is left even if its version is on a later page of its values', async () => {
    const handle = async (job: Job, ctx: WorkflowContext): Promise<void> => {
      for (let i = 0; i < 150; i++) await ctx.children(`batch-${i}`, []);
      await NEWER.handle(job, ctx);
    };
    await startOnNewer({ handle } as HandlerOptions);
    expect((await adapter.saved(ID, { of: 'steps' })).values.map(({ name }) => name)).not.toContain('orchd:version');
    await deploy(OLDER);
    expect(await approve()).toMatchObject(REFUSED);
  });

  it.each([{ onCancel: work('older undo') }, {}])('is undone only by newer code, if the older handler has %o', async (options) => {
    const undoing = { onCancel: work('undo') };
    await startOnNewer(undoing);
    await deploy({ ...OLDER, ...options });
    await queue.cancel(ID);
    expect(await settled()).toMatchObject(REFUSED);
    expect([(await finishOnNewer(undoing)).state, ran]).toEqual(['cancelled', ['undo']]);
  });

  it('keeps the plan of a retry from a step for newer code', async () => {
    const handle = (job: Job, ctx: WorkflowContext) => NEWER.handle(job, ctx).then(() => Promise.reject(new Error('wrong')));
    await startOnNewer({ handle } as HandlerOptions);
    expect((await approve()).state).toBe('dead');
    ran = [];
    await deploy(OLDER);
    await queue.retry(ID, { from: 'send' });
    expect(await settled()).toMatchObject({ state: 'delayed', attempts: 0 });
    expect([(await finishOnNewer()).state, ran]).toEqual(['done', ['send']]);
  });

  it('is left at its first step after a cancellation and a retry, even if the handler catches the error', async () => {
    await startOnNewer();
    await queue.cancel(ID);
    await deploy({
      handle: (_: Job, ctx: WorkflowContext) => ctx.step('send', work('older')).catch(() => ctx.step('other', work('older'))),
    });
    await queue.retry(ID);
    expect([await settled(), ran]).toMatchObject([REFUSED, []]);
  });

  it('is left before its start if it is cancelled and retried after it was left once', async () => {
    await startOnNewer();
    await deploy(OLDER);
    await approve();
    await queue.cancel(ID);
    await queue.retry(ID);
    expect([(await settled()).state, ran]).toEqual(['delayed', []]);
  });

  it('keeps its place in a group with the limit 1', async () => {
    const group = { key: 'acme', limit: 1 };
    await startOnNewer({}, { group });
    await deploy(OLDER);
    await approve();
    await queue.enqueue({ id: 'next', type: 'main', group });
    await skipDelay();
    await settled();
    expect([(await queue.get('next'))!.waitsFor, ran]).toEqual(['group', []]);
  });

  it("refunds its start to the queue's rate", async () => {
    await startOnNewer();
    await deploy(OLDER, { queues: { default: { workers: 1, rate: { jobs: 1, perMs: 3_600_000 } } } });
    expect(await approve()).toMatchObject(REFUSED);
    await queue.enqueue({ id: 'next', type: 'main' });
    expect((await settled('next')).state).toBe('done');
  });

  it('makes closeWhenEmpty report that work is left', async () => {
    await startOnNewer();
    await deploy(null);
    await queue.signal(ID, 'approval');
    await deploy(OLDER, { autoStart: false });
    expect(await queue.closeWhenEmpty({ timeoutMs: 60_000 })).toMatchObject({ isEmpty: false });
  });

  it('is not given to a remote worker, which gets the next job instead', async () => {
    await startOnNewer();
    await deploy(null, { remoteTypes: ['main'] });
    await queue.signal(ID, 'approval');
    await queue.enqueue({ id: 'next', type: 'main' });
    const remote = new RemoteWorkers(adapter, queue.registry, queue, null, { log });
    try {
      const claimed = await remote.claim({ queue: 'default', limit: 1, leaseMs: 30_000, waitMs: 0, signal: new AbortController().signal });
      expect([claimed, await settled()]).toMatchObject([[{ id: 'next' }], REFUSED]);
    } finally {
      await remote.stop();
    }
  });
});

describe('A job that older code has started', () => {
  const changed = async (ctx: WorkflowContext): Promise<void> => {
    if ((await ctx.version(2)) >= 2) await ctx.step('redact', work('redact'));
  };
  const handlerOf = (change?: typeof changed) => ({
    async handle(_: Job, ctx: WorkflowContext): Promise<void> {
      await ctx.waitForSignal('upload');
      await change?.(ctx);
      for (const name of ['review', 'approval']) await ctx.waitForSignal(name);
    },
  });

  it.each([
    ['is left once it has taken the new path', [], { version: 2 }, 'delayed'],
    ['still runs on older code if it has taken the old path', ['upload'], { version: 2 }, 'done'],
    ['still runs if the newer handler lacks the option', [], {}, 'done'],
  ])('%s', async (_, earlier: string[], options, state) => {
    await deploy(handlerOf());
    await queue.enqueue({ id: ID, type: 'main' });
    for (const name of earlier) await queue.signal(ID, name);
    await settled();
    await deploy({ ...handlerOf(changed), ...options });
    for (const name of ['upload', 'review']) await queue.signal(ID, name);
    await settled();
    await deploy(handlerOf());
    expect((await approve()).state).toBe(state);
  });
});

describe('The check of the version', () => {
  const failsOnce = { handle: ({ attempts }: Job) => (attempts === 0 ? Promise.reject(new Error('503')) : work('retry')()) };

  it("reads nothing in a plain job's first delivery, and once in its retry", async () => {
    const read = jest.spyOn(adapter, 'saved');
    await deploy(failsOnce);
    await queue.enqueue({ id: ID, type: 'main' });
    await settled();
    expect(read).toHaveBeenCalledTimes(0);
    await skipDelay();
    expect((await settled()).state).toBe('done');
    expect(read).toHaveBeenCalledTimes(1);
  });

  it.each([undefined, 2])("reads each page of a workflow's steps once, with the version %p", async (version) => {
    const handle = async (job: Job, ctx: WorkflowContext): Promise<void> => {
      for (let i = 0; i < 250; i++) await ctx.step(`step-${i}`, work('step'));
      await NEWER.handle(job, ctx);
    };
    await startOnNewer({ handle, version } as HandlerOptions);
    const read = jest.spyOn(adapter, 'saved');
    expect([(await approve()).state, ran]).toEqual(['done', ['send']]);
    const cursors = read.mock.calls.flatMap(([, { cursor, prefix }]) => (prefix === undefined ? [cursor] : []));
    expect([cursors.length, new Set(cursors).size]).toEqual([3, 3]);
  });

  it('waits for a storage that is down, without starting the handler or using an attempt', async () => {
    await startOnNewer();
    await deploy(OLDER);
    const read = jest.spyOn(adapter, 'saved').mockRejectedValueOnce(new OrchdError('storage_unavailable', 'down'));
    await queue.signal(ID, 'approval');
    await until(() => warnings.some((line) => line.includes('cannot access the steps')), 'the failed read');
    clock.advance(1000);
    expect([await settled(), ran, read.mock.calls.length]).toMatchObject([REFUSED, [], 2]);
  });

  it.each(['cancelled', 'ready'])('does not start a job that has become %s during the read', async (state) => {
    await deploy(failsOnce);
    await queue.enqueue({ id: ID, type: 'main' });
    await settled();
    const answer = latch();
    const read = jest.spyOn(adapter, 'saved').mockImplementationOnce(() => answer.promise.then(() => ({ values: [], nextCursor: null })));
    await skipDelay();
    await until(() => read.mock.calls.length > 0, 'the read');
    await (state === 'cancelled' ? queue.cancel(ID) : queue.close());
    await turns();
    answer.open();
    await until(async () => (await adapter.get(ID))!.state === state, `the job to be ${state}`);
    await turns();
    expect(ran).toEqual([]);
  });
});
