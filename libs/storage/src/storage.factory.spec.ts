import { StorageAdapter } from './contract/index.js';
import { createStorage } from './storage.factory.js';

it.each([-1, 1.5, NaN])('rejects %d as outageWaitMs', async (outageWaitMs) => {
  await expect(createStorage({ storage: 'redis', outageWaitMs })).rejects.toMatchObject({ field: 'ORCHD_OUTAGE_WAIT_MS' });
});

it('adds the defaults of newer methods to an adapter that extends an older copy of the contract', async () => {
  const ready = { queue: 'mail', type: 'send', state: 'ready', runAt: 7 };
  class OlderAdapter {
    readonly capabilities = { kind: 'older' };
    call = <T>(action: () => T): T => action();
    doList = async ({ state }: { state: string }) => ({ jobs: state === 'ready' ? [ready] : [], nextCursor: null });
    counts = async () => 'its own';
    enqueue = async () => 'stored';
    claim = async () => 'claimed';
    ack = async () => undefined;
    release = async () => 'released';
  }
  const storage = await createStorage({ adapter: new OlderAdapter() as unknown as StorageAdapter });
  expect(storage).not.toBeInstanceOf(StorageAdapter);
  expect(await storage.backlog()).toEqual([{ queue: 'mail', type: 'send', ready: 1, oldestAt: 7, hasMore: false }]);
  expect(await storage.schedules()).toEqual([]);
  await expect(storage.promote('one')).rejects.toMatchObject({ code: 'invalid_argument' });
  expect(await storage.counts()).toBe('its own');

  const job = { queue: 'mail', type: 'send', payload: '' };
  const claim = { queue: 'mail', limit: 1, owner: 'test', leaseMs: 1 };
  const lease = { id: 'one', epoch: 1 };
  expect([await storage.enqueue([job]), await storage.claim(claim), await storage.release(lease)]).toEqual([
    'stored',
    'claimed',
    'released',
  ]);
  await expect(storage.enqueue([{ ...job, group: { key: 'a', limit: 1 } }])).rejects.toMatchObject({ field: 'group' });
  await expect(storage.claim({ ...claim, maxActive: 1 })).rejects.toMatchObject({ field: 'maxActive' });
  await expect(storage.release(lease, { forChildren: true })).rejects.toMatchObject({ field: 'forChildren' });
  await expect(storage.getByKey('send', 'a')).rejects.toMatchObject({ field: 'key' });
});
