import { setImmediate } from 'node:timers/promises';
import type { JobRecord, NewJob } from '../../contract/index.js';
import { WalFixture } from './wal.fixture.js';

const CLAIM = { queue: 'default', limit: 100, owner: 'test', leaseMs: 1000 };
const FAILURE = { code: 'failed', message: 'no' } as const;
const FIRST_SEGMENT = '/data/wal-0000000001.log';
const DAMAGED = { code: 'storage_damaged', message: expect.stringContaining('job a is damaged in wal-') };
const FILLERS = { ASCII: 'x', 'wide characters': 'ž🐎', 'line feeds and quotes': '\n"\t\\,"' };

const textOf = (label: string, filler = 'x'): string => `<${label}>${filler.repeat(300)}`;
const jobOf = (id: string, filler?: string): NewJob => ({ id, queue: 'default', type: 'any', payload: textOf(`payload ${id}`, filler) });

describe('the payloads and results of finished jobs', () => {
  let fixture: WalFixture;
  beforeEach(async () => {
    fixture = new WalFixture({ segmentBytes: 16 * 1024 });
    await fixture.adapter.open();
  });
  afterEach(() => fixture.dispose());

  const reads = (): number => fixture.fs.calls.filter(({ method }) => method === 'readNow').length;
  const hasFirstSegment = (): boolean => fixture.disk.names.has(FIRST_SEGMENT);

  async function finish(jobs: NewJob[], filler?: string): Promise<void> {
    await fixture.adapter.enqueue(jobs);
    await Promise.all((await fixture.adapter.claim(CLAIM)).map((job) => fixture.adapter.ack(job, textOf(`result ${job.id}`, filler))));
  }

  async function kill(job: NewJob): Promise<void> {
    await fixture.adapter.enqueue([job]);
    const [lease] = await fixture.adapter.claim(CLAIM);
    await fixture.adapter.nack(lease!, FAILURE, { dead: true });
  }

  /** Writes and deletes a job, which gives the compactor a reason to run. */
  async function churn(): Promise<void> {
    await fixture.adapter.enqueue([{ id: 'churn', queue: 'churn', type: 'any', payload: 'c'.repeat(4000) }]);
    await fixture.adapter.deleteJob('churn');
    await setImmediate();
  }

  async function compactFirstSegment(): Promise<void> {
    while (hasFirstSegment()) await churn();
  }

  function flipByteOf(label: string): void {
    for (const { cache } of new Set(fixture.disk.names.values())) {
      const at = cache.indexOf(`<${label}>`);
      if (at !== -1) cache[at + 100]! ^= 1;
    }
  }

  it.each(Object.entries(FILLERS))('are read from disk before and after a start and a compaction, with %s', async (_, filler) => {
    const ids = ['a', 'b', 'c'];
    const expectOnDisk = async (): Promise<void> => {
      const before = reads();
      const { jobs } = await fixture.adapter.list({ state: 'done' });
      expect(jobs).toMatchObject(ids.map((id) => ({ ...jobOf(id, filler), result: textOf(`result ${id}`, filler) })));
      expect(reads() - before).toBe(2 * ids.length);
    };
    await finish(
      ids.map((id) => ({ ...jobOf(id, filler), meta: { note: filler } })),
      filler,
    );
    await expectOnDisk();
    await fixture.reopen();
    await expectOnDisk();
    await compactFirstSegment();
    await expectOnDisk();
    await fixture.crash();
    await expectOnDisk();
  });

  it('are not read by a brief list, unlike small ones, which stay in memory', async () => {
    await finish([jobOf('a'), { ...jobOf('b'), payload: 'small' }]);
    expect((await fixture.adapter.list({ brief: true })).jobs).toMatchObject([{ payload: '', result: null }, { payload: 'small' }]);
    expect(reads()).toBe(0);
  });

  it('are in memory for unfinished jobs after a start, including one that was retried', async () => {
    await kill(jobOf('a'));
    await fixture.adapter.redrive('a');
    await fixture.adapter.enqueue([jobOf('b', '\nž')]);
    await fixture.reopen();
    flipByteOf('payload a');
    expect(await fixture.adapter.claim(CLAIM)).toMatchObject([jobOf('a'), jobOf('b', '\nž')]);
    expect(reads()).toBe(0);
  });

  it('follow an update and a replacement, even if the job finishes before they are durable', async () => {
    const unique = { key: 'k', until: 'started' } as const;
    await kill(jobOf('a'));
    const [held] = await fixture.adapter.enqueue([{ ...jobOf('old'), id: undefined, unique }]);
    await Promise.all([
      fixture.adapter.updateJob('a', { payload: textOf('first') }),
      fixture.adapter.updateJob('a', { payload: textOf('second') }),
      fixture.adapter.enqueue([{ ...jobOf('new'), id: undefined, unique: { ...unique, replace: { maxDelayMs: 0 } } }]),
      fixture.adapter.cancel(held!.id),
    ]);
    const payloads = async (): Promise<unknown[]> => (await fixture.adapter.list({})).jobs.map(({ payload }) => payload);
    expect(await payloads()).toEqual([textOf('payload new'), textOf('second')]);
    await compactFirstSegment();
    expect(await payloads()).toEqual([textOf('payload new'), textOf('second')]);
  });

  it('are exported, and returned by forget', async () => {
    await finish([jobOf('a')]);
    const whole: Partial<JobRecord> = { payload: textOf('payload a'), result: textOf('result a') };
    const exported = fixture.adapter.exportJobs();
    await compactFirstSegment();
    expect([...exported.jobs]).toMatchObject([whole]);
    expect(await fixture.adapter.forget('a')).toMatchObject(whole);
  });

  it('can be read in every turn of a compaction', async () => {
    await finish(Array.from({ length: 20 }, (_, n) => jobOf(`j${n}`)));
    const expected = await fixture.adapter.list({ state: 'done' });
    let isCompacted = false;
    const compacted = compactFirstSegment().then(() => (isCompacted = true));
    const pages: Promise<unknown>[] = [];
    for (; !isCompacted; await setImmediate()) pages.push(fixture.adapter.list({ state: 'done' }));
    await compacted;
    for (const page of await Promise.all(pages)) expect(page).toEqual(expected);
  });

  it.each(['payload', 'result'])('are not returned if a byte of the %s has flipped since the start', async (part) => {
    await finish([jobOf('a'), jobOf('b')]);
    await fixture.reopen();
    flipByteOf(`${part} a`);
    await expect(fixture.adapter.get('a')).rejects.toMatchObject(DAMAGED);
    await expect(fixture.adapter.list({})).rejects.toMatchObject(DAMAGED);
    await expect(fixture.adapter.forget('a')).rejects.toMatchObject(DAMAGED);
    expect(() => [...fixture.adapter.exportJobs().jobs]).toThrow('job a is damaged');
    expect(await fixture.adapter.get('b')).toMatchObject(jobOf('b'));
    expect(fixture.warnings).toEqual([DAMAGED.message]);
    await expect(fixture.reopen()).rejects.toMatchObject({ code: 'storage_damaged' });
  });

  it('leave a damaged job dead, and keep its segment until the job is deleted', async () => {
    await kill(jobOf('a'));
    await finish([jobOf('b')]);
    flipByteOf('payload a');
    for (let round = 0; round < 30; round++) await churn();
    expect(fixture.warnings).toEqual([DAMAGED.message]);
    expect(hasFirstSegment()).toBe(true);
    await expect(fixture.adapter.redrive('a')).rejects.toMatchObject(DAMAGED);
    await expect(fixture.adapter.updateJob('a', { priority: 1 })).rejects.toMatchObject(DAMAGED);
    expect(await fixture.adapter.counts()).toMatchObject({ dead: 1, ready: 0 });
    await fixture.adapter.deleteJob('a');
    await compactFirstSegment();
    await fixture.reopen();
    expect((await fixture.adapter.list({ queue: 'default' })).jobs).toMatchObject([jobOf('b')]);
  });

  it('are read and compacted again after a read error', async () => {
    await finish([jobOf('a')]);
    fixture.fs.fault = ({ method }) => (method === 'readNow' ? 'EMFILE' : undefined);
    await expect(fixture.adapter.get('a')).rejects.toMatchObject({ code: 'storage_unavailable' });
    for (let round = 0; round < 30; round++) await churn();
    expect(hasFirstSegment()).toBe(true);
    fixture.fs.fault = () => undefined;
    await compactFirstSegment();
    expect(await fixture.adapter.get('a')).toMatchObject(jobOf('a'));
  });

  describe('and the large steps of any job', () => {
    const stepOf = (label: string): string => textOf(label, 'ž\n"'.padEnd(30, 'x'));
    const texts = async (maxBytes?: number): Promise<unknown[]> =>
      (await fixture.adapter.saved('a', { of: 'steps', maxBytes })).values.map(({ text }) => text);
    let lease: JobRecord;

    beforeEach(async () => {
      await fixture.adapter.enqueue([jobOf('a')]);
      [lease] = (await fixture.adapter.claim(CLAIM)) as [JobRecord];
      await fixture.adapter.save(lease, 'step', stepOf('step'));
    });

    it('are read from disk after a compaction, a start and an import, unless only their start is needed', async () => {
      const importAgain = async (): Promise<void> => {
        const jobs = [...fixture.adapter.exportJobs().jobs];
        await fixture.adapter.deleteJob('a');
        await fixture.adapter.importJobs(jobs, 0);
      };
      for (const change of [() => setImmediate(), compactFirstSegment, () => fixture.crash(), importAgain]) {
        await change();
        const before = reads();
        const pages = Promise.all([texts(), texts(4096)]);
        expect(reads() - before).toBe(1);
        expect(await pages).toEqual([[stepOf('step')], [stepOf('step').slice(0, 2001)]]);
      }
    });

    it('keep the latest value if saves overlap with each other and with compactions', async () => {
      for (let round = 0; round < 60; round++) {
        const values = [stepOf(`first ${round}`), round % 3 === 0 ? 'small' : stepOf(`second ${round}`)];
        await Promise.all(values.map((text) => fixture.adapter.save(lease, 'step', text)));
        for (let turn = 0; turn < round % 20; turn++) await churn();
        expect(await texts()).toEqual([values[1]]);
      }
      expect([hasFirstSegment(), fixture.warnings]).toEqual([false, []]);
    });

    it('are not returned if a byte has flipped', async () => {
      flipByteOf('step');
      await expect(texts()).rejects.toMatchObject(DAMAGED);
    });
  });
});
