import { jest } from '@jest/globals';
import { MemoryStorageAdapter } from '../adapters/memory/index.js';
import type { StorageSettings } from '../settings/storage.settings.js';
import { createStorage } from '../storage.factory.js';
import { KEY_RECORDS } from './ciphertext.js';
import { KEY_A } from './keys.fixture.js';

const adapters: MemoryStorageAdapter[] = [];
afterEach(() => Promise.all(adapters.map((adapter) => adapter.close())));

/** Opens a storage that has one record of keys. It passes through the factory once for each of the settings. */
async function open(settings: StorageSettings[] = [{}], { kind = 'custom', name = 'since' } = {}) {
  const adapter = new MemoryStorageAdapter();
  adapters.push(Object.assign(adapter, { capabilities: { ...adapter.capabilities, kind } }));
  const warn = jest.fn();
  for (const each of settings) await createStorage({ adapter, warn, ...each });
  const read = jest.spyOn(adapter, 'listRecords');
  await adapter.open();
  await adapter.changeRecord({ kind: KEY_RECORDS, name, text: '1' });
  return { adapter, warn, read };
}

it('warns once, and only if the key setting is absent and the storage has been encrypted', async () => {
  const [closed, down, failing, forgotten] = [await open(), await open(), await open(), await open([{}, {}])];
  await closed.adapter.close();
  jest.spyOn(down.adapter, 'health').mockReturnValue({ ...down.adapter.health(), writable: false });
  failing.read.mockRejectedValue(new Error('permission denied'));
  const neverEncrypted = await open([{}], { name: 'a-key-id' });
  const unread = [closed, down];
  for (const encryptionKeys of [[], ['none'], [KEY_A]]) unread.push(await open([{}, { encryptionKeys }]));
  for (const kind of ['memory', 'remote']) unread.push(await open([{}], { kind }));

  // Timers fire in order, so this warning follows all other checks.
  await new Promise((warn) => void open([{ warn }]));
  expect(forgotten.warn.mock.calls).toEqual([[expect.stringContaining('stores plain text'), {}]]);
  for (const { read } of unread) expect(read).not.toHaveBeenCalled();
  for (const { warn } of [failing, neverEncrypted]) expect(warn).not.toHaveBeenCalled();
});
