import { afterEach, beforeEach, describe, expect, it, jest } from '@jest/globals';
import { realClock } from '@orchd/storage/core';
import { OrchdError, type ClaimRequest } from '@orchd/storage';
import { BEFORE_NEXT_POLL } from '@orchd/storage/internal';
import { writeHeartbeat, type ProcessStatus } from '../../fleet/process.js';
import type { HandlerOptions } from '../../handler/handler.js';
import type { JobRequest } from '../../job/job-request.js';
import type { WorkerPoolOptions } from '../pool-options.js';
import { PoolFixture, turns } from '../pool.fixture.js';

const RATE = { jobs: 1000, perMs: 1000 };
let f: PoolFixture;
let claims: (ClaimRequest & { [BEFORE_NEXT_POLL]?: () => Promise<boolean> | boolean })[];
let timers: Set<unknown>;
let peers: number;

beforeEach(() => {
  [claims, timers, peers] = [[], new Set(), 0];
  // A pool with a supplied clock takes no turns, so the built-in one follows the fixture's.
  jest.spyOn(realClock, 'monoMs').mockImplementation(() => f?.clock.monoMs() ?? 0);
  jest.spyOn(realClock, 'setTimer').mockImplementation((ms, callback) => {
    const cancel = f.clock.setTimer(ms, () => timers.delete(cancel) && callback());
    timers.add(cancel);
    return () => timers.delete(cancel) && cancel();
  });
});
afterEach(async () => {
  await f.close();
  jest.restoreAllMocks();
});

async function advance(ms: number): Promise<void> {
  await turns(5);
  f.clock.advance(ms);
  await turns(8);
}

function addPeer(status: Partial<ProcessStatus> = {}, missingAfterMs = 3_600_000): Promise<void> {
  const peer = { id: `peer-${peers++}`, startedAt: 0, queues: { default: { workers: 16 } }, types: ['job'], ...status };
  return writeHeartbeat(f.storage, peer as ProcessStatus, { missingAfterMs, ttlMs: 3_600_000 });
}

async function start(options: WorkerPoolOptions = {}, prepare: () => unknown = addPeer, handler?: HandlerOptions): Promise<void> {
  f = await PoolFixture.create({ clock: realClock, ...options });
  f.storage.share();
  const claim = f.storage.claim.bind(f.storage);
  f.storage.claim = (request) => claim(claims[claims.push(request) - 1]!);
  f.handle('job', handler);
  await prepare();
  f.pool.start();
  await advance(1000);
}

/** Resolves with the number of jobs that have started without a pause, including earlier ones. */
async function burst(size: number, request: Partial<JobRequest> = {}): Promise<number> {
  await f.queue.enqueueMany(Array.from({ length: size }, () => ({ type: 'job', ...request })));
  await turns(10);
  return f.entries.length;
}

async function steps(count: number): Promise<number[]> {
  const started: number[] = [];
  while (started.length < count) started.push(await advance(20).then(() => f.entries.length));
  return started;
}

/** Notifies the waiting claim as Redis would, and resolves with the time until it may poll. */
async function delayOfPoll(): Promise<number> {
  let mayPoll = false;
  void Promise.resolve(claims.at(-1)![BEFORE_NEXT_POLL]!()).then((answer) => (mayPoll = answer));
  let ms = 0;
  for (await turns(1); !mayPoll && ms < 1000; ms++) await advance(1);
  return ms;
}

describe('peers', () => {
  it.each<[string, () => unknown]>([
    ['there is no other process', () => undefined],
    ['the other lacks one of its types', () => addPeer({ types: ['more'] })],
    ['the other is an HTTP worker', () => addPeer({ types: undefined })],
    ['the other serves another queue', () => addPeer({ queues: { mail: { workers: 16 }, default: { workers: 0 } } })],
    ['the other is draining', () => addPeer({ isShuttingDown: true })],
    ['the other is missing', () => addPeer({}, 10)],
  ])('a pool sends one plain claim for all workers if %s', async (_, prepare) => {
    await start({ owner: 'me' }, prepare);
    expect(claims).toEqual([
      { queue: 'default', limit: 16, owner: 'me', leaseMs: 30_000, types: ['job'], waitMs: 10_000, signal: expect.anything() },
    ]);
  });

  it.each([
    [1, [3, 7, 15, 31, 61, 91, 121]],
    [29, [3, 7, 15, 31, 63, 123]],
  ])('%i of them are counted again at the seconds %j', async (count, expected) => {
    await start({}, () => Promise.all(Array.from({ length: count }, () => addPeer())));
    const list = jest.spyOn(f.storage, 'listRecords');
    const seconds: number[] = [];
    for (let second = 2; second < 130; second++) {
      await advance(1000);
      if (list.mock.calls.splice(0).some(([kind]) => kind === 'process')) seconds.push(second);
    }
    expect(seconds).toEqual(expected);
  });

  it('stay counted after a failed read, without a warning', async () => {
    await start();
    jest.spyOn(f.storage, 'listRecords').mockRejectedValue(new Error('down'));
    await advance(2000);
    expect([await burst(16), await steps(1), f.warned.filter((line) => line.includes('peers'))]).toEqual([1, [2], []]);
  });

  it.each([
    [0, 0],
    [1, 1],
    [2, 0],
  ])('a pool that joins %i others announces itself %i times', async (count, times) => {
    const heard: string[] = [];
    await start({}, () =>
      Promise.all([f.storage.onBroadcast('fleet', (text) => heard.push(text)), ...Array.from({ length: count }, () => addPeer())]),
    );
    await advance(2000);
    expect(heard).toEqual(Array(times).fill('joined'));
  });

  it('a lone pool takes turns as soon as a peer announces itself', async () => {
    await start({}, () => undefined);
    await addPeer();
    await f.storage.broadcast('fleet', 'joined');
    await turns(10);
    expect(await burst(16)).toBe(1);
  });
});

