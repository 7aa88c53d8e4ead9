import { LIMITS } from '../../contract/index.js';
import { GoldenMachine, readGolden, recordsIn, writeGolden } from './golden.fixture.js';

/*
 * In this log, the result of a deleted child has moved to its parent. Every later version must read it the same way. It was generated with
 * `ORCHD_GOLDEN=write-moved-result npm run jest -- golden-moved-result`.
 */
const NAME = 'v2-moved-result/whole';
const RESULT = 'x'.repeat(LIMITS.savedBytes + 1);

async function writtenLog(): Promise<GoldenMachine> {
  const machine = new GoldenMachine();
  const adapter = await machine.boot();
  await adapter.enqueue([
    { id: 'parent', queue: 'parents', type: 'noop', payload: '{}' },
    { id: 'child', queue: 'default', type: 'noop', payload: '{}', parent: 'parent' },
  ]);
  const [child] = await adapter.claim({ queue: 'default', limit: 1, owner: 'golden', leaseMs: 1000 });
  await adapter.ack(child!, RESULT);
  await adapter.forget('child');
  await adapter.close();
  return machine;
}

if (process.env.ORCHD_GOLDEN === 'write-moved-result') beforeAll(async () => writeGolden(NAME, (await writtenLog()).files()));

describe('the golden log with a moved result', () => {
  it('has the records that this version writes', async () => {
    expect(await recordsIn(await writtenLog())).toEqual(await recordsIn(new GoldenMachine(readGolden(NAME))));
  });

  it('has the result in the outcome', async () => {
    const adapter = await new GoldenMachine(readGolden(NAME)).boot();
    const { values } = await adapter.saved('parent', { of: 'outcomes' }).finally(() => adapter.close());
    expect(values).toEqual([{ name: 'child', state: 'done', text: RESULT }]);
  });
});
