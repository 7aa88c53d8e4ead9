// A process that has stalled asks the storage before it starts a handler (R8).
import { jest } from '@jest/globals';
import { OrchdError } from '@orchd/storage';
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { pathToFileURL } from 'node:url';
import { z } from 'zod';
import type { Handler, HandlerOptions } from '../../handler/handler.js';
import type { JobMiddlewareFunction } from '../../middleware/middleware.js';
import { latch } from '../../workflow/workflow.fixture.js';
import type { WorkerPoolOptions } from '../pool-options.js';
import { PoolFixture, turns, until } from '../pool.fixture.js';

const LEASE_MS = 10_000;
const DOWN = new OrchdError('storage_unavailable', 'no connection');

let f: PoolFixture;
let ran: unknown[];

afterEach(() => f.close());

async function create(options: WorkerPoolOptions = {}): Promise<void> {
  f = await PoolFixture.create({ leaseMs: LEASE_MS, workers: 16, ...options });
  f.storage.share();
  ran = [];
}

/** Starts the pool with one claim of jobs. The job with the index `i` has the id `j<i>`, and blocks for `blockMs[i]`. */
async function claim(blockMs: number[], options: HandlerOptions = {}): Promise<void> {
  const handle = ({ payload }: { payload: unknown }) => {
    // A job with a clean-up always renews its lease before it starts.
    if (options.onCancel && payload === 0) f.storage.calls.extend = 0;
    ran.push(payload);
    f.clock.stall(blockMs[payload as number] ?? 0);
  };
  f.registry.register('job', handle, options);
  await f.queue.enqueueMany(blockMs.map((_, payload) => ({ type: 'job', id: `j${payload}`, payload, maxRequeues: 1 })));
  f.pool.start();
  await until(() => ran.length > 0, 'the first job');
  await turns();
}

/** Holds the renewals from the first job's start until the returned function is called. */
function holdRenewals(): () => void {
  const { promise, open } = latch();
  const extend = f.storage.extend.bind(f.storage);
  jest.spyOn(f.storage, 'extend').mockImplementation((...args) => (ran.length > 0 ? promise.then(() => extend(...args)) : extend(...args)));
  return open;
}

/** Finishing the job is enough to end this worker's lease. */
const finishElsewhere = async (id: string) => f.storage.ack(await f.record(id), '"elsewhere"');
const quiet = () => until(() => f.pool.isQuiet && f.pool.snapshot().workers.zombies === 0, 'the pool to be idle');

const slowMiddleware: JobMiddlewareFunction = (_job, _ctx, next) => Promise.resolve().then(() => next().catch(() => 'swallowed'));

describe.each<[string, HandlerOptions, WorkerPoolOptions?]>([
  ['a plain handler', {}],
  ['a schema', { payload: z.number() }],
  ['a schema and atMostOnce', { payload: z.number(), atMostOnce: true }],
  ['an expiry', { expireAfterMs: 3_600_000 }],
  ['a clean-up', { onCancel: () => undefined }],
  ['middleware that swallows errors', {}, { middleware: [slowMiddleware] }],
])('Behind a blocking job, with %s', (_, options, pool) => {
  beforeEach(() => create(pool));

  it('starts only the jobs that are still held, after one renewal for all of them', async () => {
    const answer = holdRenewals();
    await claim([2 * LEASE_MS, 0, 0, 0], options);
    expect(ran).toEqual([0]);
    await finishElsewhere('j2');
    answer();
    await quiet();
    expect(ran).toEqual([0, 1, 3]);
    expect(f.storage.calls.extend).toBe(1);
  });

  it('releases a job whose renewal fails', async () => {
    const answer = holdRenewals();
    await claim([LEASE_MS, 0], options);
    f.storage.fail('extend', DOWN);
    answer();
    await Promise.resolve();
    f.storage.heal('extend');
    expect(await f.inState('j1', 'done')).toMatchObject({ releases: 1, requeues: 0, attempts: 0, result: null });
    expect(ran).toEqual([0, 1]);
  });

  it('does not count a slow renewal against the lease or the time limits', async () => {
    const answer = holdRenewals();
    await claim([LEASE_MS, 0], { ...options, timeoutMs: 500, heartbeatTimeoutMs: 500 });
    f.clock.advance(3000);
    await turns();
    f.clock.advance(3000);
    expect(ran).toEqual([0]);
    answer();
    expect(await f.inState('j1', 'done')).toMatchObject({ starts: 1, requeues: 0, attempts: 0 });
  });

  it('does not start a job that is cancelled during the renewal', async () => {
    const answer = holdRenewals();
    await claim([LEASE_MS, 0], options);
    await f.queue.cancel('j1');
    answer();
    await f.inState('j1', 'cancelled');
    expect(ran).toEqual([0]);
  });

  it('releases a waiting job when its queue is paused', async () => {
    const answer = holdRenewals();
    await claim([LEASE_MS, 0], options);
    await f.queue.pause('default');
    answer();
    await quiet();
    expect(await f.record('j1')).toMatchObject({ state: 'ready', requeues: 0, attempts: 0 });
    expect(ran).toEqual([0]);
  });
});

