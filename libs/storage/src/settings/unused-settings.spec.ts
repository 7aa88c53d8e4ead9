import { Test } from '@nestjs/testing';
import { MemoryStorageAdapter } from '../adapters/memory/index.js';
import { StorageModule } from '../storage.module.js';
import type { StorageSettings } from './storage.settings.js';
import { unusedSettingWarnings } from './unused-settings.js';

const URL = 'postgres://me:s3cret@db/app';

describe('storage settings that have no effect', () => {
  it.each<[StorageSettings, NodeJS.ProcessEnv, RegExp]>([
    [{}, { ORCHD_POSTGRES_URL: URL }, /^ORCHD_POSTGRES_URL has no effect: the storage is wal.*ORCHD_STORAGE=postgres$/],
    [{}, { ORCHD_REDIS_URL_FILE: '/run/secrets/url' }, /^ORCHD_REDIS_URL_FILE has no effect/],
    [{ storage: 'postgres' }, { ORCHD_POSTGRES_URL: URL, ORCHD_POSTGRES_URL_FILE: '/nowhere' }, /^ORCHD_POSTGRES_URL_FILE .*not exist/],
    [{ storage: 'redis', postgresUrl: URL }, {}, /^The option postgresUrl .*storage: 'postgres'$/],
    [{ dataDir: './jobs', postgresUrl: URL }, {}, /^The option postgresUrl /],
    [{ fsync: 'never' }, { ORCHD_STORAGE: 'postgres' }, /^The option fsync /],
    [{ storage: 'redis' }, { ORCHD_LOCK_WAIT: '5s' }, /^ORCHD_LOCK_WAIT /],
    [{ outageWaitMs: 5000 }, {}, /^The option outageWaitMs .*no server/],
    [{ storage: 'memory' }, { ORCHD_STORAGE: 'redis' }, /^ORCHD_STORAGE .*takes precedence$/],
    [{ adapter: new MemoryStorageAdapter(), lockWaitMs: 5 }, { ORCHD_STORAGE: 'redis' }, /^ORCHD_STORAGE .*adapter/],
  ])('are reported without their values (case %#)', (settings, env, expected) => {
    const warnings = unusedSettingWarnings(settings, env);
    expect(warnings).toEqual([expect.stringMatching(expected)]);
    expect(warnings.join()).not.toContain('s3cret');
  });

  it.each([undefined, 'wal', 'redis', 'postgres'] as const)('do not include the locations of a swappable storage (%s)', (storage) => {
    const settings = { storage, dataDir: './jobs', redisUrl: 'redis://cache', postgresUrl: URL, postgresSchema: 'jobs' };
    expect(unusedSettingWarnings(settings, { ORCHD_POSTGRES_URL: URL })).toEqual([]);
  });

  it('do not include settings that are used, empty, or copied from their variable', () => {
    const env = { ORCHD_STORAGE: 'Postgres', ORCHD_POSTGRES_URL: URL, ORCHD_POSTGRES_SCHEMA: 'jobs', ORCHD_REDIS_URL: '' };
    expect(unusedSettingWarnings({ storage: 'postgres', postgresUrl: URL, redisCa: '' }, env)).toEqual([]);
  });

  it.each([
    [undefined, true],
    [false, false],
  ])('are logged by StorageModule unless that is turned off (warnUnused: %s)', async (warnUnused, isLogged) => {
    const warnings: string[] = [];
    const storage = StorageModule.forRoot({
      storage: 'memory',
      postgresUrl: URL,
      warnUnused,
      warn: (text) => {
        warnings.push(text);
      },
    });
    await Test.createTestingModule({ imports: [storage] }).compile();
    expect(warnings.some((text) => text.includes('postgresUrl'))).toBe(isLogged);
  });
});
