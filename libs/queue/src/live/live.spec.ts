import { jest } from '@jest/globals';
import { realClock } from '@orchd/storage/core';
import { MemoryStorageAdapter } from '@orchd/storage/memory';
import type { WorkflowContext } from '../handler/durable-context.js';
import { HandlerRegistry } from '../handler/handler.registry.js';
import { silentLog } from '../logging/log.js';
import { QueueService } from '../queue.service.js';
import { WorkerPool } from '../worker-pool.js';
import { turns, until } from '../worker-pool/pool.fixture.js';
import type { LiveEvent, WatchTarget } from './live-event.js';

interface Run {
  readonly ctx: WorkflowContext;
  readonly resolve: (result?: unknown) => void;
  readonly reject: (error: Error) => void;
}

let storage: MemoryStorageAdapter;
let registry: HandlerRegistry;
let pool: WorkerPool;
/** A process without workers. */
let api: QueueService;
let runs: Run[];
let errors: string[];

beforeEach(async () => {
  storage = new MemoryStorageAdapter();
  await storage.open();
  [runs, errors] = [[], []];
  registry = new HandlerRegistry();
  registry.register('job', (_, ctx) => new Promise((resolve, reject) => runs.push({ ctx, resolve, reject })));
  pool = new WorkerPool(storage, registry, { queues: { default: 4, other: 4 }, shutdownGraceMs: 0 });
  api = new QueueService(storage, new HandlerRegistry(), { log: { ...silentLog, error: (message) => errors.push(message) } });
});

afterEach(async () => {
  api.onModuleDestroy();
  await pool.finish();
  await storage.close();
});

function describeEvent(event: LiveEvent): string {
  if (event.kind === 'state') return event.job?.result ? `${event.state} ${JSON.stringify(event.job.result)}` : event.state;
  if (event.kind === 'children') return `${event.childCounts.open} open, ${event.childCounts.dead} dead`;
  return event.kind === 'progress' ? `${event.progress.percent}%` : JSON.stringify(event.message);
}

async function watch(target: WatchTarget): Promise<{ seen: string[]; stop: () => void; saw: (text: string) => Promise<void> }> {
  const seen: string[] = [];
  const stop = await api.watch(target, (event) => seen.push(describeEvent(event)));
  return { seen, stop, saw: (text) => until(() => seen.includes(text), `the event ${text} after ${seen.join()}`) };
}

async function run(n: number): Promise<Run> {
  await until(() => runs.length >= n, `run ${n}`);
  return runs[n - 1]!;
}

