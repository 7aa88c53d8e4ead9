import type { NewJob, StorageAdapter } from '../../contract/index.js';
import { GoldenMachine, readGolden, recordsIn, writeGolden } from './golden.fixture.js';
import { settled } from './log/log.fixture.js';

/*
 * This log has ranks, kept slots and overrides. Every later version must read it the same way. It was generated with
 * `ORCHD_GOLDEN=write-flow npm run jest -- golden-flow`.
 */
const NAME = 'v2-flow/whole';
const KEPT = { key: 'a "tenant" 🐎', limit: 2, keepSlot: true };
const RATE = { jobs: 100, perMs: 1000 };
const CLAIM = { queue: 'default', limit: 10, owner: 'golden', leaseMs: 1000 };

const job = (id: string, fields: Partial<NewJob> = {}): NewJob => ({ id, queue: 'default', type: 'noop', payload: '{}', ...fields });

async function useFeatures(adapter: StorageAdapter): Promise<void> {
  await adapter.overrideGroup('default', 'deleted', { limit: 3 });
  await adapter.overrideGroup('default', 'deleted', null);
  await adapter.overrideGroup('default', 'idle', { limit: 7, rate: RATE });
  await adapter.enqueue([job('signalled'), ...['keeps', 'lends', 'next'].map((id) => job(id, { group: { ...KEPT, rate: RATE } }))]);
  await adapter.overrideGroup('default', KEPT.key, { rate: null });
  const [signalled, keeps, lease] = await adapter.claim(CLAIM);
  await adapter.release(keeps!, { inMs: 3_600_000 });
  await adapter.release(signalled!, { forSignal: { name: 'go', seen: 0 } });
  await adapter.enqueue([job('new')]);
  const children = [job('plain'), job('first', { group: KEPT }), job('second', { group: KEPT })];
  await adapter.enqueue(
    children.map((child) => ({ ...child, parent: 'lends' })),
    { lease },
  );
  await adapter.release(lease!, { forChildren: true });
  await adapter.signal('signalled', 'go', '');
}

async function writtenLog(): Promise<GoldenMachine> {
  const machine = new GoldenMachine();
  const adapter = await machine.boot();
  await useFeatures(adapter);
  await adapter.updateJob('lends', { payload: '"copied"' });
  await adapter.close();
  return machine;
}

async function expectContent(machine: GoldenMachine): Promise<void> {
  const adapter = await machine.boot();
  try {
    expect((await adapter.groups('default')).groups).toMatchObject([
      { key: KEPT.key, waiting: 2, slots: 2, override: { rate: null } },
      { key: 'idle', override: { limit: 7, rate: RATE } },
    ]);
    expect(await adapter.get('lends')).toMatchObject({ group: { ...KEPT, rate: RATE }, lendsSlot: true });
    const order: string[] = [];
    for (let [next] = await adapter.claim({ ...CLAIM, limit: 1 }); next; [next] = await adapter.claim({ ...CLAIM, limit: 1 })) {
      order.push(next.id);
      await adapter.ack(next);
    }
    expect(order).toEqual(['signalled', 'plain', 'new', 'first', 'second', 'lends', 'next']);
  } finally {
    await adapter.close();
  }
}

if (process.env.ORCHD_GOLDEN === 'write-flow') beforeAll(async () => writeGolden(NAME, (await writtenLog()).files()));

describe('the golden log with ranks, kept slots and overrides', () => {
  it('has the records that this version writes, including every new kind', async () => {
    const records = await recordsIn(new GoldenMachine(readGolden(NAME)));
    expect(await recordsIn(await writtenLog())).toEqual(records);
    expect(records.map((record) => record[2])).toEqual(expect.arrayContaining(['l', 'o']));
  });

  it('has the expected content', () => expectContent(new GoldenMachine(readGolden(NAME))));

  it('keeps its content through a compaction, which copies each override once and drops the deleted one', async () => {
    const machine = new GoldenMachine();
    const adapter = await machine.boot();
    await useFeatures(adapter);
    while (machine.files().has('wal-0000000002.log') || machine.files().has('wal-0000000001.log')) {
      await adapter.enqueue([job('churn', { payload: 'x'.repeat(2000) })]);
      await adapter.deleteJob('churn');
      await settled(20);
    }
    await adapter.close();
    const kept = (await recordsIn(machine)).filter((record) => /^\["[lo]"/.test(record));
    expect(kept.map((record) => (JSON.parse(record) as string[])[2]).sort()).toEqual([KEPT.key, 'idle']);
    await expectContent(machine);
  });
});
