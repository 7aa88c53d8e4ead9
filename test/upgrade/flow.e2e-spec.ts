// The last release must keep the ranks, kept slots and overrides that this version has written to a data directory.
import { afterEach, expect, it } from '@jest/globals';
import * as current from 'orchd/storage';
import type { StorageAdapter } from 'orchd/storage';
import { describeWith, ServiceFixture } from '../harness/index.js';
import { HISTORY, importRelease, LAST_RELEASE } from '../harness/releases.js';

const JOB = { queue: 'default', type: 'noop', payload: '{}' };
const CLAIM = { queue: 'default', limit: 10, owner: 'test', leaseMs: 600_000 };
const GROUP = { key: 'acme', limit: 2 };

describeWith([HISTORY], `a data directory and ${LAST_RELEASE}`, () => {
  const storages: StorageAdapter[] = [];
  // Hooks run in the order of their definition, and the storages must close before the fixture deletes their directory.
  afterEach(async () => {
    for (const storage of storages.splice(0).reverse()) await storage.close();
  });
  const orchd = new ServiceFixture();

  async function open(version: 'old' | 'new', dataDir: string): Promise<StorageAdapter> {
    const storage = await (version === 'old' ? await importRelease() : current).createStorage({ storage: 'wal', dataDir });
    storages.push(storage);
    await storage.open();
    return storage;
  }

  it('delivers the jobs that have a rank first after a rollback', async () => {
    const dataDir = orchd.folder();
    const upgraded = await open('new', dataDir);
    const group = { ...GROUP, keepSlot: false };
    await upgraded.enqueue([{ ...JOB, id: 'signalled' }, ...['parent', 'other', 'parked'].map((id) => ({ ...JOB, id, group }))]);
    const [signalled, lease, other] = await upgraded.claim(CLAIM);
    await upgraded.enqueue([{ ...JOB, id: 'new' }]);
    const children = [
      { ...JOB, id: 'plain', parent: 'parent' },
      { ...JOB, id: 'grouped', parent: 'parent', group },
    ];
    await upgraded.enqueue(children, { lease });
    await upgraded.release(signalled!, { forSignal: { name: 'go', seen: 0 } });
    await upgraded.signal('signalled', 'go', '');
    // The write-ahead log stores an update in the way that it stores a job during compaction.
    await upgraded.updateJob('signalled', { payload: '1' });
    await upgraded.pauseGroup('default', 'acme');
    for (const job of [lease!, other!]) await upgraded.ack(job);
    await upgraded.close();

    const old = await open('old', dataDir);
    await old.resumeGroup('default', 'acme');
    expect((await old.claim(CLAIM)).map(({ id }) => id)).toEqual(['signalled', 'plain', 'new', 'grouped', 'parked']);
  });

  it('applies keepSlot and an override after a rollback', async () => {
    const dataDir = orchd.folder();
    const upgraded = await open('new', dataDir);
    await upgraded.overrideGroup('default', 'acme', { limit: 1 });
    await upgraded.enqueue(['kept', 'next'].map((id) => ({ ...JOB, id, group: { key: 'acme', limit: 2, keepSlot: true } })));
    await upgraded.close();
    expect(await (await open('old', dataDir)).claim(CLAIM)).toMatchObject([{ id: 'kept', group: { keepSlot: true } }]);
  });
});