describe('queue.watch', () => {
  it('reports the current state of a job, and then its progress, messages, retries and result in order', async () => {
    const { id } = await api.enqueue({ type: 'job', backoff: { baseMs: 3_600_000, capMs: 3_600_000 } });
    const { seen, saw } = await watch({ id });
    expect(seen).toEqual(['ready']);
    pool.start();
    const first = await run(1);
    await saw('active');
    first.ctx.progress(40);
    first.ctx.send({ row: 1 });
    await saw('{"row":1}');
    first.reject(new Error('no'));
    await saw('delayed');
    await api.runNow(id);
    const second = await run(2);
    second.ctx.send('last');
    second.resolve('ok');
    await saw('done "ok"');
    expect(seen.filter((text) => text !== 'ready')).toEqual(['active', '40%', '{"row":1}', 'delayed', 'active', '"last"', 'done "ok"']);
  });

  it('reports the deliveries of one queue, and merges rapid progress reports', async () => {
    pool.start();
    const { seen, saw } = await watch({ queue: 'other' });
    await api.enqueueMany([{ type: 'job' }]);
    (await run(1)).resolve();
    await api.enqueue({ type: 'job', queue: 'other', maxAttempts: 1 });
    const { ctx, reject } = await run(2);
    for (let i = 1; i <= 10_000; i++) ctx.progress(i / 100);
    reject(new Error('no'));
    await saw('dead');
    expect(seen).toEqual(['active', '100%', 'dead']);
  });

  it('broadcasts no events before the first watch, for other jobs, or after the last watch', async () => {
    const broadcasts = jest.spyOn(storage, 'broadcast');
    const sent = (): string => broadcasts.mock.calls.flatMap(([channel, text]) => (channel === 'job-events' ? text : [])).join();
    pool.start();
    await api.enqueueMany([
      { type: 'job', id: 'watched' },
      { type: 'job', id: 'ignored' },
    ]);
    const [watched, ignored] = [await run(1), await run(2)];
    watched.ctx.send('before');
    const { stop, saw } = await watch({ id: 'watched' });
    ignored.ctx.send('unrelated');
    watched.ctx.send('during');
    await saw('"during"');
    stop();
    await turns();
    watched.ctx.send('after');
    await pool.finish();
    expect(sent().match(/before|unrelated|during|after/g)).toEqual(['during']);
  });

  it('finds out by polling about lost events, and about a job that is cancelled or deleted', async () => {
    jest.spyOn(storage, 'broadcast').mockRejectedValue(new Error('lost'));
    const ids = (await api.enqueueMany([{ type: 'job' }, { type: 'job', delayMs: 3_600_000 }, { type: 'job', delayMs: 3_600_000 }])).map(
      ({ id }) => id,
    );
    const [done, cancelled, deleted] = await Promise.all(ids.map((id) => watch({ id })));
    pool.start();
    (await run(1)).resolve('ok');
    await Promise.all([api.cancel(ids[1]!), api.delete(ids[2]!)]);
    await Promise.all([done!.saw('done "ok"'), cancelled!.saw('cancelled'), deleted!.saw('deleted')]);
    expect(deleted!.seen).toEqual(['delayed', 'deleted']);
  });

  it('polls less often when many jobs are watched, and stops polling with the last watch', async () => {
    const jobs = await api.enqueueMany(Array.from({ length: 1000 }, () => ({ type: 'job' })));
    const stopTimer = jest.fn();
    const timers = jest.spyOn(realClock, 'setTimer').mockReturnValue(stopTimer);
    try {
      const watches = await Promise.all(jobs.map(({ id }) => watch({ id })));
      await until(() => timers.mock.calls.length === jobs.length, 'a timer for each job');
      expect(Math.min(...timers.mock.calls.map(([ms]) => ms))).toBeGreaterThanOrEqual(2500);
      for (const { stop } of watches) stop();
      await until(() => stopTimer.mock.calls.length === jobs.length, 'the timers to stop');
      await turns();
      expect(timers).toHaveBeenCalledTimes(jobs.length);
    } finally {
      timers.mockRestore();
    }
  });

  it('reports how a job finished that was then removed', async () => {
    const { id } = await api.enqueue({ type: 'job', removeOnDone: true });
    const { seen, saw } = await watch({ id });
    pool.start();
    (await run(1)).resolve('ok');
    await saw('done "ok"');
    expect([seen, await api.get(id)]).toEqual([['ready', 'active', 'done "ok"'], null]);
  });

  it('reports the counts of a parent as its children finish, without waiting for a poll', async () => {
    const { id } = await api.enqueue({ type: 'job', children: [{ type: 'job', maxAttempts: 1 }, { type: 'job' }] });
    // The timers of polls never fire.
    const timers = jest.spyOn(realClock, 'setTimer').mockReturnValue(() => undefined);
    try {
      const { seen, saw } = await watch({ id });
      pool.start();
      (await run(1)).reject(new Error('no'));
      await saw('1 open, 1 dead');
      (await run(2)).resolve();
      (await run(3)).resolve('ok');
      await saw('done "ok"');
      const expected = ['delayed', '2 open, 0 dead', '1 open, 1 dead', '0 open, 1 dead', 'done "ok"'];
      expect(seen.filter((text) => text !== 'ready' && text !== 'active')).toEqual(expected);
    } finally {
      timers.mockRestore();
    }
  });

  it('splits many messages over several broadcasts, and survives failing listeners and foreign messages', async () => {
    pool.start();
    const { id } = await api.enqueue({ type: 'job' });
    const { ctx } = await run(1);
    await api.watch({ id }, () => Promise.reject(new Error('a bug')));
    const { seen, saw } = await watch({ id });
    for (const channel of ['job-events', 'job-waits'])
      for (const text of ['', '1', '[null,{}]', '{"from":"x"}']) await storage.broadcast(channel, text);
    const texts = Array.from({ length: 20 }, (_, i) => `${i} `.padEnd(2000, 'é'));
    for (const text of texts) ctx.send(text);
    await saw(JSON.stringify(texts.at(-1)));
    expect(seen.slice(1)).toEqual(texts.map((text) => JSON.stringify(text)));
    expect(errors[0]).toContain('a bug');
  });

  it('rejects an unknown job and an invalid target', async () => {
    await expect(watch({ id: 'missing' })).rejects.toMatchObject({ code: 'not_found' });
    await expect(watch({ id: 'a', queue: 'b' })).rejects.toMatchObject({ field: 'target' });
    await expect(watch({ queue: 'a b' })).rejects.toMatchObject({ field: 'queue' });
  });
});

it('queue.get shows the latest progress in the process that runs the job', async () => {
  const local = new QueueService(storage, registry, {}, pool);
  pool.start();
  const { id } = await local.enqueue({ type: 'job' });
  const { ctx } = await run(1);
  for (const percent of [20, 40]) {
    ctx.progress(percent, 'rows');
    expect((await local.get(id))!.progress).toEqual({ percent, note: 'rows' });
  }
});
