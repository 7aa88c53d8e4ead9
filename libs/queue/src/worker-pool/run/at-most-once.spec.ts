import type { StorageEvent } from '@orchd/storage';
import type { WorkflowContext } from '../../handler/durable-context.js';
import { RateLimited, SnoozeJob } from '../../handler/thrown-outcomes.js';
import { PoolFixture, turns, until } from '../pool.fixture.js';

describe('atMostOnce', () => {
  let f: PoolFixture;
  let id: string;

  beforeEach(async () => {
    f = await PoolFixture.create();
    f.handle('job', { atMostOnce: true, heartbeatTimeoutMs: 1000 });
    id = await f.enqueue('job');
  });
  afterEach(() => f.close());

  async function claimElsewhere() {
    const [job] = await f.storage.claim({ queue: 'default', limit: 1, owner: 'other', leaseMs: 1000 });
    return job!;
  }

  it('makes a failed job dead, and a retry runs it once more', async () => {
    f.pool.start();
    (await f.entry(1)).reject(new Error('declined'));
    expect((await f.inState(id, 'dead')).error).toMatchObject({ code: 'failed', message: 'declined' });
    await f.queue.retry(id);
    (await f.entry(2)).resolve();
    await f.inState(id, 'done');
  });

  it('does not start a job whose process died', async () => {
    await f.storage.requeue(await claimElsewhere(), 'lease_expired');
    f.pool.start();
    expect((await f.inState(id, 'dead')).error?.message).toMatch(/started before \(lease_expired: .*atMostOnce$/);
    expect(f.entries).toEqual([]);
    await f.queue.retry(id);
    await f.entry(1);
  });

  it('makes a hung job dead', async () => {
    f.pool.start();
    await f.entry(1);
    await until(async () => {
      f.clock.advance(100);
      return (await f.record(id)).state !== 'active';
    }, 'the monitor');
    expect(await f.record(id)).toMatchObject({ state: 'dead', error: { code: 'hung' } });
  });

  it.each(['outlasts the grace period', 'fails', 'stops at the signal'])('makes a job dead that %s in a shutdown', async (how) => {
    f.pool.start();
    const entry = await f.entry(1);
    f.pool.drain();
    if (how === 'outlasts the grace period') {
      f.pool.hurry();
      await f.pool.finish();
    } else entry.reject(how === 'fails' ? new Error('closed') : entry.ctx.shutdown.reason);
    expect((await f.inState(id, 'dead')).releases).toBe(0);
  });

  it.each([
    ['stored', 'cancelled'],
    ['lost', 'dead'],
  ] as const)('does not release a started job whose cancellation is %s', async (cancellation, state) => {
    f.pool.start();
    const { ctx } = await f.entry(1);
    if (cancellation === 'stored') await f.queue.cancel(id);
    else (f.storage as unknown as { emit(event: StorageEvent): void }).emit({ type: 'cancel_requested', lease: await f.record(id) });
    await until(async () => {
      ctx.heartbeat();
      f.clock.advance(100);
      return (await f.record(id)).state !== 'active' || f.entries.length > 1;
    }, 'the end of the delivery');
    expect(await f.record(id)).toMatchObject({ state, starts: 1, releases: 0 });
  });

  it('starts the handler only when the claim is durable, and releases the job if a shutdown comes first', async () => {
    const get = f.storage.get.bind(f.storage);
    let finishRead: (() => void) | undefined;
    f.storage.get = (jobId) => new Promise((resolve) => (finishRead = () => resolve(get(jobId))));
    f.pool.start();
    await until(() => finishRead !== undefined, 'the read');
    f.storage.get = get;
    await f.pool.finish();
    finishRead!();
    await turns();
    expect(await f.record(id)).toMatchObject({ state: 'ready', releases: 1 });
    expect(f.entries).toEqual([]);
  });

  it('runs a job that was released unstarted, and continues after every wait that the handler requests', async () => {
    await f.storage.release(await claimElsewhere());
    f.pool.start();
    (await f.entry(1)).reject(new SnoozeJob(5));
    await f.inState(id, 'delayed');
    f.clock.advance(5);
    (await f.entry(2)).reject(new RateLimited(5));
    await until(async () => (await f.record(id)).releases === 3, 'the release');
    f.clock.advance(5);
    await expect(((await f.entry(3)).ctx as WorkflowContext).sleep('nap', 5)).rejects.toThrow('waiting');
    await f.inState(id, 'delayed');
    f.clock.advance(5);
    (await f.entry(4)).resolve();
    await f.inState(id, 'done');
  });

  it('cannot be combined with several attempts', () => {
    expect(() => f.handle('other', { atMostOnce: true, maxAttempts: 3 })).toThrow('cannot be combined with atMostOnce');
  });
});
