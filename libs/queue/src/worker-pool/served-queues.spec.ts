import { PoolFixture, turns } from './pool.fixture.js';

let fixture: PoolFixture;

beforeEach(async () => {
  fixture = await PoolFixture.create({ workers: 2 });
  fixture.handle('job');
  fixture.pool.start();
});

afterEach(() => fixture.close());

async function enqueue(jobs: number, queue = 'default'): Promise<void> {
  for (let i = 0; i < jobs; i++) await fixture.enqueue('job', { queue });
}

/** Waits until this many handlers have started, and checks that no further one follows. */
async function expectStarted(jobs: number): Promise<void> {
  await fixture.entry(jobs);
  await turns(10);
  expect(fixture.entries).toHaveLength(jobs);
}

describe('WorkerPool.setWorkers', () => {
  it('starts more jobs at once when the number is raised', async () => {
    await enqueue(10);
    await expectStarted(2);
    fixture.pool.setWorkers('default', 5);
    await expectStarted(5);
    expect(fixture.pool.snapshot().workers).toMatchObject({ configured: 5, healthy: 5, busy: 5 });
  });

  it('lets running jobs finish when the number is lowered', async () => {
    await enqueue(10);
    await expectStarted(2);
    fixture.pool.setWorkers('default', 1);
    fixture.entries[0]!.resolve();
    await fixture.inState(fixture.entries[0]!.job.id, 'done');
    await expectStarted(2);
    fixture.entries[1]!.resolve();
    await expectStarted(3);
  });

  it('claims nothing with 0 workers, not even through a claim that was already waiting, and still accepts jobs', async () => {
    await turns();
    fixture.pool.setWorkers('default', 0);
    const id = await fixture.enqueue('job');
    await turns(10);
    expect(await fixture.record(id)).toMatchObject({ state: 'ready', epoch: 0 });
    fixture.pool.setWorkers('default', 1);
    await expectStarted(1);
  });

  it('starts serving a new queue', async () => {
    await expect(enqueue(1, 'mail')).rejects.toMatchObject({ field: 'queue' });
    fixture.pool.setWorkers('mail', 3);
    await enqueue(5, 'mail');
    await expectStarted(3);
  });

  it('does not restart a pool that is shutting down', async () => {
    await fixture.enqueueRaw({ queue: 'mail' });
    fixture.pool.drain();
    fixture.pool.setWorkers('mail', 1);
    await turns(10);
    expect(fixture.storage.calls.claim).toBe(0);
  });

  it.each<[unknown, unknown, string]>([
    ['a b', 1, 'queue'],
    [undefined, 1, 'queue'],
    ['mail', -1, 'workers'],
    ['mail', 10_001, 'workers'],
    ['mail', '2', 'workers'],
  ])('rejects %p with %p workers', (queue, workers, field) => {
    expect(() => fixture.pool.setWorkers(queue as string, workers as number)).toThrow(expect.objectContaining({ field }));
  });
});
