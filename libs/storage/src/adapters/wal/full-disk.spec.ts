import { jest } from '@jest/globals';
import { settled } from './log/log.fixture.js';
import { WalFixture } from './wal.fixture.js';

const CLAIM = { queue: 'q', owner: 'me', leaseMs: 60_000 };

/** Fills the disk, so that no more jobs fit. */
async function fillDisk({ adapter, disk }: WalFixture): Promise<void> {
  disk.capacityBytes = disk.usedBytes;
  while (adapter.health().state === 'open') {
    await adapter.enqueue([{ queue: 'other', type: 't', payload: 'x'.repeat(5000) }]).catch(() => undefined);
    await settled();
  }
}

function outcomeOf(call: Promise<unknown>): Promise<string> {
  return call.then(
    () => 'ok',
    ({ code }: { code: string }) => code,
  );
}

describe('a full disk', () => {
  let fixture: WalFixture;
  beforeEach(async () => {
    fixture = new WalFixture();
    await fixture.adapter.open();
  });
  afterEach(() => fixture.dispose());

  it('rejects a repeated request together with the original that was still waiting for space', async () => {
    const { adapter, disk } = fixture;
    disk.capacityBytes = disk.usedBytes;
    const calls = Array.from({ length: 60 }, (_, n) => {
      const job = { id: `job-${n}`, queue: 'q', type: 't', payload: 'x'.repeat(9000), fingerprint: 'f' };
      const other = { ...job, id: `other-${n}`, payload: 'x' };
      return { id: job.id, answers: [[job], [job], [job, other]].map((jobs) => outcomeOf(adapter.enqueue(jobs))) };
    });
    const refused: string[] = [];
    for (const { id, answers } of calls) {
      const [first, ...repeated] = await Promise.all(answers);
      expect({ id, repeated, isThere: (await adapter.get(id)) !== null }).toEqual({
        id,
        repeated: first === 'ok' ? ['ok', expect.any(String)] : ['storage_full', 'storage_full'],
        isThere: first === 'ok',
      });
      if (first !== 'ok') refused.push(id);
    }
    expect(refused.length).toBeGreaterThan(0);
    expect(refused.length).toBeLessThan(calls.length);
  });

  it('does not confirm, on close, an ack for which there was no space', async () => {
    const { adapter, disk } = fixture;
    await adapter.enqueue(Array.from({ length: 40 }, () => ({ queue: 'q', type: 't', payload: 'null' })));
    const jobs = await adapter.claim({ ...CLAIM, limit: 40 });
    await fillDisk(fixture);
    const acks = jobs.map((job) => outcomeOf(adapter.ack(job, 'y'.repeat(9000))));
    await settled();
    const last = jobs.at(-1)!;
    const seen = [adapter.ack(last, 'y'.repeat(9000)), adapter.get(last.id)].map(outcomeOf);
    await adapter.close();
    expect([await acks.at(-1), ...(await Promise.all(seen))]).toEqual(['storage_full', 'storage_full', 'storage_full']);
    disk.capacityBytes = Infinity;
    await adapter.open();
    expect(await adapter.get(last.id)).toMatchObject({ state: 'ready' });
  });

  it('becomes idle although the names of paused queues take a tenth of each segment', async () => {
    const { adapter, disk } = fixture;
    for (let n = 0; n < 100; n++) await adapter.pause(`${n}`.padEnd(64, 'x'));
    disk.capacityBytes = 4 * 2 ** 20;
    while (adapter.health().state === 'open') {
      await adapter.enqueue([{ queue: 'q', type: 't', payload: 'x'.repeat(20_000) }]).catch(() => undefined);
      await settled();
    }
    await settled(2000);
    const before = [...disk.names.keys()];
    await settled(500);
    expect([...disk.names.keys()]).toEqual(before);
    const { jobs } = await adapter.list({ limit: 10 });
    expect(await Promise.all(jobs.map(({ id }) => outcomeOf(adapter.cancel(id))))).toEqual(Array(10).fill('ok'));
  });

  it('rejects pausing a queue, but allows resuming one, because that may let it drain', async () => {
    const { adapter } = fixture;
    await adapter.pause('q');
    await fillDisk(fixture);
    expect([await outcomeOf(adapter.pause('other')), await outcomeOf(adapter.resume('q'))]).toEqual(['storage_full', 'ok']);
  });

  it('makes claims whose job is due wait without setting a timer', async () => {
    const { adapter, clock } = fixture;
    await adapter.enqueue([{ queue: 'q', type: 't', payload: 'null', delayMs: 50 }]);
    await fillDisk(fixture);
    const claimed = adapter.claim({ ...CLAIM, limit: 1, waitMs: 10_000 });
    clock.advance(60);
    await settled();
    const timers = jest.spyOn(clock, 'setTimer');
    for (let turn = 0; turn < 20; turn++) {
      clock.advance(1);
      await settled();
    }
    expect(timers).not.toHaveBeenCalled();
    fixture.disk.capacityBytes = Infinity;
    clock.advance(1000);
    expect(await claimed).toHaveLength(1);
  });
});

it('does not lose a claim that waits for a write when another job reports progress', async () => {
  const fixture = new WalFixture({ maxWaitingBytes: 1000, segmentBytes: 2 ** 20 });
  const { adapter, fs } = fixture;
  await adapter.open();
  await adapter.enqueue(Array.from({ length: 3 }, () => ({ queue: 'q', type: 't', payload: 'null' })));
  const [first, second] = await adapter.claim({ ...CLAIM, limit: 2 });
  const { fault } = fs;
  fs.fault = (call) => {
    fs.fault = fault;
    void adapter.extend([{ lease: second!, progress: { percent: 1, note: null } }], 60_000);
    return fault(call);
  };
  const acked = adapter.ack(first!, 'x'.repeat(200_000));
  // The clock does not advance in this test.
  const claimed = adapter.claim({ ...CLAIM, limit: 1, waitMs: 10_000 });
  await acked;
  expect(await claimed).toHaveLength(1);
  await fixture.dispose();
});
