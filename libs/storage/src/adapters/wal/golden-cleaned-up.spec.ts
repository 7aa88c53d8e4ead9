import { CLEAN_UP_VALUE } from '../../shared-rules/saved-values.js';
import { GoldenMachine, readGolden, recordsIn, writeGolden } from './golden.fixture.js';

/*
 * This log has a job in each phase of a clean-up. Every later version must read it the same way. It was generated with
 * `ORCHD_GOLDEN=write-cleaned-up npm run jest -- golden-cleaned-up`.
 */
const NAME = 'v2-cleaned-up/whole';

async function writtenLog(): Promise<GoldenMachine> {
  const machine = new GoldenMachine();
  const adapter = await machine.boot();
  for (const id of ['done', 'requested', 'skipped', 'started']) {
    const take = async () => (await adapter.claim({ queue: id, limit: 1, owner: 'golden', leaseMs: 1000 }))[0]!;
    await adapter.enqueue([{ id, queue: id, type: 'noop', payload: '{}' }]);
    const job = await take();
    await adapter.save(job, CLEAN_UP_VALUE, '');
    await adapter.cancel(id);
    if (id !== 'requested') await adapter.nack(job, { code: 'failed', message: 'aborted' }, { dead: true });
    if (id === 'done') await adapter.ack(await take());
    if (id === 'skipped') await adapter.cancel(id, { force: true });
  }
  await adapter.close();
  return machine;
}

if (process.env.ORCHD_GOLDEN === 'write-cleaned-up') beforeAll(async () => writeGolden(NAME, (await writtenLog()).files()));

describe('the golden log with clean-ups', () => {
  it('has the records that this version writes', async () => {
    expect(await recordsIn(await writtenLog())).toEqual(await recordsIn(new GoldenMachine(readGolden(NAME))));
  });

  it('has the expected jobs', async () => {
    const adapter = await new GoldenMachine(readGolden(NAME)).boot();
    expect((await adapter.list().finally(() => adapter.close())).jobs).toMatchObject([
      { id: 'done', state: 'cancelled', cleanUp: 'done', starts: 2 },
      { id: 'requested', state: 'ready', cleanUp: 'started', requeues: 1 },
      { id: 'skipped', state: 'cancelled', cleanUp: 'skipped', starts: 1 },
      { id: 'started', state: 'ready', cleanUp: 'started', releases: 1, attempts: 0 },
    ]);
  });
});
