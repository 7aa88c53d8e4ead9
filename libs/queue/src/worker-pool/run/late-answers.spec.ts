// A process can be frozen between a renewal and its answer, as on a platform that runs it only during requests (R8).
import { jest } from '@jest/globals';
import type { JobMiddlewareFunction } from '../../middleware/middleware.js';
import type { WorkerPoolOptions } from '../pool-options.js';
import { PoolFixture, turns } from '../pool.fixture.js';

const LEASE_MS = 10_000;

let f: PoolFixture;
let ran: unknown[];
/** The duration of each renewal, in leases. */
let asked: number[];
let answers: (() => void)[];

afterEach(async () => {
  jest.restoreAllMocks();
  await answer();
  await f.close();
});

/** The storage applies each renewal at once, but its answer arrives only with `answer`. */
async function create(options: WorkerPoolOptions = {}): Promise<void> {
  f = await PoolFixture.create({ leaseMs: LEASE_MS, workers: 16, ...options });
  f.storage.share();
  [ran, asked, answers] = [[], [], []];
  const extend = f.storage.extend.bind(f.storage);
  jest.spyOn(f.storage, 'extend').mockImplementation(async (requests, ms) => {
    asked.push(ms / LEASE_MS);
    const outcomes = await extend(requests, ms);
    return new Promise((resolve) => answers.push(() => resolve(outcomes)));
  });
}

function answer(): Promise<void> {
  for (const deliver of answers.splice(0)) deliver();
  return turns();
}

function freeze(leases: number): Promise<void> {
  f.clock.stall(leases * LEASE_MS);
  return answer();
}

async function advance(ms: number): Promise<void> {
  for (let passed = 0; passed < ms; passed += 1000) {
    f.clock.advance(1000);
    await turns();
  }
}

/** Brings the job `j1` to the gate, behind a job that blocks. Its handler never returns. */
async function gateJob(): Promise<void> {
  f.registry.register('block', () => f.clock.stall(LEASE_MS));
  f.registry.register('job', ({ id }) => new Promise(() => ran.push(id)));
  await f.queue.enqueueMany([{ type: 'block' }, { type: 'job', id: 'j1' }]);
  f.pool.start();
  await turns();
}

describe('After a late answer, a handler', () => {
  it.each<[string, () => void]>([
    ['a freeze', () => f.clock.stall(2 * LEASE_MS)],
    ['a sleep that stops the monotonic clock', () => f.clock.jumpWall(2 * LEASE_MS)],
  ])('waits for a lease of three times the delay, in %s', async (_, delay) => {
    await create();
    await gateJob();
    delay();
    await answer();
    expect([ran, asked]).toEqual([[], [1, 6]]);
    await freeze(5);
    expect(ran).toEqual(['j1']);
  });

  it('does not start either if only the storage was slow', async () => {
    await create();
    await gateJob();
    await advance(2 * LEASE_MS);
    answers.shift()!();
    await turns();
    expect(ran).toEqual([]);
  });

  it('does not start if the longer lease has run out too, and warns once if 20 leases are too short', async () => {
    await create();
    await gateJob();
    for (const leases of [2, 7]) await freeze(leases);
    const warnings = () => f.warned.filter((line) => line.includes('short-lived-workers.md'));
    expect(warnings()).toEqual([]);
    for (const leases of [21, 21]) await freeze(leases);
    expect([ran, asked, warnings().length]).toEqual([[], [1, 6, 20, 20, 20], 1]);
  });

  it('keeps the longer lease while it waits, and returns to ordinary leases when it runs', async () => {
    await create();
    await gateJob();
    await freeze(2);
    await advance(LEASE_MS);
    expect(asked).toEqual([1, 6]);
    await answer();
    await advance(LEASE_MS / 2);
    expect([ran, asked]).toEqual([['j1'], [1, 6, 1]]);
  });

  it('gets an ordinary lease again in a later stall, if no job was left to wait', async () => {
    await create();
    await gateJob();
    await f.queue.cancel('j1');
    await freeze(2);
    await f.queue.enqueueMany([{ type: 'block' }, { type: 'job' }]);
    await turns();
    expect(asked).toEqual([1, 1]);
  });

  it('does not trust a longer lease that an unanswered ordinary renewal may have shortened', async () => {
    await create();
    await gateJob();
    await advance(LEASE_MS / 2);
    f.clock.stall(1.5 * LEASE_MS);
    answers.shift()!();
    await turns();
    await freeze(2);
    expect([ran, asked.slice(-3)]).toEqual([[], [1, 6, 6]]);
    await freeze(2);
    expect(ran).toEqual(['j1']);
  });

  it('starts although it passes the gate twice, and every request brings another job', async () => {
    const middleware: JobMiddlewareFunction = (_job, _ctx, next) => Promise.resolve().then(() => next());
    await create({ middleware: [middleware] });
    await gateJob();
    for (let request = 0; request < 8; request++) {
      await f.enqueue('job');
      await turns();
      await freeze(2);
    }
    expect(ran.length).toBeGreaterThanOrEqual(6);
  });
});

describe('A step', () => {
  /** Runs a workflow up to the renewal before its second step. */
  async function reachSecondStep(stallMs: number): Promise<string> {
    await create();
    f.registry.register('job', async (_job, ctx) => {
      await ctx.step('reserve', () => f.clock.stall(stallMs));
      await ctx.step('charge', () => ran.push('charge'));
    });
    const id = await f.enqueue('job');
    f.pool.start();
    await turns();
    return id;
  }

  it('asks the storage after a stall of half a lease', async () => {
    await reachSecondStep(0.6 * LEASE_MS);
    expect([ran, asked]).toEqual([[], [1]]);
    await answer();
    expect([ran, asked]).toEqual([['charge'], [1]]);
  });

  it('does not start on a late answer if another worker has finished the job', async () => {
    const id = await reachSecondStep(LEASE_MS);
    await f.storage.ack(await f.record(id), '"elsewhere"');
    await freeze(2);
    await answer();
    expect([ran, f.pool.isBusy]).toEqual([[], false]);
  });

  it('starts on the second late answer in a row, for which it asks for a longer lease', async () => {
    await reachSecondStep(LEASE_MS);
    await freeze(2);
    expect(ran).toEqual([]);
    await freeze(7);
    expect([ran, asked]).toEqual([['charge'], [1, 6]]);
  });
});
