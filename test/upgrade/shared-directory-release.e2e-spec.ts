import { expect, it } from '@jest/globals';
import { join } from 'node:path';
import type { WalStorageAdapter } from '../../libs/storage/src/adapters/wal/index.js';
import { nodeFileSystem } from '../../libs/storage/src/adapters/wal/log/disk/node-file-system.js';
import { SharedDirectoryAdapter } from '../../libs/storage/src/adapters/wal/sharing/shared-directory.adapter.js';
import { describeWith, eventually, ServiceFixture } from '../harness/index.js';
import { extractRelease, historyUpTo } from '../harness/releases.js';

const RELEASE = '0.2.0';
const JOB = { queue: 'q', type: 't', payload: '1' };
const CLAIM = { queue: 'q', limit: 1, owner: 'spec', leaseMs: 60_000 };
const orchd = new ServiceFixture();

async function releasedAdapter(): Promise<typeof WalStorageAdapter> {
  const directory = orchd.folder();
  extractRelease(RELEASE, directory);
  const path = join(directory, 'libs/storage/src/adapters/wal/index.ts');
  return ((await import(path)) as { WalStorageAdapter: typeof WalStorageAdapter }).WalStorageAdapter;
}

describeWith([historyUpTo(RELEASE)], 'version 0.2.0 that wins the lock of a shared directory', () => {
  it("requeues a client's job, and the client continues with a lost lease once that version has stopped", async () => {
    const options = { dir: orchd.folder(), segmentBytes: 65_536 };
    let mayLock = false;
    const fs: typeof nodeFileSystem = {
      ...nodeFileSystem,
      openLocked: async (...args) => (mayLock ? nodeFileSystem.openLocked(...args) : undefined),
    };
    const old = new (await releasedAdapter())(options);
    const [owner, client] = [new SharedDirectoryAdapter(options), new SharedDirectoryAdapter({ ...options, fs })];
    try {
      await owner.open();
      await client.open();
      await client.enqueue([JOB]);
      const [job] = await client.claim(CLAIM);
      await owner.close();
      await old.open();
      mayLock = true;
      await eventually('the client to report the new owner', () => client.health().reason?.includes(`pid ${process.pid}`));
      const lateAck = client.ack(job!, '"client"').catch((error: unknown) => error);

      const [again] = await old.claim(CLAIM);
      expect(again).toMatchObject({ id: job!.id, requeues: 1 });
      await old.ack(again!, '"old"');
      await old.close();
      expect(await lateAck).toMatchObject({ code: 'lease_lost' });
      expect(await client.get(job!.id)).toMatchObject({ state: 'done', result: '"old"' });
    } finally {
      await Promise.all([owner, client, old].map((adapter) => adapter.close()));
    }
  });
});
