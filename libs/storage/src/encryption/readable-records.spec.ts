import { MemoryStorageAdapter } from '../adapters/memory/index.js';
import { createStorage } from '../storage.factory.js';
import { KEY_A } from './keys.fixture.js';

const text = '{"workers":2}';

it.each<[string, unknown]>([
  ['queue-settings', text],
  ['queue-retention', text],
  ['global-retention', text],
  ['paused-schedule', text],
  ['process', expect.stringMatching(/^enc1/)],
])('stores a record of the kind %s as plain text only if it must outlive its key', async (kind, stored) => {
  const adapter = new MemoryStorageAdapter();
  const storage = await createStorage({ adapter, encryptionKeys: [KEY_A] });
  await storage.open();
  await storage.changeRecord({ kind, name: 'mail', text });
  const records = [await storage.listRecords(kind), await adapter.listRecords(kind)];
  await storage.close();
  expect(records).toMatchObject([[{ text }], [{ text: stored }]]);
});
