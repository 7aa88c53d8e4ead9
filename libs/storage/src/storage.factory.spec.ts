import { StorageAdapter } from './contract/index.js';
import { createStorage } from './storage.factory.js';

it('gives an adapter that extends an older copy of the contract the defaults of what came later', async () => {
  const ready = { queue: 'mail', type: 'send', state: 'ready', runAt: 7 };
  class OlderAdapter {
    readonly capabilities = { kind: 'older' };
    call = <T>(action: () => T): T => action();
    doList = async ({ state }: { state: string }) => ({ jobs: state === 'ready' ? [ready] : [], nextCursor: null });
    counts = async () => 'its own';
  }
  const storage = await createStorage({ adapter: new OlderAdapter() as unknown as StorageAdapter });
  expect(storage).not.toBeInstanceOf(StorageAdapter);
  expect(await storage.backlog()).toEqual([{ queue: 'mail', type: 'send', ready: 1, oldestAt: 7, hasMore: false }]);
  expect(await storage.schedules()).toEqual([]);
  await expect(storage.promote('one')).rejects.toMatchObject({ code: 'invalid_argument' });
  expect(await storage.counts()).toBe('its own');
});
