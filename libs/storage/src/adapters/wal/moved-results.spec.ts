import { setImmediate } from 'node:timers/promises';
import { LIMITS, type NewJob } from '../../contract/index.js';
import { WalFixture } from './wal.fixture.js';

const MIB = 2 ** 20;
const JOB: NewJob = { queue: 'default', type: 'any', payload: '' };
const CLAIM = { queue: 'default', limit: 1, owner: 'test', leaseMs: 1000, waitMs: 1000 };
const KEEP_ONE = { keepFinished: 1, keepFinishedMs: 0, keepDeadMs: 0 };

const idsOf = (count: number): string[] => Array.from({ length: count }, (_, i) => `child-${String(i).padStart(2, '0')}`);

describe('the results that have moved to a parent', () => {
  let fixture: WalFixture;
  afterEach(() => fixture.dispose());

  /** Finishes the children of a parent that never runs, and resolves with their results. */
  async function finishChildren(settings: ConstructorParameters<typeof WalFixture>[0], count: number, filler: string): Promise<string[]> {
    fixture = new WalFixture(settings);
    await fixture.adapter.open();
    const children = idsOf(count).map((id) => ({ ...JOB, id, parent: 'parent' }));
    await fixture.adapter.enqueue([{ ...JOB, id: 'parent', queue: 'parents' }, ...children]);
    for (const id of idsOf(count)) await fixture.adapter.ack((await fixture.adapter.claim(CLAIM))[0]!, id + filler);
    return idsOf(count).map((id) => id + filler);
  }

  /** Reads each result from its outcome, or else from its child. */
  async function expectResults(expected: readonly string[]): Promise<void> {
    const wrong: string[] = [];
    for (const [i, id] of idsOf(expected.length).entries()) {
      const { values } = await fixture.adapter.saved('parent', { of: 'outcomes', prefix: id });
      if ((values[0]!.text ?? (await fixture.adapter.get(id))?.result) !== expected[i]) wrong.push(id);
    }
    expect(wrong).toEqual([]);
  }

  it('are read from disk after a compaction, a crash and an import, unless they are omitted', async () => {
    // It has fewer characters than the limit has bytes.
    const results = await finishChildren(undefined, 1, '€\n"'.repeat(20_000));
    const reads = (): number => fixture.fs.calls.filter(({ method }) => method === 'readNow').length;
    async function compactAll(): Promise<void> {
      const segments = [...fixture.disk.names.keys()].filter((name) => name.endsWith('.log'));
      while (segments.some((name) => fixture.disk.names.has(name))) {
        await fixture.adapter.enqueue([{ ...JOB, id: 'churn', payload: 'c'.repeat(30_000) }]);
        await fixture.adapter.deleteJob('churn');
        await setImmediate();
      }
    }
    async function importAgain(): Promise<void> {
      const jobs = [...fixture.adapter.exportJobs().jobs];
      await fixture.adapter.deleteJob('parent');
      await fixture.adapter.importJobs(jobs, 0);
    }
    for (const change of [() => fixture.adapter.forget('child-00'), compactAll, () => fixture.crash(), importAgain]) {
      await change();
      const before = reads();
      const pages = [undefined, LIMITS.savedBytes].map((maxBytes) => fixture.adapter.saved('parent', { of: 'outcomes', maxBytes }));
      expect(reads() - before).toBe(1);
      expect((await Promise.all(pages)).map(({ values }) => values[0]!.text)).toEqual([results[0], null]);
    }
  });

  it('free memory at once, so that the limit deletes no more children than it has to', async () => {
    const results = await finishChildren({ segmentBytes: 4 * MIB, maxMemoryBytes: MIB }, 20, 'x'.repeat(MIB / 12));
    const { done } = await fixture.adapter.counts();
    expect([done > 5, done < 12]).toEqual([true, true]);
    await fixture.adapter.enqueue([JOB]);
    await fixture.crash();
    await expectResults(results);
  });

  it('are written in several batches by one prune, which stops when the storage closes', async () => {
    const results = await finishChildren({ segmentBytes: 4 * MIB }, 10, 'x'.repeat(2 * MIB));
    const pruned = fixture.adapter.prune(KEEP_ONE);
    await fixture.reopen();
    expect([await pruned, await fixture.adapter.prune(KEEP_ONE)]).toEqual([4, 5]);
    await expectResults(results);
  });

  it('are imported although they exceed what may wait for the disk, in several segments', async () => {
    const results = await finishChildren({ segmentBytes: MIB / 4, maxWaitingBytes: MIB / 4 }, 8, 'x'.repeat(LIMITS.savedBytes));
    for (const id of idsOf(8)) await fixture.adapter.forget(id);
    const jobs = [...fixture.adapter.exportJobs().jobs];
    await fixture.adapter.deleteJob('parent');
    await fixture.adapter.importJobs(jobs, 0);
    expect(Math.max(...[...fixture.disk.names.values()].map(({ cache }) => cache.length))).toBeLessThan(MIB / 2);
    await fixture.crash();
    await expectResults(results);
  });

  it('survive a power cut at any point of a prune', async () => {
    for (let turns = 0, isPruned = false; !isPruned; turns++) {
      const results = await finishChildren(undefined, 4, 'x'.repeat(LIMITS.savedBytes));
      await fixture.adapter.prune(KEEP_ONE);
      for (let turn = 0; turn < turns; turn++) await setImmediate();
      await fixture.crash();
      await expectResults(results);
      isPruned = (await fixture.adapter.counts()).done === 1;
      await fixture.dispose();
    }
  });

  it('stay in their children while the disk is full, and a prune frees it by deleting the other jobs', async () => {
    const filler = 'x'.repeat(LIMITS.savedBytes);
    const results = await finishChildren({ segmentBytes: MIB / 4 }, 3, filler);
    const { adapter, disk } = fixture;
    for (let i = 0; i < 20; i++) await adapter.cancel((await adapter.enqueue([{ ...JOB, payload: filler }]))[0]!.id);
    disk.capacityBytes = disk.usedBytes;
    while (adapter.health().state === 'open') await adapter.enqueue([{ ...JOB, payload: filler }]).catch(() => undefined);
    await expect(adapter.deleteJob('child-00')).rejects.toMatchObject({
      code: 'conflict',
      message: expect.stringContaining('disk is full'),
    });
    expect(await adapter.prune(KEEP_ONE)).toBe(19);
    while (adapter.health().state !== 'open') await setImmediate();
    expect(await adapter.prune(KEEP_ONE)).toBe(3);
    await expectResults(results);
  });
});
