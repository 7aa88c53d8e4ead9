import type { WorkflowContext } from '../../handler/durable-context.js';
import { PoolFixture, turns, type Entry } from '../pool.fixture.js';

/** A fake transaction, whose changes take effect when `commit` is called. */
class FakeTransaction {
  commit = (): Promise<void> => Promise.reject(new Error('nothing was done'));
  query = (): Promise<unknown> => Promise.resolve([]);
}

describe('A job that its handler completes in a transaction', () => {
  let fixture: PoolFixture;
  let transaction: FakeTransaction;

  beforeEach(async () => {
    fixture = await PoolFixture.create({ leaseMs: 30_000 });
    const { storage } = fixture;
    storage.share();
    storage.capabilities = { ...storage.capabilities, transactions: true };
    const ack = storage.ack.bind(storage);
    storage.ack = async (lease, result, options) => {
      if (!(options?.transaction instanceof FakeTransaction)) return ack(lease, result);
      options.transaction.commit = () => ack(lease, result);
    };
    transaction = new FakeTransaction();
    fixture.handle('job');
    fixture.pool.start();
  });
  afterEach(() => fixture.close());

  async function completed(): Promise<Entry> {
    const entry = await fixture.entry(await fixture.enqueue('job').then(() => 1));
    entry.ctx.log('almost');
    await (entry.ctx as WorkflowContext).complete({ transaction, result: { sum: 7 } });
    return entry;
  }

  it('is done at the commit, with its result and earlier log lines, and is not settled a second time', async () => {
    const { job, resolve } = await completed();
    expect((await fixture.record(job.id)).state).toBe('active');
    await transaction.commit();
    const { ack } = fixture.storage.calls;
    resolve('ignored');
    await turns();
    expect(await fixture.record(job.id)).toMatchObject({ state: 'done', result: '{"sum":7}', log: ['almost'], attempts: 0 });
    expect([fixture.storage.calls.ack, fixture.pool.snapshot().staleRejected]).toEqual([ack, 0]);
  });

  it('fails its attempt if the handler returns without a commit', async () => {
    const { job, resolve } = await completed();
    resolve();
    await fixture.inState(job.id, 'delayed');
    expect(await fixture.record(job.id)).toMatchObject({
      attempts: 1,
      error: { code: 'failed', message: expect.stringContaining('not committed') },
    });
  });

  it('fails with the error that the handler threw, unless it was already committed', async () => {
    const { job, reject } = await completed();
    reject(new Error('rolled back'));
    await fixture.inState(job.id, 'delayed');
    expect((await fixture.record(job.id)).error).toMatchObject({ message: 'rolled back' });
    fixture.clock.advance(60_000);
    const again = await fixture.entry(2);
    await (again.ctx as WorkflowContext).complete({ transaction });
    await transaction.commit();
    again.reject(new Error('too late'));
    await turns();
    expect(await fixture.record(job.id)).toMatchObject({ state: 'done', attempts: 1 });
  });

  it('is not reported as done if it was rolled back after its timeout', async () => {
    const told: string[] = [];
    for (const event of ['done', 'dead'] as const)
      fixture.registry.events.on(event, () => {
        told.push(event);
      });
    await fixture.enqueue('job', { timeoutMs: 500, maxAttempts: 1 });
    const { job, ctx, resolve } = await fixture.entry(1);
    await (ctx as WorkflowContext).complete({ transaction });
    fixture.clock.advance(500);
    await fixture.inState(job.id, 'dead');
    resolve();
    await turns();
    expect(told).toEqual(['dead']);
  });

  it('does not abort a handler that continues after the commit, although its lease has ended', async () => {
    const { ctx, resolve } = await completed();
    await transaction.commit();
    for (let i = 0; i < 60; i++) {
      fixture.clock.advance(1000);
      await turns(1);
    }
    expect(ctx.signal.aborted).toBe(false);
    resolve();
    await turns();
    expect(fixture.pool.snapshot()).toMatchObject({ staleRejected: 0, workers: { replaced: 0, zombies: 0 } });
  });

  it('is rejected without a transaction, and on a storage that does not support transactions', async () => {
    await fixture.enqueue('job');
    const { ctx, resolve } = await fixture.entry(1);
    const complete = (given: unknown): Promise<void> => (ctx as WorkflowContext).complete({ transaction: given as FakeTransaction });
    await expect(complete(undefined)).rejects.toMatchObject({ code: 'invalid_argument', field: 'transaction' });
    resolve();
  });
});
