import { expect, it, jest } from '@jest/globals';
import { join } from 'node:path';
import { describePlaces } from '../../libs/storage/src/moving/places.fixture.js';
import { InstalledApp } from '../harness/installed-app.js';

// This test packs the package and compiles an application.
jest.setTimeout(900_000);

describePlaces('examples/nest-app, installed from the tarball', (places) => {
  it('moves a waiting workflow from the WAL to Redis, to PostgreSQL and to a new WAL', async () => {
    const app = new InstalledApp();
    try {
      await app.install('examples/nest-app');
      await app.build('--noCheck'); // packages.e2e-spec.ts checks the types.
      const env = {
        ORCHD_STORAGE: 'wal',
        ORCHD_DATA_DIR: 'data',
        ORCHD_REDIS_URL: places.redis.url,
        ORCHD_POSTGRES_URL: places.postgres.url(),
      };
      const job = async (...args: string[]): Promise<Record<string, unknown>> => {
        const output = await app.run(['dist/main.js', ...args], env);
        expect(output).not.toContain('orchd migrate');
        return JSON.parse(/^\{.*/m.exec(output)![0]) as Record<string, unknown>;
      };
      const waiting = await job('sign-up', 'ada@example.org');
      expect(waiting).toMatchObject({ waitsFor: 'signal' });

      for (const [from, to, settings] of [
        ['wal:data', 'redis:', { ORCHD_STORAGE: 'redis' }],
        ['redis:', 'postgres:', { ORCHD_STORAGE: 'postgres' }],
        ['postgres:', 'wal:new-data', { ORCHD_STORAGE: 'wal', ORCHD_DATA_DIR: 'new-data' }],
      ] as const) {
        expect(await app.run([join(app.orchd, 'dist/service/main.js'), 'migrate', '--from', from, '--to', to], env)).toContain('1 moved');
        await expect(job('show', waiting.id as string)).rejects.toThrow('is marked MIGRATED');
        Object.assign(env, settings);
        expect(await job('show', waiting.id as string)).toEqual(waiting);
      }
      expect(await job('confirm', waiting.id as string)).toMatchObject({ state: 'done', log: ['asking for a confirmation'] });
    } finally {
      app.remove();
    }
  });
});
