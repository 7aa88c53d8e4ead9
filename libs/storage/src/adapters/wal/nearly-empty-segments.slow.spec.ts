import type { NewJob } from '../../contract/index.js';
import { execute } from '../../remote-protocol/repeated-enqueue.js';
import { settled } from './log/log.fixture.js';
import { WalFixture } from './wal.fixture.js';

const SEGMENT_BYTES = 64 * 1024;
const FIRST_SEGMENT = '/data/wal-0000000001.log';
const PAYLOAD = JSON.stringify('x'.repeat(1000));
/** The records of this many jobs fill more than one segment. */
const DELETED = 80;
/** This many jobs keep the log far below the size at which it is compacted anyway. */
const KEPT = 200;

const job = (id: string, queue: string): NewJob => ({ id, queue, type: 'noop', payload: PAYLOAD });
const jobs = (queue: string, count: number): NewJob[] => Array.from({ length: count }, (_, i) => job(`${queue}-${1000 + i}`, queue));

let fixture: WalFixture;

async function run(all: NewJob[]): Promise<void> {
  for (const one of all) {
    await fixture.advance(1);
    await fixture.adapter.enqueue([one]);
    const [claimed] = await fixture.adapter.claim({ queue: one.queue, limit: 1, owner: 'test', leaseMs: 1000 });
    await fixture.adapter.ack(claimed!);
  }
}

/** Writes a log that starts with waiting jobs, followed by the finished jobs that `prune` deletes and by those that it keeps. */
async function writeLog(waiting: number): Promise<void> {
  fixture = new WalFixture({ segmentBytes: SEGMENT_BYTES });
  await fixture.adapter.open();
  if (waiting > 0) await fixture.adapter.enqueue(jobs('waiting', waiting));
  await run([...jobs('deleted', DELETED), ...jobs('kept', KEPT)]);
}

async function prune(): Promise<void> {
  await fixture.adapter.prune({ keepFinished: KEPT, keepFinishedMs: 0, keepDeadMs: 0 });
  await settled(100);
}

async function storedJobs(): Promise<string[][]> {
  const { jobs: stored } = await fixture.adapter.list({ limit: 500 });
  return stored.map(({ id, state, payload }) => [id, state, payload]).sort();
}

const hasFirstSegment = (): boolean => fixture.disk.names.has(FIRST_SEGMENT);

afterEach(() => fixture.dispose());

describe('the oldest segment of a log that is not too large', () => {
  it.each([0, 1])('is deleted when retention leaves %i jobs in it', async (waiting) => {
    await writeLog(waiting);
    expect(hasFirstSegment()).toBe(true);
    await prune();
    expect(hasFirstSegment()).toBe(false);
    expect(await fixture.adapter.counts()).toMatchObject({ ready: waiting, done: KEPT });
  });

  it('stays until the jobs in it take at most 2% of a segment', async () => {
    await writeLog(2);
    await prune();
    await fixture.reopen();
    await settled(100);
    expect(hasFirstSegment()).toBe(true);
    await fixture.adapter.cancel('waiting-1000');
    await fixture.adapter.forget('waiting-1000');
    await settled(100);
    expect(hasFirstSegment()).toBe(false);
  });

  it('is not copied at every start if the log is small', async () => {
    fixture = new WalFixture({ segmentBytes: SEGMENT_BYTES });
    for (const batch of [jobs('first', 1), jobs('later', 20)]) await (await fixture.reopen()).enqueue(batch);
    await fixture.reopen();
    await settled(100);
    expect(hasFirstSegment()).toBe(true);
  });

  it.each([
    ['a killed process', () => fixture.disk.kill()],
    ['a power cut', () => fixture.disk.cutPower()],
    ['a power cut that only the directory survives', () => fixture.disk.cutPower({ names: true })],
  ])('loses no job if %s interrupts any step of its deletion', async (_, crash) => {
    const interrupted: string[] = [];
    for (let step = 1; step === interrupted.length + 1; step++) {
      await writeLog(1);
      const unpruned = await storedJobs();
      const pruned = unpruned.filter(([id]) => !id!.startsWith('deleted'));
      await fixture.adapter.prune({ keepFinished: KEPT, keepFinishedMs: 0, keepDeadMs: 0 });
      const crashAt = fixture.fs.calls.length + step;
      fixture.fs.fault = ({ number, method }) => {
        if (number !== crashAt) return undefined;
        interrupted.push(method);
        crash();
        return 'EIO';
      };
      await settled(100);
      fixture.fs.fault = () => undefined;
      fixture.disk.kill();
      await fixture.start();
      await settled(100);
      // Pruning does not wait for the disk, so an early crash undoes all of it. Otherwise the start finishes the deletion.
      expect(await storedJobs()).toEqual(hasFirstSegment() ? unpruned : pruned);
    }
    expect(interrupted).toEqual(expect.arrayContaining(['sync', 'unlink', 'syncFolder']));
  });
});

describe('an enqueue that is repeated after the oldest segment was deleted', () => {
  const repeat = (one: NewJob, sentAt: number) => execute(fixture.adapter, 'enqueue', [[one], undefined, [one.id], sentAt]);
  const [inFirstSegment, inSecondSegment] = [job('deleted-1000', 'deleted'), job(`deleted-${1000 + DELETED - 1}`, 'deleted')];
  let sentAt: number;

  beforeEach(async () => {
    await writeLog(0);
    sentAt = (await fixture.adapter.get(inFirstSegment.id!))!.createdAt;
    await prune();
    expect(hasFirstSegment()).toBe(false);
  });

  it('succeeds without storing a deleted job again', async () => {
    expect(await repeat(inFirstSegment, sentAt)).toMatchObject([{ created: true }]);
    expect(await fixture.adapter.counts()).toMatchObject({ ready: 0 });
  });

  it('does not store a deleted job again after a crash, and rejects if the job was in that segment', async () => {
    await fixture.crash();
    await expect(repeat(inFirstSegment, sentAt)).rejects.toMatchObject({ code: 'outcome_unknown' });
    expect(await repeat(inSecondSegment, sentAt + DELETED - 1)).toMatchObject([{ created: true }]);
    expect(await fixture.adapter.counts()).toMatchObject({ ready: 0 });
  });

  it('stores a job whose first attempt was lost in a crash', async () => {
    const lostAt = fixture.clock.wallMs();
    await fixture.advance(1000);
    await fixture.crash();
    await repeat(job('lost', 'default'), lostAt);
    expect(await fixture.adapter.get('lost')).toMatchObject({ state: 'ready' });
  });
});
