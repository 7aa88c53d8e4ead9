import { jest } from '@jest/globals';
import { OrchdError } from '@orchd/storage';
import { MemoryStorageAdapter } from '@orchd/storage/memory';
import { HandlerRegistry } from '../handler/handler.registry.js';
import { QueueService } from '../queue.service.js';
import { RemoteWorkers } from '../remote-workers/remote-workers.js';
import { PoolFixture, turns } from '../worker-pool/pool.fixture.js';
import type { UntilEmptyOptions } from './until-empty.js';

const WEEK = 604_800_000;
const NOT_EMPTY = { code: 'not_finished', message: expect.stringContaining('was not empty') };

describe('untilEmpty', () => {
  let f: PoolFixture;
  beforeEach(async () => {
    f = await PoolFixture.create({ queues: { default: 2, other: 2 } });
    f.handle('job');
    f.pool.start();
  });
  afterEach(async () => {
    jest.restoreAllMocks();
    await f.close();
  });

  /** Checks once, without waiting. */
  async function isEmpty(options: UntilEmptyOptions = {}): Promise<boolean> {
    await turns();
    const error = await f.queue.untilEmpty({ timeoutMs: 0, ...options }).catch((reason: unknown) => reason);
    if (error !== undefined) expect(error).toMatchObject(NOT_EMPTY);
    return error === undefined;
  }

  it('waits for a retry that is due within withinMs, but not for a delayed job or the next run of a schedule', async () => {
    f.handle('tick', { schedules: { often: { everyMs: 10_000 } } });
    await f.enqueue('job', { delayMs: WEEK });
    expect(await isEmpty()).toBe(true);
    const id = await f.enqueue('job', { backoff: { baseMs: 30_000 } });
    expect(await isEmpty()).toBe(false);
    (await f.entry(1)).reject(new Error('no'));
    await f.inState(id, 'delayed');
    expect([await isEmpty(), await isEmpty({ withinMs: 1000 })]).toEqual([false, true]);
  });

  it('waits for a parent in the selected queue only while its children can run', async () => {
    await f.enqueue('job', { queue: 'other' });
    expect(await isEmpty({ queue: 'default' })).toBe(true);
    await f.enqueue('job', { children: [{ type: 'job', queue: 'other', delayMs: 1000 }] });
    (await f.entry(1)).resolve();
    expect([await isEmpty({ queue: 'default' }), await isEmpty({ queue: 'default', withinMs: 0 })]).toEqual([false, true]);
  });

  it('waits for the running jobs of a paused queue, and for the others only if the pause expires soon', async () => {
    await f.enqueue('job');
    const running = await f.entry(1);
    await f.queue.pause('default', { forMs: 30_000 });
    await f.enqueue('job');
    expect(await isEmpty({ withinMs: 0 })).toBe(false);
    running.resolve();
    expect([await isEmpty(), await isEmpty({ withinMs: 0 })]).toEqual([false, true]);
  });

  it('waits for a listener, which may enqueue another job', async () => {
    let finish!: () => void;
    f.registry.events.on('done', () => new Promise<void>((resolve) => (finish = resolve)));
    await f.enqueue('job');
    (await f.entry(1)).resolve();
    expect(await isEmpty()).toBe(false);
    finish();
    expect(await isEmpty()).toBe(true);
  });

  it("enqueues the next job of a schedule with overlap: 'skip' once the previous job has finished", async () => {
    f.handle('tick', { schedules: { often: { everyMs: 10_000, overlap: 'skip' } } });
    await turns();
    f.clock.advance(10_000);
    const running = await f.entry(1);
    await turns();
    running.resolve();
    expect(await isEmpty()).toBe(true);
    expect((await f.queue.list()).jobs).toMatchObject([{ state: 'done' }, { state: 'delayed' }]);
  });

  it('waits for a schedule that cannot enqueue its job only while the error is transient', async () => {
    let error = new OrchdError('storage_unavailable', 'down');
    jest.spyOn(f.queue, 'enqueue').mockImplementation(() => Promise.reject(error));
    f.handle('tick', { schedules: { often: { everyMs: 10_000 } } });
    expect(await isEmpty()).toBe(false);
    error = new OrchdError('invalid_argument', 'no tenant');
    expect(await isEmpty()).toBe(true);
  });

  it('enqueues a due stored schedule in a process that only serves remote workers', async () => {
    const storage = new MemoryStorageAdapter();
    await storage.open();
    const registry = new HandlerRegistry();
    const queue = new QueueService(storage, registry);
    const workers = new RemoteWorkers(storage, registry, queue, null);
    try {
      // The broadcast is lost, so the scheduler would not find the schedule before its next poll.
      jest.spyOn(storage, 'onBroadcast').mockResolvedValue(() => undefined);
      workers.maintain();
      await turns();
      await queue.schedules.put('weekly', { type: 'report', everyMs: WEEK, startAt: Date.now() });
      await expect(queue.untilEmpty({ timeoutMs: 0 })).rejects.toThrow('1 waiting jobs');
    } finally {
      await workers.stop();
      await storage.close();
    }
  });

  it('continues after a transient error', async () => {
    const count = jest.spyOn(f.storage, 'pendingJobs').mockRejectedValueOnce(new OrchdError('storage_unavailable', 'down'));
    await f.queue.untilEmpty();
    expect(count.mock.calls.length).toBeGreaterThan(1);
  });

  it('rejects on an abort, on a shutdown and for an invalid option', async () => {
    await f.enqueue('job');
    const stop = new AbortController();
    const [aborted, drained] = [f.queue.untilEmpty({ signal: stop.signal }), f.queue.untilEmpty()];
    stop.abort(new Error('enough'));
    await expect(aborted).rejects.toThrow('enough');
    f.queue.onModuleDestroy();
    await expect(drained).rejects.toMatchObject({ code: 'draining' });
    await expect(f.queue.untilEmpty({ queue: ['no such name'] })).rejects.toMatchObject({ field: 'queue' });
  });
});
