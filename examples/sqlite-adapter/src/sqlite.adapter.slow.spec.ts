import { cpSync, mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { describeStorageAdapter, ManualClock, type StorageFixture } from 'orchd/storage/testing';
import { SqliteStorageAdapter } from './sqlite.adapter.js';

function create(): StorageFixture {
  const folder = mkdtempSync(join(tmpdir(), 'orchd-sqlite-'));
  const clock = new ManualClock();
  const adapters: SqliteStorageAdapter[] = [];
  /** Syncing is off, because these tests never cut the power. */
  const on = (boot: number): SqliteStorageAdapter => {
    const adapter = new SqliteStorageAdapter({ path: join(folder, `${boot}.db`), sync: false, clock });
    adapters.push(adapter);
    return adapter;
  };
  let boot = 0;
  return {
    adapter: on(boot),
    advance: async (ms) => clock.advance(ms),
    jumpWall: async (ms) => clock.jumpWall(ms),
    async reopen() {
      await adapters.at(-1)!.close();
      const adapter = on(boot);
      await adapter.open();
      return adapter;
    },
    /** Copies the files as they are now. The old adapter then closes the originals, which are never read again. */
    async crash() {
      const dead = adapters.at(-1)!;
      for (const suffix of ['', '-journal']) cpSync(join(folder, `${boot}.db${suffix}`), join(folder, `${boot + 1}.db${suffix}`));
      await dead.close();
      const adapter = on(++boot);
      await adapter.open();
      return adapter;
    },
    async dispose() {
      await Promise.all(adapters.map((adapter) => adapter.close()));
      rmSync(folder, { recursive: true });
    },
  };
}

// The random walks take most of the kit's time, so an ordinary run uses one seed for each.
const seeds = process.env.ORCHD_TEST_TIER === 'full' ? undefined : 1;

describeStorageAdapter('SqliteStorageAdapter', { create, seeds, sample: new SqliteStorageAdapter({ path: 'never-opened.db' }) });