describe('a pool with peers', () => {
  it.each([
    [16, [1, 2, 4, 8, 16]],
    [100, [7, 14, 28, 56, 100]],
  ])('fills %i workers in the steps %j', async (workers, expected) => {
    await start({ workers });
    expect([await burst(200), ...(await steps(4))]).toEqual(expected);
  });

  it('pauses for longer if its peers find jobs only by polling', async () => {
    await start();
    jest.spyOn(f.storage, 'health').mockReturnValue({ ...f.storage.health(), missesBroadcasts: true });
    expect([await burst(16), ...(await steps(3))]).toEqual([1, 1, 1, 2]);
  });

  it('works off a backlog without a pause, and shares the next burst again', async () => {
    await start();
    await burst(100);
    for (let n = 1; n <= 100; n++) (await f.entry(n)).resolve();
    expect(f.mostBusy).toBe(16);
    await advance(100);
    await advance(1);
    expect(await burst(16)).toBe(101);
  });

  it.each([
    [99, 5],
    [100, 1],
  ])('takes, %i ms after four jobs have finished, %i at once', async (ms, jobs) => {
    await start();
    await burst(4);
    await steps(5);
    for (const entry of f.entries) entry.resolve();
    await advance(ms);
    expect((await burst(16)) - 4).toBe(jobs);
  });

  it.each([
    [0, 0],
    [1, 5],
    [4, 10],
  ])('reacts to a notification with %i running jobs after %i ms', async (jobs, ms) => {
    await start();
    await burst(jobs);
    await steps(5);
    expect(await delayOfPoll()).toBe(ms);
  });

  it.each([
    [4, 20],
    [80, 250],
  ])('rests after a lost race among %i peers for about %i ms', async (count, ms) => {
    await start({ random: () => 0.5 }, () => Promise.all(Array.from({ length: count }, () => addPeer())));
    expect([await delayOfPoll(), await delayOfPoll()]).toEqual([0, ms]);
    await advance(ms);
    expect(await delayOfPoll()).toBe(0);
  });

  it('takes turns with peers that have more types, but rests only for the others', async () => {
    const types = (i: number) => (i < 4 ? ['job'] : ['job', 'more']);
    await start({ random: () => 0.5 }, () => Promise.all(Array.from({ length: 80 }, (_, i) => addPeer({ types: types(i) }))));
    expect([await delayOfPoll(), await delayOfPoll()]).toEqual([0, 20]);
  });

  it.each([
    [1, ['job'], 32],
    [7, ['job'], 5],
    [80, ['job'], 1],
    [80, ['job', 'more'], 100],
  ])('next to %i peers with the types %j, lets a replacement follow %i of 100 notifications', async (count, types, polls) => {
    await start({}, () => Promise.all(Array.from({ length: count }, () => addPeer({ types }))));
    expect(await burst(1)).toBe(1);
    f.entries[0]!.resolve();
    await turns(10);
    const replacement = claims.findLast(({ waitMs }) => waitMs === 100)!;
    expect(Array.from({ length: 100 }, () => replacement[BEFORE_NEXT_POLL]!()).filter(Boolean)).toHaveLength(polls);
  });

  it('continues its steps after claims have failed', async () => {
    await start();
    await burst(16);
    f.storage.fail('claim', new OrchdError('storage_unavailable', 'down'));
    expect(await steps(2)).toEqual([1, 1]);
    f.storage.heal('claim');
    await advance(1000);
    expect((await steps(4)).at(-1)).toBe(16);
  });

  it('does not spin on a storage without long polls', async () => {
    await start();
    await burst(1);
    const claim = jest.spyOn(f.storage, 'claim').mockResolvedValue([]);
    f.entries[0]!.resolve();
    await turns(50);
    expect(claim).toHaveBeenCalledTimes(2);
  });

  it.each<[string, () => unknown]>([
    ['a shutdown', () => f.pool.drain()],
    ['a drain of the queue', () => void f.pool.drain('default')],
    ['a change of settings', () => f.pool.setWorkers('default', 8)],
    ['a finished job', () => f.entries[0]!.resolve()],
  ])('stops waiting for its turn at %s, and leaves no timer', async (_, act) => {
    await start();
    await burst(1);
    await steps(1);
    const turn = claims.at(-1)![BEFORE_NEXT_POLL]!();
    act();
    await turn;
    f.entries[0]!.resolve();
    await f.pool.finish();
    expect(timers.size).toBe(0);
  });
});

describe('no turns are taken', () => {
  it('in a queue with a rate, while another queue of the pool takes them', async () => {
    const queues = { default: { workers: 16, rate: RATE }, mail: { workers: 16 } };
    await start({ queues }, () => addPeer({ queues }));
    expect([await burst(16), await burst(16, { queue: 'mail' })]).toEqual([16, 17]);
  });

  it('with a handler that has a group rate', async () => {
    await start({}, addPeer, { groupRate: RATE, groupLimit: 16 });
    expect(claims.map(({ limit }) => limit)).toEqual([16]);
  });

  it('with a batch handler', async () => {
    await start();
    f.registry.register('more', { handleBatch: () => undefined }, { batch: { size: 10, waitMs: 10 } });
    await turns(10);
    expect(await burst(16)).toBe(16);
  });

  it("after a job that carries its group's rate", async () => {
    await start();
    await burst(1, { group: { key: 'a', limit: 1, rate: RATE } });
    expect(await burst(15)).toBe(16);
  });

  it('with a supplied clock', async () => {
    await start({ clock: { ...realClock } });
    expect(await burst(16)).toBe(16);
  });
});
