import { MemoryStorageAdapter } from './adapters/memory/memory.adapter.js';
import { createStorage } from './storage.factory.js';

it('changes many jobs on an adapter that has none of the methods that the contract has gained since 2.0.0', async () => {
  const adapter = Object.assign(new MemoryStorageAdapter(), { overrideGroup: undefined, changeJobs: undefined });
  const storage = await createStorage({ adapter });
  await storage.open();
  await storage.enqueue([{ id: 'a', queue: 'default', type: 'mail', payload: '{}' }]);
  expect(await storage.changeJobs(['a', 'missing'], { method: 'cancel' })).toMatchObject([true, { code: 'not_found' }]);
  expect(await storage.get('a')).toMatchObject({ state: 'cancelled' });
  await storage.close();
});
