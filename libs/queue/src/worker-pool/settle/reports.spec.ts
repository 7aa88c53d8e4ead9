import { DiscardJob, SnoozeJob } from '../../handler/thrown-outcomes.js';
import type { DeliveryReport } from '../delivery-events.js';
import { PoolFixture, turns, until, type Entry } from '../pool.fixture.js';

describe('The pool reports', () => {
  let fixture: PoolFixture;
  let told: DeliveryReport[];

  beforeEach(async () => {
    told = [];
    fixture = await PoolFixture.create({
      heartbeatTimeoutMs: 1000,
      onDelivered: (report) => {
        told.push(report);
      },
    });
    fixture.handle('job');
    fixture.pool.start();
  });

  afterEach(() => fixture.close());

  const entered = async (): Promise<Entry> => {
    await fixture.enqueue('job', { maxAttempts: 2, backoff: { baseMs: 0 } });
    return fixture.entry(fixture.entries.length + 1);
  };

  it.each<[string, (entry: Entry) => unknown]>([
    ['done', ({ resolve }) => resolve()],
    ['failed', ({ reject }) => reject(new Error('no'))],
    ['discarded', ({ reject }) => reject(new DiscardJob('no'))],
    ['snoozed', ({ reject }) => reject(new SnoozeJob(60_000))],
    ['hung', () => fixture.clock.advance(1500)],
    ['cancelled', ({ job }) => fixture.queue.cancel(job.id).then(() => fixture.clock.advance(1000))],
  ])('%s once, with how long it waited and ran', async (outcome, end) => {
    const entry = await entered();
    fixture.clock.advance(200);
    await end(entry);
    await until(() => told.length > 0, 'the report');
    entry.resolve();
    expect(told).toHaveLength(1);
    expect(told[0]).toMatchObject({ type: 'job', queue: 'default', outcome, waitedMs: 0 });
    expect(told[0]!.ranMs).toBeGreaterThanOrEqual(200);
  });

  it('no wait time for a job that was delivered before', async () => {
    const { reject } = await entered();
    reject(new Error('no'));
    (await fixture.entry(2)).resolve();
    await until(() => told.length === 2, 'both reports');
    expect(told.map(({ waitedMs }) => waitedMs)).toEqual([0, null]);
  });

  it('the thrown error with its stack, its attempt and its job', async () => {
    const { reject, job } = await entered();
    const thrown = new Error('no');
    reject(thrown);
    (await fixture.entry(2)).resolve();
    await until(() => told.length === 2, 'both reports');
    expect(told[0]!.thrown).toBe(thrown);
    expect(told.map(({ id, attempt }) => [id, attempt])).toEqual([
      [job.id, 1],
      [job.id, 2],
    ]);
    expect(told[1]!.thrown).toBeUndefined();
  });

  it('nothing for a job that is released at shutdown, even if its handler returns later', async () => {
    const { resolve, job } = await entered();
    const stopped = fixture.pool.finish();
    await turns();
    fixture.clock.advance(0); // This is the grace period.
    resolve();
    await stopped;
    expect([told, (await fixture.record(job.id)).state]).toEqual([[], 'ready']);
  });
});
