import { migrate, type PlaceSettings } from '../migration.js';
import type { StorageAdapter } from '../contract/index.js';
import { describePlaces, KINDS } from './places.fixture.js';

const HOUR_MS = 3_600_000;
const JOB = { queue: 'default', type: 't', payload: '{}' };
const CLAIM = { queue: 'default', owner: 'spec', leaseMs: 600_000, limit: 1000 };
const FAULT = new Error('the process was killed here');

const claimIds = async (storage: StorageAdapter): Promise<string[]> => (await storage.claim(CLAIM)).map(({ id }) => id);

describePlaces('Moving workflows in progress', (places) => {
  /** A parent keeps the only slot. So many jobs wait for it that the parent is not imported in the same call as the first of them. */
  async function withWaitingParent(from: PlaceSettings): Promise<PlaceSettings> {
    const group = { key: 'acme', limit: 1, keepSlot: true, rate: { jobs: 2, perMs: 24 * HOUR_MS } };
    await places.use(from, async (storage) => {
      await storage.enqueue(Array.from({ length: 300 }, (_, i) => ({ ...JOB, id: `job-${i}`, group })));
      const [lease] = await storage.claim(CLAIM);
      await storage.enqueue([{ ...JOB, queue: 'children', parent: 'job-0' }], { lease });
      await storage.release(lease!, { forChildren: true });
    });
    return from;
  }

  it.each(KINDS)('wakes a job that waits for other jobs on %s early, because the move makes that a wait for children', async (kind) => {
    const [from, to] = [places.empty(kind), places.empty(kind)];
    await places.use(from, async (storage) => {
      await storage.enqueue([{ ...JOB, id: 'waiting', group: { key: 'acme', limit: 1 } }]);
      await storage.release((await storage.claim(CLAIM))[0]!, { inMs: HOUR_MS, forOthers: true });
    });
    await migrate({ from, to });
    expect(await places.use(to, claimIds)).toEqual(['waiting']);
  });

  it.each(KINDS)("gives no other job a waiting parent's slot on %s, even if the move is interrupted", async (kind) => {
    const [from, to] = [await withWaitingParent(places.empty(kind)), places.empty(kind)];
    const interrupt = (): never => {
      throw FAULT;
    };
    await expect(migrate({ from, to, onProgress: interrupt })).rejects.toBe(FAULT);
    await migrate({ from, to });
    const target = await places.open(to);
    expect((await target.groups('default')).groups).toMatchObject([{ waiting: 299, slots: 1, hold: null }]);
    await target.ack((await target.claim({ ...CLAIM, queue: 'children' }))[0]!);
    const [parent] = await target.claim(CLAIM);
    expect(parent).toMatchObject({ id: 'job-0', group: { keepSlot: true } });
    await target.ack(parent!);
    // The parent's first start still counts toward the rate.
    expect((await target.groups('default')).groups).toMatchObject([{ waiting: 299, hold: { reason: 'rate' } }]);
  });

  it.each(KINDS)('keeps the group of such a parent paused on %s', async (kind) => {
    const [from, to] = [await withWaitingParent(places.empty('wal')), places.empty(kind)];
    await places.use(from, (storage) =>
      storage.overrideGroup('default', 'acme', { limit: 5 }).then(() => storage.pauseGroup('default', 'acme')),
    );
    const before = await places.use(from, (storage) => storage.groups('default'));
    await migrate({ from, to });
    expect(await places.use(to, (storage) => storage.groups('default'))).toMatchObject({
      groups: [{ ...before.groups[0], hold: { reason: 'paused' } }],
    });
  });

  it.each(KINDS)("moves overrides to %s, but does not replace the target's own", async (kind) => {
    const [from, to] = [places.empty(kind), places.empty(kind)];
    await places.use(from, async (storage) => {
      await storage.overrideGroup('default', 'idle', { rate: null });
      await storage.overrideGroup('default', 'taken', { limit: 3 });
      await storage.overrideGroup('default', 'rated', { limit: 5, rate: { jobs: 1, perMs: HOUR_MS } });
      await storage.enqueue(['a', 'b'].map((id) => ({ ...JOB, id, group: { key: 'rated', limit: 1 } })));
    });
    await places.use(to, (storage) => storage.overrideGroup('default', 'taken', { limit: 4 }));
    const warnings: object[] = [];
    const warn = (message: string, details: object): void => {
      if (message.includes('override')) warnings.push(details);
    };
    await migrate({ from, to, warn });
    const target = await places.open(to);
    expect((await target.groups('default')).groups).toMatchObject([
      { key: 'rated', hold: { reason: 'rate' }, override: { limit: 5, rate: { jobs: 1, perMs: HOUR_MS } } },
      { key: 'idle', override: { rate: null } },
      { key: 'taken', override: { limit: 4 } },
    ]);
    expect([await claimIds(target), warnings]).toEqual([['a'], [{ queue: 'default', group: 'taken' }]]);
  });

  it.each(KINDS)('keeps the order that ranks have made on %s', async (kind) => {
    const [from, to] = [places.empty(kind), places.empty(kind)];
    await places.use(from, async (storage) => {
      await storage.enqueue(['signalled', 'parent'].map((id) => ({ ...JOB, id })));
      const [signalled, lease] = await storage.claim(CLAIM);
      await storage.enqueue([{ ...JOB, id: 'a-new' }]);
      await storage.enqueue([{ ...JOB, id: 'child', parent: 'parent' }], { lease });
      await storage.release(lease!, { forChildren: true });
      await storage.signal('signalled', 'go', '');
      await storage.release(signalled!, { forSignal: { name: 'go', seen: 0 } });
    });
    await migrate({ from, to });
    expect(await places.use(to, claimIds)).toEqual(['signalled', 'child', 'a-new']);
  });
});
