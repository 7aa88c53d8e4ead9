import { jest } from '@jest/globals';
import { OrchdError, systemClock } from '@orchd/storage/core';
import { silentLog } from '../logging/log.js';
import { PoolFixture, turns, until } from '../worker-pool/pool.fixture.js';
import { RemoteWorkers } from './remote-workers.js';

const LEASE_MS = 600_000;
const DOWN = new OrchdError('storage_unavailable', 'no connection');

describe.each([undefined, 'first'])('A service that answers a claim with the key %s', (key) => {
  let f: PoolFixture;
  let workers: RemoteWorkers;

  beforeEach(async () => {
    f = await PoolFixture.create();
    f.storage.share();
    jest.spyOn(systemClock, 'monoMs').mockImplementation(() => f.clock.monoMs());
    jest.spyOn(systemClock, 'wallMs').mockImplementation(() => f.clock.wallMs());
    jest.spyOn(systemClock, 'setTimer').mockImplementation((ms, callback) => f.clock.setTimer(ms, callback));
    workers = new RemoteWorkers(f.storage, f.registry, f.queue, f.pool, { log: silentLog });
    for (const id of ['a', 'b', 'c']) await f.enqueueRaw({ id });
  });
  afterEach(async () => {
    await workers.stop();
    await f.close();
    jest.restoreAllMocks();
  });

  /** `meanwhile` runs between the storage's claim and its answer. */
  async function claim(meanwhile: () => unknown): Promise<string[]> {
    const send = f.storage.claim.bind(f.storage);
    jest.spyOn(f.storage, 'claim').mockImplementationOnce((request) => send(request).finally(meanwhile));
    const { signal } = new AbortController();
    return (await workers.claim({ queue: 'default', limit: 3, waitMs: 0, leaseMs: LEASE_MS, key, signal })).map(({ id }) => id);
  }

  it('leaves out the jobs that have finished or were cancelled while it was frozen', async () => {
    const ids = await claim(async () => {
      await f.storage.ack(await f.record('a'), null);
      await f.queue.cancel('b');
      f.clock.stall(LEASE_MS);
    });
    expect(ids).toEqual(['c']);
    expect(f.storage.calls.extend).toBe(1);
    await f.inState('b', 'cancelled');
  });

  it('releases the jobs if it cannot renew their leases, even through an outage', async () => {
    f.storage.fail('extend', DOWN);
    f.storage.fail('release', DOWN);
    expect(await claim(() => f.clock.stall(LEASE_MS * 0.6))).toEqual([]);
    f.storage.heal('release');
    f.clock.advance(1000);
    expect(await f.inState('a', 'ready')).toMatchObject({ requeues: 0, releases: 1 });
  });

  it('releases the jobs if an adapter throws instead of rejecting', async () => {
    const fail = () => {
      throw DOWN;
    };
    jest.spyOn(f.storage, 'extend').mockImplementationOnce(fail);
    jest.spyOn(f.storage, 'release').mockImplementationOnce(fail);
    expect(await claim(() => f.clock.stall(LEASE_MS * 0.6))).toEqual([]);
    f.clock.advance(1000);
    expect(await f.inState('a', 'ready')).toMatchObject({ requeues: 0, releases: 1 });
  });

  it('releases the jobs before their leases expire if the renewal is not answered', async () => {
    f.storage.hang('extend');
    const ids = claim(() => {
      f.clock.stall(LEASE_MS * 0.6);
      f.clock.jumpWall(LEASE_MS * 0.6);
    });
    await until(() => f.storage.calls.extend === 1, 'the renewal');
    f.clock.advance(LEASE_MS * 0.3);
    await turns();
    expect(await f.record('a')).toMatchObject({ state: 'ready', requeues: 0, releases: 1 });
    expect(await ids).toEqual([]);
  });

  it('renews nothing if it has only waited', async () => {
    expect(await claim(() => f.clock.advance(LEASE_MS * 0.9))).toEqual(['a', 'b', 'c']);
    expect(f.storage.calls.extend).toBe(0);
  });
});
