import { GoldenMachine, readGolden, recordsIn, writeGolden } from './golden.fixture.js';

/*
 * This log has each kind of combined wait, both as a release and in the copy of a job. Every later version must read it the same way. It
 * was generated with `ORCHD_GOLDEN=write-combined npm run jest -- golden-combined`.
 */
const NAME = 'v2-combined/whole';
const IDS = ['join', 'join-copy', 'race', 'race-copy'];

async function writtenLog(): Promise<GoldenMachine> {
  const machine = new GoldenMachine();
  const adapter = await machine.boot();
  for (const id of IDS) {
    const forChildren = id.startsWith('join');
    await adapter.enqueue([{ id, queue: 'default', type: 'noop', payload: '{}' }]);
    const [lease] = await adapter.claim({ queue: 'default', limit: 1, owner: 'golden', leaseMs: 1000 });
    if (forChildren) await adapter.enqueue([{ id: `${id}.child`, queue: 'children', type: 'noop', payload: '{}', parent: id }], { lease });
    await adapter.release(lease!, { forChildren, forSignal: { name: 'yes', seen: 0, others: [{ name: 'no', seen: 0 }] } });
    if (id.endsWith('copy')) await adapter.updateJob(id, { priority: 9 });
  }
  await adapter.close();
  return machine;
}

if (process.env.ORCHD_GOLDEN === 'write-combined') beforeAll(async () => writeGolden(NAME, (await writtenLog()).files()));

describe('the golden log with combined waits', () => {
  it('has the records that this version writes', async () => {
    expect(await recordsIn(await writtenLog())).toEqual(await recordsIn(new GoldenMachine(readGolden(NAME))));
  });

  it.each(IDS)('has the job %s, which its second signal wakes', async (id) => {
    const adapter = await new GoldenMachine(readGolden(NAME)).boot();
    try {
      expect(await adapter.get(id)).toMatchObject({ waitsFor: id.startsWith('join') ? 'children' : 'signal', awaitedSignal: 'yes,no' });
      await adapter.signal(id, 'no', '');
      expect(await adapter.get(id)).toMatchObject({ state: 'ready' });
    } finally {
      await adapter.close();
    }
  });
});
