import type { NewJob } from '../../contract/index.js';
import { settled } from './log/log.fixture.js';
import { WalFixture } from './wal.fixture.js';

const CLAIM = { queue: 'q', limit: 1, owner: 'me', leaseMs: 60_000 };
const JOB = { queue: 'q', type: 't', payload: '{}' };

describe('composed jobs in the write-ahead log', () => {
  let fixture: WalFixture;
  beforeEach(async () => {
    fixture = new WalFixture({ segmentBytes: 8192 });
    await fixture.adapter.open();
  });
  afterEach(() => fixture.dispose());

  const debounced = (payload: string): NewJob => ({ ...JOB, payload, unique: { key: 'k', until: 'started', replace: { maxDelayMs: 0 } } });

  it('merge a burst of requests into a key holder that is still being written, before a waiting worker gets it', async () => {
    const { adapter } = fixture;
    const claimed = adapter.claim({ ...CLAIM, waitMs: 1000 });
    const outcomes = await Promise.all(['1', '2', '3'].map((payload) => adapter.enqueue([debounced(payload)])));
    expect(outcomes.flat().map(({ created }) => created)).toEqual([true, false, false]);
    expect(await claimed).toMatchObject([{ payload: '3' }]);
    expect(await (await fixture.crash()).list()).toMatchObject({ jobs: [{ payload: '3' }] });
  });

  it('do not wake a parent whose children are still being written', async () => {
    const { adapter } = fixture;
    await adapter.enqueue([{ ...JOB, id: 'parent' }]);
    const [lease] = await adapter.claim(CLAIM);
    await Promise.all([adapter.enqueue([{ ...JOB, parent: 'parent' }], { lease }), adapter.release(lease!, { forChildren: true })]);
    expect(await adapter.get('parent')).toMatchObject({ waitsFor: 'children' });
  });

  it('are accepted if the storage closes while they are written, and get their slot at the next start', async () => {
    const enqueued = fixture.adapter.enqueue([{ ...JOB, id: 'a', group: { key: 'g', limit: 1 } }]);
    const adapter = await fixture.reopen();
    expect(await enqueued).toMatchObject([{ created: true }]);
    expect(await adapter.claim(CLAIM)).toMatchObject([{ id: 'a' }]);
  });

  it('mark a parent again if the storage has closed before it could write that the parent lends its slot', async () => {
    const group = { key: 'g', limit: 1, keepSlot: true };
    await fixture.adapter.enqueue([{ ...JOB, id: 'top', group }]);
    const [top] = await fixture.adapter.claim(CLAIM);
    await fixture.adapter.enqueue([{ ...JOB, id: 'middle', queue: 'other', parent: 'top' }], { lease: top });
    await fixture.adapter.release(top!, { forChildren: true });
    const [lease] = await fixture.adapter.claim({ ...CLAIM, queue: 'other' });
    const enqueued = fixture.adapter.enqueue([{ ...JOB, id: 'bottom', parent: 'middle', group }], { lease });
    const adapter = await fixture.reopen();
    await enqueued;
    const [bottom] = await adapter.claim(CLAIM);
    expect(bottom).toMatchObject({ id: 'bottom' });
    await adapter.ack(bottom!);
    await adapter.deleteJob('bottom');
    expect(await (await fixture.reopen()).get('top')).toMatchObject({ lendsSlot: true });
  });

  it('keep waiting for other jobs after a compaction has copied the job', async () => {
    const { adapter } = fixture;
    await adapter.enqueue(['waiting', 'busy'].map((id) => ({ ...JOB, id })));
    const [waiting, busy] = await adapter.claim({ ...CLAIM, limit: 2 });
    await adapter.release(waiting!, { inMs: 3_600_000, forOthers: true });
    for (let round = 0; round < 100; round++) await adapter.save(busy!, 'cursor', `${round} `.repeat(600));
    await settled(200);
    expect(adapter.health().figures.segments).toBeLessThan(5);
    expect(await (await fixture.reopen()).get('waiting')).toMatchObject({ waitsFor: 'children' });
  });

  it('keep the log small while a step and a payload are overwritten, and leave nothing live once they are deleted', async () => {
    const { adapter } = fixture;
    await adapter.enqueue([{ ...JOB, id: 'a' }]);
    const [lease] = await adapter.claim(CLAIM);
    await adapter.save(lease!, 'first', 'written once');
    for (let round = 0; round < 100; round++) {
      await adapter.save(lease!, 'cursor', `${round} `.repeat(300));
      await adapter.enqueue([debounced(`${round} `.repeat(300))]);
    }
    await settled(200);
    expect(adapter.health().figures.segments).toBeLessThan(5);

    const reopened = await fixture.crash();
    const { values } = await reopened.saved('a', { of: 'steps' });
    expect(values.map(({ text }) => text)).toEqual(['99 '.repeat(300), 'written once']);
    const holder = (await reopened.getByKey('t', 'k'))!;
    expect(holder.payload).toBe('99 '.repeat(300));
    for (const id of ['a', holder.id]) await reopened.cancel(id).then(() => reopened.forget(id));
    expect(reopened.health().figures.liveBytes).toBe(0);
  });
});
