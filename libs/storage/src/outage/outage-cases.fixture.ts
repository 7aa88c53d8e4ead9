import { setTimeout } from 'node:timers/promises';
import { systemClock, type Clock, type NewJob, type StorageAdapter } from '../contract/index.js';

export interface OutageSetup {
  /** Opens an adapter that is closed after the test. */
  open(options: { readonly outageWaitMs: number; readonly clock?: Clock }): Promise<StorageAdapter>;
  stopServer(): Promise<void>;
  startServer(): Promise<void>;
  /** Makes the existing connections discard all traffic without closing them. */
  silenceConnections(): void;
}

/** This exceeds the timeout of a test. */
const FOR_EVER_MS = 3_600_000;
const SHORT_LEASE_MS = 50;
const JOB = { queue: 'outage', type: 'noop', payload: '{}' };

/** The tests of `outageWaitMs`, which every adapter with an `OutageGate` must pass. */
export function itWaitsForItsServer(setup: OutageSetup): void {
  /** Resolves when all the adapters have noticed. Until then, a write can be sent and fail with `outcome_unknown`. */
  async function stopServerOf(...adapters: StorageAdapter[]): Promise<void> {
    await setup.stopServer();
    for (const adapter of adapters) while ((await adapter.checkHealth()).writable) await setTimeout(10);
  }

  it('executes the calls that were made during a restart, in their order', async () => {
    const adapter = await setup.open({ outageWaitMs: FOR_EVER_MS });
    await adapter.enqueue([{ ...JOB, id: 'held' }]);
    const [held] = await adapter.claim({ queue: 'outage', limit: 1, owner: 'spec', leaseMs: FOR_EVER_MS });
    await stopServerOf(adapter);
    const edit = (n: number): NewJob => ({
      ...JOB,
      payload: String(n),
      delayMs: FOR_EVER_MS,
      unique: { key: 'page', until: 'started', replace: { maxDelayMs: FOR_EVER_MS } },
    });
    const calls = Promise.all([
      adapter.ack(held!),
      adapter.enqueue([{ ...JOB, id: 'changed' }]),
      ...Array.from({ length: 20 }, (_, n) => [
        adapter.enqueue(n % 5 === 3 ? [edit(n), { ...JOB, id: `other-${n}` }] : [edit(n)]),
        adapter.updateJob('changed', { payload: String(n) }),
        n % 2 === 0 ? adapter.pause('outage') : adapter.resume('outage'),
      ]).flat(),
      adapter.cancel('changed'),
    ]);
    const read = adapter.get('changed');
    await expect(adapter.counts()).rejects.toMatchObject({ code: 'storage_unavailable' });
    await expect(adapter.enqueue([{ ...JOB, queue: '' }])).rejects.toMatchObject({ code: 'invalid_argument' });
    await setup.startServer();
    await calls;
    expect(await read).toMatchObject({ state: 'cancelled', payload: '19' });
    expect(await adapter.getByKey('noop', 'page')).toMatchObject({ payload: '19' });
    expect(await adapter.get('held')).toMatchObject({ state: 'done' });
    expect(await adapter.queues()).toMatchObject([{ queue: 'outage', paused: false, ready: 4 }]);
  });

  it('counts a requeue for a running job if the outage is longer than its lease', async () => {
    const adapter = await setup.open({ outageWaitMs: 0 });
    await adapter.enqueue([{ ...JOB, id: 'running' }]);
    await adapter.claim({ queue: 'outage', limit: 1, owner: 'spec', leaseMs: SHORT_LEASE_MS });
    await stopServerOf(adapter);
    await setTimeout(3 * SHORT_LEASE_MS);
    await expect(adapter.reap(10)).rejects.toMatchObject({ code: 'storage_unavailable' });
    await setup.startServer();
    while (!(await adapter.checkHealth()).writable) await setTimeout(10);
    while ((await adapter.get('running'))!.state === 'active') await adapter.reap(10);
    expect(await adapter.get('running')).toMatchObject({ state: 'ready', requeues: 1, releases: 0 });
  });

  it('spares a lease that expired during a restart, if a reap with a grace precedes its renewal (R8)', async () => {
    const adapter = await setup.open({ outageWaitMs: 0 });
    const grace = { afterOpenMs: 0 };
    await adapter.enqueue([JOB]);
    await adapter.reap(10, grace);
    const [lease] = await adapter.claim({ queue: 'outage', limit: 1, owner: 'spec', leaseMs: SHORT_LEASE_MS });
    await stopServerOf(adapter);
    await setTimeout(3 * SHORT_LEASE_MS);
    await setup.startServer();
    while (!(await adapter.checkHealth()).writable) await setTimeout(10);
    expect(await adapter.reap(10, grace)).toBe(0);
    expect(await adapter.extend([{ lease: lease! }], FOR_EVER_MS)).toEqual(['held']);
  });

  it('never executes a call that was rejected because the outage was too long or the storage was closed', async () => {
    const [impatient, closed] = [await setup.open({ outageWaitMs: 300 }), await setup.open({ outageWaitMs: FOR_EVER_MS })];
    await stopServerOf(impatient, closed);
    const waiting = expect(closed.enqueue([JOB])).rejects.toMatchObject({ code: 'storage_unavailable' });
    await expect(impatient.enqueue([JOB])).rejects.toMatchObject({ code: 'storage_unavailable' });
    await closed.close();
    await waiting;
    await setup.startServer();
    while (!(await impatient.checkHealth()).writable) await setTimeout(10);
    await impatient.enqueue([{ ...JOB, id: 'accepted' }]);
    expect((await impatient.list()).jobs.map(({ id }) => id)).toEqual(['accepted']);
  });

  it('does not write to a connection that died silently while the process was suspended', async () => {
    let suspendedMs = 0;
    const clock = { ...systemClock, wallMs: () => Date.now() + suspendedMs };
    const adapter = await setup.open({ outageWaitMs: FOR_EVER_MS, clock });
    await adapter.enqueue([JOB]);
    setup.silenceConnections();
    suspendedMs = 60_000;
    await adapter.enqueue([JOB]);
    expect((await adapter.list()).jobs).toHaveLength(2);
  });
}
