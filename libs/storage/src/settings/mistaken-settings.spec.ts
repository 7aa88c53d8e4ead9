import { jest } from '@jest/globals';
import { MemoryStorageAdapter } from '../adapters/memory/index.js';
import { migrate, migratePostgres } from '../migration.js';
import { createStorage } from '../storage.factory.js';
import type { StorageSettings } from './storage.settings.js';

const URL = 'postgres://me:s3cret@127.0.0.1:1/app';
const adapter = new MemoryStorageAdapter();

function setVariables(variables: NodeJS.ProcessEnv): void {
  jest.replaceProperty(process, 'env', variables);
}

afterEach(() => jest.restoreAllMocks());

describe('createStorage', () => {
  it.each<[object, NodeJS.ProcessEnv, RegExp]>([
    [{}, { ORCHD_STORGE: 'redis' }, /^ORCHD_STORGE: .*resembles ORCHD_STORAGE,/],
    [{ storage: 'postgres' }, { ORCHD_POSTGRES_URI: URL }, /^ORCHD_POSTGRES_URI: (?!.*s3cret)/],
    [{}, { ORCHD_REDIS_PORT: '6380' }, /^ORCHD_REDIS_PORT: .*Put the port in ORCHD_REDIS_URL/],
    [{}, { ORCHD_ENCRYPTION_KEY: 'key' }, /^ORCHD_ENCRYPTION_KEY: .*ORCHD_ENCRYPTION_KEYS/],
    [{ adapter, encryptionKeys: [] }, { ORCHD_ENCRYPTION_KEY_FILE: 'key' }, /^ORCHD_ENCRYPTION_KEY_FILE: /],
    [{ adapter, encryptionKey: 'key' }, {}, /^encryptionKey: is not an option/],
    [{}, { ORCHD_POSTGRES_URL: URL }, /^ORCHD_POSTGRES_URL: (?!.*s3cret).*no storage is selected/],
    [{}, { ORCHD_REMOTE_URL_FILE: '/run/secrets/url' }, /^ORCHD_REMOTE_URL_FILE: .*no storage is selected/],
    [{ dataDir: 'jobs', postgresUrl: URL }, {}, /^postgresUrl: .*no storage is selected/],
  ])('rejects a setting that would be ignored (case %#)', async (settings, variables, expected) => {
    setVariables(variables);
    await expect(createStorage(settings)).rejects.toThrow(expected);
  });

  it.each<[StorageSettings, NodeJS.ProcessEnv]>([
    [{}, { ORCHD_STORAGE: 'wal', ORCHD_POSTGRES_URL: URL }],
    [{}, { ORCHD_POSTGRES_URL: '', ORCHD_STORGE: '', ORCHD_HOME: '/app', ORCHD_REDIS_PORT: 'tcp://10.0.0.1:6379' }],
    [{ dataDir: 'jobs', redisUrl: undefined, postgresUrl: URL }, {}],
    [{ encryptionKeys: ['none'] }, { ORCHD_ENCRYPTION_KEY: 'key' }],
    [{ adapter }, { ORCHD_STORGE: 'redis', ORCHD_POSTGRES_URL: URL }],
  ])('accepts settings that leave no doubt (case %#)', async (settings, variables) => {
    setVariables(variables);
    await expect(createStorage(settings)).resolves.toBeDefined();
  });
});

it('a migration rejects a URL without its storage, and a misspelled variable', async () => {
  setVariables({});
  await expect(migrate({ from: 'jobs', to: { postgresUrl: URL } })).rejects.toThrow('no storage is selected');
  await expect(migrate({ from: { postgresUrl: URL }, to: { storage: 'wal' } })).rejects.toThrow('no storage is selected');
  setVariables({ ORCHD_POSTGRES_SHEMA: 'jobs' });
  await expect(migrate({ from: 'jobs', to: { storage: 'postgres', postgresUrl: URL } })).rejects.toThrow(/^ORCHD_POSTGRES_SHEMA: /);
  await expect(migratePostgres({ postgresUrl: URL })).rejects.toThrow(/^ORCHD_POSTGRES_SHEMA: /);
});
