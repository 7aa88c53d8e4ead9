import { resolve } from 'node:path';
import { storageLocation } from './storage-location.js';
import type { StorageSettings } from './storage.settings.js';

it.each<[StorageSettings, string | null]>([
  [{ storage: 'memory' }, null],
  [{ storage: 'wal', dataDir: 'jobs', lockWaitMs: 0 }, resolve('jobs')],
  [{ storage: 'remote', remoteUrl: 'http://orchd:8080', remoteToken: 'a-secret-of-some-length' }, 'http://orchd:8080'],
  [{ storage: 'redis', redisUrl: 'rediss://me:s?e@cret@cache/2?token=se cret', redisPrefix: 'shop' }, 'rediss://cache/2 (prefix shop)'],
  [
    { storage: 'postgres', postgresUrl: 'postgres://me:secret@db/app?sslpassword=secret', postgresSchema: 'jobs' },
    'postgres://db/app (schema jobs)',
  ],
])('describes the location of %j without secrets', (settings, expected) => {
  expect(storageLocation(settings)).toBe(expected);
});