describe('After a stall', () => {
  beforeEach(() => create());

  it('renews again whenever short jobs have blocked for half a lease, and keeps their order', async () => {
    await claim(Array.from({ length: 8 }, () => LEASE_MS / 5));
    await f.inState('j7', 'done');
    expect(ran).toEqual([0, 1, 2, 3, 4, 5, 6, 7]);
    expect(f.storage.calls.extend).toBe(2);
  });

  it.each([
    [0.6, 1],
    [1, 2],
  ])('a further stall of %d leases during the renewal makes %d renewals', async (leases, renewals) => {
    const answer = holdRenewals();
    await claim([LEASE_MS, 0]);
    f.clock.stall(leases * LEASE_MS);
    answer();
    await f.inState('j1', 'done');
    expect(f.storage.calls.extend).toBe(renewals);
  });

  it.each<[string, () => Promise<never>]>([
    [
      'throws',
      () => {
        throw DOWN;
      },
    ],
    ['never answers', () => new Promise(() => undefined)],
  ])("releases the waiting job and continues if an adapter's renewal %s", async (_, renew) => {
    jest.spyOn(f.storage, 'extend').mockImplementationOnce(renew);
    await claim([LEASE_MS, 0]);
    for (let second = 0; second < 45; second++) {
      f.clock.advance(1000);
      await turns();
    }
    expect(await f.record('j1')).toMatchObject({ state: 'done', releases: 1, requeues: 0, attempts: 0 });
  });

  it('releases the waiting job before its lease expires if no renewal is answered', async () => {
    f.storage.hang('extend');
    await claim([0.6 * LEASE_MS, 0]);
    f.clock.advance(0.3 * LEASE_MS);
    await turns();
    expect(await f.record('j1')).toMatchObject({ releases: 1, requeues: 0 });
  });

  it('waits for a healthy storage even if almost nothing is left of the lease', async () => {
    const answer = holdRenewals();
    await claim([LEASE_MS - 100, 0]);
    f.clock.advance(500);
    await turns();
    answer();
    expect(await f.inState('j1', 'done')).toMatchObject({ starts: 1, releases: 0 });
  });

  it('does not release a handler that has done work and then delegates to the handler of another type', async () => {
    f.registry.register('inner', () => ran.push('inner'), { payload: z.unknown() });
    f.registry.register('job', (job, ctx) => {
      if (ran.push('charge') === 1) f.clock.stall(0.6 * LEASE_MS);
      return (f.registry.get('inner')!.target as Handler).handle(job, ctx);
    });
    f.storage.fail('extend', DOWN);
    const id = await f.enqueue('job');
    f.pool.start();
    await f.inState(id, 'done');
    expect(ran).toEqual(['charge', 'inner']);
  });

  it('does not let a later claim overtake the waiting jobs', async () => {
    const answer = holdRenewals();
    await claim([LEASE_MS, 0]);
    f.pool.setWorkers('other', 1);
    const id = await f.enqueue('job', { queue: 'other', payload: 2 });
    await f.inState(id, 'active');
    await turns();
    expect(ran).toEqual([0]);
    answer();
    await f.inState(id, 'done');
    expect(ran).toEqual([0, 1, 2]);
  });

  it('releases a waiting job in a shutdown', async () => {
    const answer = holdRenewals();
    await claim([LEASE_MS, 0]);
    void f.pool.finish();
    answer();
    await quiet();
    expect(await f.record('j1')).toMatchObject({ state: 'ready', requeues: 0 });
  });

  it.each<[string, () => void]>([
    ['one freeze', () => f.clock.stall(LEASE_MS)],
    ['a sleep that stops the monotonic clock', () => f.clock.jumpWall(LEASE_MS)],
    [
      'several short freezes',
      () => {
        for (let i = 0; i < 3; i++) {
          f.clock.stall(LEASE_MS / 5);
          f.clock.advance(1000);
        }
      },
    ],
  ])('does not trust the answer of a claim that was sent before %s', async (_, stall) => {
    const { promise, open } = latch();
    const send = f.storage.claim.bind(f.storage);
    jest.spyOn(f.storage, 'claim').mockImplementation((request) => send(request).then((jobs) => promise.then(() => jobs)));
    f.handle('job');
    const [lost, kept] = [await f.enqueue('job'), await f.enqueue('job')];
    f.pool.start();
    await f.inState(lost, 'active');
    await finishElsewhere(lost);
    stall();
    f.clock.advance(1000);
    open();
    expect((await f.entry(1)).job.id).toBe(kept);
  });

  it('leaves a lost job out of its batch', async () => {
    const handleBatch = (jobs: readonly { id: string }[]) => jobs.map(({ id }) => ran.push(id));
    f.registry.register('job', { handleBatch }, { batch: { size: 4, waitMs: 100 } });
    const [lost, kept] = [await f.enqueue('job'), await f.enqueue('job')];
    f.pool.start();
    await until(() => f.pool.partialBatches()[0]?.jobs === 2, 'the batch');
    await finishElsewhere(lost);
    f.clock.stall(LEASE_MS);
    f.clock.advance(100);
    await quiet();
    expect(ran).toEqual([kept]);
  });

  it("does not run the step of a job that was lost during another job's step", async () => {
    const answer = holdRenewals();
    const block = (payload: unknown) => f.clock.stall(ran.push(payload) === 1 ? LEASE_MS : 0);
    f.registry.register('job', ({ payload }, ctx) => ctx.step('block', () => block(payload)));
    await f.queue.enqueueMany([0, 1, 2].map((payload) => ({ type: 'job', id: `j${payload}`, payload })));
    f.pool.start();
    await until(() => ran.length > 0, 'the first step');
    await finishElsewhere('j1');
    answer();
    await quiet();
    expect(ran).toEqual([0, 2]);
  });

  it('does not start a job that was lost while its schema was running', async () => {
    const { promise, open } = latch();
    f.handle('job', { payload: z.unknown().refine(() => promise.then(() => true)) });
    const id = await f.enqueueRaw({});
    f.pool.start();
    await until(() => f.pool.isBusy, 'the claim');
    await finishElsewhere(id);
    f.clock.stall(LEASE_MS);
    f.clock.advance(1000);
    await until(() => !f.pool.isBusy, 'the loss');
    open();
    await turns();
    expect(f.entries).toEqual([]);
  });

  it.each(['thread', 'process'] as const)('does not give a lost job to a %s that has just loaded', async (runIn) => {
    const file = join(mkdtempSync(join(tmpdir(), 'orchd-gate-')), 'handler.mjs');
    writeFileSync(file, 'export const handle = () => 1;');
    f.registry.register('job', pathToFileURL(file), { runIn });
    f.registry.events.on('started', ({ id }) => ran.push(id));
    const lost = await f.enqueue('job');
    f.pool.start();
    await until(() => f.pool.isBusy, 'the claim');
    await finishElsewhere(lost);
    f.clock.stall(LEASE_MS);
    const next = await f.enqueue('job');
    await f.inState(next, 'done');
    await quiet();
    rmSync(join(file, '..'), { recursive: true });
    expect(ran).toEqual([next]);
  });
});

describe('No renewal is sent', () => {
  it('for a job that arrives late in a long poll', async () => {
    await create();
    await claim([0]);
    f.clock.advance(LEASE_MS - 1);
    await f.inState(await f.enqueue('job'), 'done');
    expect(f.storage.calls.extend).toBe(0);
  });

  it('after a stall of less than half a lease', async () => {
    await create();
    await claim([LEASE_MS / 2 - 1, 0]);
    expect([ran, f.storage.calls.extend]).toEqual([[0, 1], 0]);
  });

  it('for jobs that are claimed or prefetched after a stall', async () => {
    await create({ workers: 1, prefetch: 10 });
    await claim([LEASE_MS, ...Array.from({ length: 30 }, () => 0)]);
    await f.inState('j30', 'done');
    expect(f.storage.calls.extend).toBe(0);
  });

  it('if leases do not expire', async () => {
    await create();
    f.storage.capabilities = { ...f.storage.capabilities, leasesExpire: false };
    await claim([2 * LEASE_MS, 0]);
    expect([ran, f.storage.calls.extend]).toEqual([[0, 1], 0]);
  });
});
