import { jest } from '@jest/globals';
import { randomBytes } from 'node:crypto';
import { OrchdError } from '@orchd/storage';
import { MemoryStorageAdapter } from '@orchd/storage/memory';
import type { WorkflowContext } from '../handler/durable-context.js';
import { createQueue, type CreateQueueOptions, type Queue } from '../standalone/create-queue.js';
import { turns } from '../worker-pool/pool.fixture.js';
import type { CloseWhenEmptyOptions } from './close-when-empty.js';

const TIMEOUT_MS = 20_000;

describe('closeWhenEmpty', () => {
  let adapter: MemoryStorageAdapter;
  let warnings: string[];
  let closes: number;
  const job = jest.fn<() => Promise<void>>();

  const unanswered: ((error: Error) => void)[] = [];
  const never = (): Promise<never> => new Promise((_, reject) => unanswered.push(reject));

  beforeEach(() => {
    jest.useFakeTimers({ doNotFake: ['setImmediate', 'nextTick', 'queueMicrotask'] });
    adapter = new MemoryStorageAdapter();
    warnings = [];
    closes = 0;
    job.mockReset();
    // The storage stays open, so that a test can read it afterwards and share it between queues.
    jest.spyOn(adapter, 'close').mockImplementation(async () => {
      closes++;
    });
  });

  afterEach(() => {
    for (const reject of unanswered.splice(0)) reject(new Error('closed'));
    jest.useRealTimers();
  });

  function open(options: CreateQueueOptions = {}): Promise<Queue> {
    const log = { debug: () => undefined, warn: (text: string) => warnings.push(text), error: (text: string) => warnings.push(text) };
    return createQueue({ adapter, log, handlers: { job }, ...options });
  }

  /** Enqueues from a queue without workers, which accepts every type. */
  async function enqueue(requests: Parameters<Queue['enqueueMany']>[0], options: CreateQueueOptions = {}): Promise<void> {
    await (await open({ handlers: undefined, ...options })).enqueueMany(requests);
    jest.spyOn(adapter, 'open').mockResolvedValue();
  }

  /** Advances the clock until the call has settled. */
  async function run(queue: Queue, options: Partial<CloseWhenEmptyOptions> = {}): Promise<{ isEmpty: boolean; ms: number }> {
    const startMs = performance.now();
    const call = queue.closeWhenEmpty({ timeoutMs: TIMEOUT_MS, ...options });
    for (;;) {
      const result = await Promise.race([call, turns()]);
      if (result) return { ...result, ms: performance.now() - startMs };
      if (performance.now() - startMs > 3 * TIMEOUT_MS) throw new Error('the call did not settle');
      jest.advanceTimersByTime(250);
    }
  }

  it('runs the jobs of the served queues, and waits for no other queue, paused queue or later retry', async () => {
    job.mockRejectedValueOnce(new Error('not yet'));
    const backoff = { baseMs: 10_000 };
    await enqueue([
      { type: 'job', backoff },
      { type: 'job', backoff },
      { type: 'job', queue: 'other' },
      { type: 'job', queue: 'paused' },
    ]);
    const queue = await open({ queues: { default: 1, paused: 1 }, autoStart: false });
    await queue.pause('paused');
    const { isEmpty, ms } = await run(queue);
    expect([isEmpty, ms < 2000, closes]).toEqual([true, true, 1]);
    expect(await adapter.counts()).toMatchObject({ done: 1, delayed: 1, ready: 2 });
  });

  it('waits for a retry that is due within withinMs', async () => {
    job.mockRejectedValueOnce(new Error('not yet'));
    await enqueue([{ type: 'job', backoff: { baseMs: 10_000 } }]);
    expect(await run(await open(), { withinMs: 15_000 })).toMatchObject({ isEmpty: true });
    expect(await adapter.counts()).toMatchObject({ done: 1 });
  });

  it('starts the shutdown at the deadline, and lets a running job finish', async () => {
    job.mockImplementation(() => new Promise<void>((resolve) => setTimeout(resolve, TIMEOUT_MS + 1000)));
    await enqueue([{ type: 'job' }, { type: 'job' }]);
    expect(await run(await open({ workers: 1 }))).toEqual({ isEmpty: false, ms: TIMEOUT_MS + 1000 });
    expect(await adapter.counts()).toMatchObject({ done: 1, ready: 1 });
  });

  it('deletes expired jobs even in a run that has nothing to do', async () => {
    await enqueue([{ type: 'job' }, { type: 'job' }, { type: 'job' }]);
    await run(await open());
    expect(await run(await open({ keepFinished: 1 }))).toEqual({ isEmpty: true, ms: 0 });
    expect(await adapter.counts()).toMatchObject({ done: 1 });
  });

  it('warns of a storage that is filling up, even in a run that has nothing to do', async () => {
    const queue = await open();
    const filling = { figures: { memoryUsedRatio: 0.8 }, evictionPolicy: 'volatile-lru' };
    jest.spyOn(adapter, 'health').mockReturnValue({ ...adapter.health(), ...filling });
    expect(await run(queue)).toEqual({ isEmpty: true, ms: 0 });
    expect(warnings).toEqual([expect.stringMatching(/80%.*volatile-lru/)]);
  });

  it('runs jobs while it prunes, and waits for the pruning until the deadline at most', async () => {
    jest.spyOn(adapter, 'prune').mockImplementation(never);
    await enqueue([{ type: 'job' }]);
    const { isEmpty, ms } = await run(await open());
    expect([isEmpty, ms >= TIMEOUT_MS, ms <= TIMEOUT_MS + 2000]).toEqual([true, true, true]);
    expect(job).toHaveBeenCalledTimes(1);
  });

  it('only logs a failure to prune', async () => {
    jest.spyOn(adapter, 'prune').mockRejectedValue(new Error('no space'));
    expect(await run(await open())).toMatchObject({ isEmpty: true });
    expect(warnings).toEqual([expect.stringMatching(/pruner.*no space/)]);
  });

  it.each([
    ['does not answer', never],
    ['is unreachable', () => Promise.reject(new OrchdError('storage_unavailable', 'down'))],
  ])('keeps its deadline if the storage %s', async (_, answer) => {
    jest.spyOn(adapter, 'pendingJobs').mockImplementation(answer);
    expect(await run(await open())).toEqual({ isEmpty: false, ms: TIMEOUT_MS });
    expect(closes).toBe(1);
  });

  it('closes the queue if the wait fails', async () => {
    jest.spyOn(adapter, 'pendingJobs').mockRejectedValue(new OrchdError('invalid_argument', 'broken'));
    await expect(run(await open())).rejects.toThrow('broken');
    expect(closes).toBe(1);
  });

  describe.each([false, true])('with shared: %s', (shared) => {
    it.each([
      ['a type without a handler', { type: 'unknown' }, "'unknown' in 'default' (no_handler)"],
      ['a child in an unserved queue', { type: 'job', children: [{ type: 'job', queue: 'other' }] }, "'job' in 'other' (no_workers)"],
    ])('warns of %s, and gives up after a few seconds', async (_, request, text) => {
      await enqueue([request]);
      const running = run(await open());
      // A storage that is shared from the start would make the queue ignore the fake timers.
      Object.defineProperty(adapter, 'capabilities', { value: { ...adapter.capabilities, shared } });
      const { isEmpty, ms } = await running;
      expect([isEmpty, ms >= 3000, ms < 5000]).toEqual([false, true, true]);
      expect(warnings).toContainEqual(expect.stringContaining(text));
    });
  });

  it('leaves a job whose key is missing to a later run, with a warning', async () => {
    const [oldKey, newKey] = [randomBytes(32).toString('base64'), randomBytes(32).toString('base64')];
    await enqueue([{ type: 'job', queue: 'other' }], { encryptionKeys: [oldKey] });
    await enqueue([{ type: 'job', id: 'a', payload: 'secret' }], { encryptionKeys: [newKey, oldKey] });
    const { isEmpty, ms } = await run(await open({ encryptionKeys: [oldKey] }));
    expect([isEmpty, ms < 2000, job.mock.calls]).toEqual([false, true, []]);
    expect(warnings).toContainEqual(expect.stringContaining('key'));
    expect(await adapter.counts()).toMatchObject({ delayed: 1, dead: 0 });
  });

  describe('with a job that outlasts the run', () => {
    const SHORT = { timeoutMs: 1000 };
    const wait = (ms: number): Promise<void> => new Promise((resolve) => setTimeout(resolve, ms));
    const undoable = async (_: unknown, ctx: WorkflowContext): Promise<void> => {
      await ctx.step('long', never);
    };
    const stepwise = async (_: unknown, ctx: WorkflowContext): Promise<void> => {
      for (const name of ['a', 'b', 'c']) await ctx.step(name, () => wait(1500));
    };
    const dead = { state: 'dead', attempts: 0, requeues: 2, error: { code: 'hung' } };

    it.each<[string, object, object]>([
      ['makes it dead after maxRequeues', never, dead],
      ['counts the jobs of a batch', { handleBatch: never, batch: { size: 2, waitMs: 5000 } }, dead],
      ['does not undo it', { handle: undoable, cancelOnFailure: true, onCancel: job }, dead],
      ['does not requeue with atMostOnce', { handle: never, atMostOnce: true }, { state: 'dead', requeues: 0 }],
      [
        'counts only the run that saves no step',
        (_: unknown, ctx: WorkflowContext) => ctx.step('a', () => 1).then(never),
        { requeues: 1, releases: 1 },
      ],
      [
        'does not count a run that saves a cursor',
        (_: unknown, ctx: WorkflowContext) => ctx.save(Date.now()).then(never),
        { requeues: 0, releases: 2 },
      ],
      ['uses no requeue for a stop between steps', stepwise, { state: 'ready', requeues: 0, releases: 2 }],
    ])('%s', async (_, handler, expected) => {
      await enqueue([{ type: 'job', id: 'a', maxRequeues: 1 }]);
      const options = { handlers: { job: handler }, stopBetweenSteps: true, shutdownGraceMs: 2000 } as CreateQueueOptions;
      for (let i = 0; i < 2; i++) await run(await open(options), SHORT);
      expect(await adapter.get('a')).toMatchObject(expected);
    });

    it('uses no requeue for a cancelled job', async () => {
      await enqueue([{ type: 'job', id: 'a', maxRequeues: 0 }]);
      job.mockImplementation(() =>
        wait(500)
          .then(() => adapter.cancel('a'))
          .then(never),
      );
      await run(await open({ shutdownGraceMs: 0 }), SHORT);
      expect(await adapter.get('a')).toMatchObject({ state: 'cancelled', requeues: 0 });
    });
  });

  it('returns the same promise when it is called again', async () => {
    const queue = await open();
    const call = queue.closeWhenEmpty({ timeoutMs: TIMEOUT_MS });
    expect(queue.closeWhenEmpty({ timeoutMs: 1 })).toBe(call);
    expect(await call).toEqual({ isEmpty: true });
  });

  it('resolves with false if close is called before or during it', async () => {
    const closed = await open();
    await closed.close();
    expect(await closed.closeWhenEmpty({ timeoutMs: TIMEOUT_MS })).toEqual({ isEmpty: false });

    jest.spyOn(adapter, 'open').mockResolvedValue();
    jest.spyOn(adapter, 'pendingJobs').mockResolvedValue({ queues: [], isPartial: true });
    const queue = await open();
    const call = queue.closeWhenEmpty({ timeoutMs: TIMEOUT_MS });
    await turns();
    await queue.close();
    expect([await call, closes, warnings]).toEqual([{ isEmpty: false }, 2, []]);
  });

  it.each<[string, unknown, CreateQueueOptions?]>([
    ['options', 5000, {}],
    ['timeoutMs', undefined, {}],
    ['timeoutMs', {}, {}],
    ['timeoutMs', { timeoutMs: -1 }, {}],
    ['timeoutMs', { timeoutMs: '5000' }, {}],
    ['withinMs', { timeoutMs: 1, withinMs: null }, {}],
    ['queue', { timeoutMs: 1, queue: 'default' }, {}],
    ['handlers', { timeoutMs: 1 }, { handlers: undefined }],
    ['workers', { timeoutMs: 1 }, { workers: 0 }],
  ])('reports %s for %j, and closes the queue', async (field, options, settings) => {
    const call = (await open(settings)).closeWhenEmpty(options as CloseWhenEmptyOptions);
    await expect(call).rejects.toMatchObject({ code: 'invalid_argument', message: expect.stringContaining(field) });
    expect(closes).toBe(1);
  });
});
