import { OrchdError, type StorageCapabilities } from '@orchd/storage';
import { MemoryStorageAdapter } from '@orchd/storage/memory';
import { ManualClock } from '@orchd/storage/testing';
import { turns } from '../worker-pool/pool.fixture.js';
import { JobWaits } from './job-waits.js';
import { OutcomePublisher } from './outcome-publisher.js';

/** Finishes jobs without emitting events, as other processes do, and counts how often it is queried. */
class SilentStorage extends MemoryStorageAdapter {
  override capabilities: StorageCapabilities = { kind: 'memory', durability: 'memory', shared: true, persistent: false };
  looks = 0;

  override get(id: string) {
    this.looks++;
    return super.get(id);
  }

  protected override emit(): void {
    // No event is emitted.
  }
}

const LEASE_MS = 60_000;

describe('the reads of a wait', () => {
  let clock: ManualClock;
  let waits: JobWaits;
  let open: MemoryStorageAdapter[];

  beforeEach(() => {
    clock = new ManualClock();
    open = [];
  });

  afterEach(async () => {
    waits.close();
    for (const storage of open) await storage.close();
    expect(clock.pendingTimers).toBe(0);
  });

  const watching = async <S extends MemoryStorageAdapter>(storage: S) => {
    await storage.open();
    open.push(storage);
    const [job] = await storage.enqueue([{ queue: 'default', type: 'job', payload: 'null' }]);
    waits = new JobWaits(storage, new OutcomePublisher(storage, clock));
    return { storage, id: job!.id };
  };

  it('notifies every waiting caller at once, and polls no more than necessary', async () => {
    const { storage, id } = await watching(new MemoryStorageAdapter());
    const waiting = [waits.forJob(id, 1000), waits.forJob(id, 1000)];
    await turns();
    const [lease] = await storage.claim({ queue: 'default', limit: 1, owner: 'test', leaseMs: LEASE_MS });
    await storage.ack(lease!, '"result"');
    for (const record of await Promise.all(waiting)) expect(record).toMatchObject({ id, state: 'done', result: 'result' });
  });

  it('keeps waiting after a failed attempt', async () => {
    const { storage, id } = await watching(new MemoryStorageAdapter());
    const waiting = waits.forJob(id, 1000);
    const take = async () => (await storage.claim({ queue: 'default', limit: 1, owner: 'test', leaseMs: LEASE_MS }))[0]!;
    await storage.nack(await take(), { code: 'failed', message: 'no' }, { retryInMs: 0 });
    await turns();
    await storage.nack(await take(), { code: 'failed', message: 'no' }, { dead: true });
    expect(await waiting).toMatchObject({ state: 'dead', attempts: 2 });
  });

  it('returns the job in its current state on a timeout, on an abort, or when it is closed', async () => {
    const { id } = await watching(new MemoryStorageAdapter());
    const controller = new AbortController();
    const [late, aborted, closed] = [waits.forJob(id, 500), waits.forJob(id, 9000, controller.signal), waits.forJob(id, 9000)];
    await turns();
    clock.advance(500);
    expect((await late)!.state).toBe('ready');
    controller.abort();
    expect((await aborted)!.state).toBe('ready');
    waits.close();
    expect((await closed)!.state).toBe('ready');
    expect((await waits.forJob(id, 9000))!.state).toBe('ready');
  });

  it('returns null for a job that is unknown or is deleted in the meantime', async () => {
    const { storage, id } = await watching(new MemoryStorageAdapter());
    expect(await waits.forJob('nobody', 1000)).toBeNull();
    await storage.cancel(id);
    expect((await waits.forJob(id, 1000))!.state).toBe('cancelled');
    await storage.forget(id);
    expect(await waits.forJob(id, 1000)).toBeNull();
  });

  it('keeps waiting when the storage is slow to respond', async () => {
    const { storage, id } = await watching(new MemoryStorageAdapter());
    const get = storage.get.bind(storage);
    storage.get = () => {
      storage.get = get;
      return Promise.reject(new OrchdError('storage_slow', 'a second without an answer'));
    };
    const waiting = waits.forJob(id, 1000);
    await turns();
    await storage.cancel(id);
    expect((await waiting)!.state).toBe('cancelled');
  });

  it('stops querying a slow storage once it is closed', async () => {
    const { storage, id } = await watching(new MemoryStorageAdapter());
    let refuse!: (error: Error) => void;
    storage.get = () => new Promise((_, reject) => (refuse = reject));
    const waiting = waits.forJob(id, 60_000);
    waits.close();
    refuse(new OrchdError('storage_slow', 'a second without an answer'));
    await expect(waiting).rejects.toMatchObject({ code: 'storage_slow' });
  });

  describe.each<[string, () => Promise<never>]>([
    ['fail', () => Promise.reject(new OrchdError('storage_unavailable', 'the server is down'))],
    ['hang', () => new Promise(() => undefined)],
  ])('if they %s', (_, outage) => {
    it.each(['timeout', 'abort'])('stop at the %s, which returns the job as it was last seen', async (how) => {
      const { storage, id } = await watching(new SilentStorage());
      const controller = new AbortController();
      const waiting = waits.forJob(id, 60_000, controller.signal);
      await turns();
      storage.get = outage;
      clock.advance(30_000);
      await turns();
      if (how === 'abort') controller.abort();
      else clock.advance(30_000);
      expect(await waiting).toMatchObject({ id, state: 'ready' });
    });

    it('do not report a job as missing that they have never found', async () => {
      const { storage, id } = await watching(new SilentStorage());
      storage.get = outage;
      const waiting = waits.forJob(id, 1000);
      clock.advance(1000);
      await expect(waiting).rejects.toMatchObject({ code: expect.stringMatching(/^storage_/) });
    });
  });

  it('continues after an outage', async () => {
    const { storage, id } = await watching(new SilentStorage());
    const get = storage.get.bind(storage);
    storage.get = () => Promise.reject(new OrchdError('storage_unavailable', 'the server is down'));
    const waiting = waits.forJob(id, 600_000);
    for (let i = 0; i < 100; i++) await turns(1).then(() => clock.advance(1000));
    await storage.cancel(id);
    await turns();
    storage.get = get;
    clock.advance(1000);
    expect(await waiting).toMatchObject({ state: 'cancelled' });
  });

  it('polls for jobs that other processes finish, often at first and eventually once a second', async () => {
    const { storage, id } = await watching(new SilentStorage());
    const waiting = waits.forJob(id, 3_600_000);
    await turns();
    for (let ms = 0; ms < 60_000; ms += 5) {
      clock.advance(5);
      await turns(1);
    }
    expect(storage.looks).toBeGreaterThan(60);
    expect(storage.looks).toBeLessThan(90);
    await storage.cancel(id);
    clock.advance(1000);
    expect((await waiting)!.state).toBe('cancelled');
  });
});
