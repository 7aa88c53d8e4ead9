import { afterAll, beforeAll, expect, it } from '@jest/globals';
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { WalStorageAdapter } from '../../libs/storage/src/adapters/wal/index.js';
import type { NewJob, StorageAdapter } from '../../libs/storage/src/contract/index.js';
import { describeWith } from '../harness/index.js';
import { extractRelease, historyUpTo } from '../harness/releases.js';

const RELEASE = '0.2.0';
const CLAIM = { queue: 'default', limit: 1, owner: 'spec', leaseMs: 60_000 };
const NEXT = { text: 'daily', dueAt: 1000 };

const job = (id: string, more: Partial<NewJob> = {}): NewJob => ({ id, queue: 'default', type: 'job', payload: '{}', ...more });

describeWith([historyUpTo(RELEASE)], 'version 0.2.0 on a log of this version', () => {
  let directory: string;
  let Released: typeof WalStorageAdapter;

  beforeAll(async () => {
    directory = mkdtempSync(join(tmpdir(), 'orchd-release-'));
    extractRelease(RELEASE, directory);
    const released = (await import(join(directory, 'libs/storage/src/adapters/wal/index.ts'))) as { WalStorageAdapter: typeof Released };
    Released = released.WalStorageAdapter;
  });

  afterAll(() => rmSync(directory, { recursive: true }));

  /** Resolves with an unopened adapter of the release, on a log to which this version has written. */
  async function releaseAfter(use: (current: StorageAdapter) => Promise<unknown>): Promise<StorageAdapter> {
    const options = { dir: mkdtempSync(join(directory, 'data-')), segmentBytes: 64 * 1024 };
    const current = new WalStorageAdapter(options);
    await current.open();
    await use(current).finally(() => current.close());
    return new Released(options);
  }

  it('reads deleted, updated and retried jobs, and ignores shared records', async () => {
    const old = await releaseAfter(async (current) => {
      await current.enqueue(['acked', 'deleted', 'retried', 'updated', 'urgent', 'waiting'].map((id) => job(id)));
      await current.ack((await current.claim(CLAIM))[0]!, null, { remove: true });
      await current.deleteJob('deleted');
      await current.cancel('retried');
      await current.redrive('retried');
      await current.updateJob('updated', { payload: '"new"', runAt: Date.now() + 3_600_000 });
      await current.updateJob('urgent', { priority: 9 });
      await current.changeRecord({ kind: 'queue-settings', name: 'default', text: '{}', durable: true });
      await current.changeSchedule({ name: 'plain', expected: null, next: NEXT });
    });
    await old.open();
    try {
      expect(await old.get('updated')).toMatchObject({ state: 'delayed', payload: '"new"' });
      expect((await old.claim({ ...CLAIM, limit: 10 })).map(({ id }) => id)).toEqual(['urgent', 'waiting', 'retried']);
      expect((await old.list()).jobs).toHaveLength(4);
      expect(await old.schedules()).toEqual([{ name: 'plain', ...NEXT }]);
    } finally {
      await old.close();
    }
  });

  it.each<[string, (current: StorageAdapter) => Promise<unknown>]>([
    ['removeOnDone', (current) => current.enqueue([job('a', { removeOnDone: true })])],
    ['removeOnDead', (current) => current.enqueue([job('a', { removeOnDead: true })])],
    ['a timed pause', (current) => current.pause('default', { forMs: 60_000 })],
    ['a schedule with new options', (current) => current.changeSchedule({ name: 'a', expected: null, next: NEXT, isExtended: true })],
    ['a schedule with a new kind of name', (current) => current.changeSchedule({ name: 'a:b', expected: null, next: NEXT })],
  ])('fails to start after the first use of %s', async (_, use) => {
    await expect((await releaseAfter(use)).open()).rejects.toMatchObject({ code: 'storage_damaged' });
  });
});
