import type { ClaimRequest, JobRecord, StorageCapabilities } from '@orchd/storage';
import { MemoryStorageAdapter } from '@orchd/storage/memory';
import { ClaimPacer } from './claim-pacer.js';
import { turns } from '../pool.fixture.js';
import { poolSettings } from '../pool-options.js';

interface Poll {
  readonly request: ClaimRequest;
  answer(jobs: readonly JobRecord[]): void;
}

/** Responds to a claim only when the test tells it to. */
class SlowStorage extends MemoryStorageAdapter {
  readonly polls: Poll[] = [];
  override capabilities: StorageCapabilities = { kind: 'memory', durability: 'memory', shared: false, persistent: false };

  override claim(request: ClaimRequest): Promise<JobRecord[]> {
    return new Promise((resolve) => {
      this.polls.push({ request, answer: (jobs) => resolve(jobs as JobRecord[]) });
    });
  }
}

const job = { id: 'j', epoch: 1 } as JobRecord;

describe('ClaimPacer', () => {
  let storage: SlowStorage;
  let free: number;
  let size: number;
  let pacer: ClaimPacer;

  beforeEach(() => {
    storage = new SlowStorage();
    free = size = 8;
    const workers = { idle: () => 0, ahead: () => 0, hasRoomFor: () => true, room: () => free };
    const settings = poolSettings({});
    const queues = { get: () => ({ workers: size }) } as never;
    pacer = new ClaimPacer(storage, { ...settings, queues }, 'default', workers, (plan) => {
      void storage.claim({ ...plan, queue: 'default', owner: 'me', leaseMs: 1234 }).then((jobs) => {
        free -= jobs.length;
        pacer.answered(plan, jobs.length);
      });
    });
    pacer.start(['job']);
  });

  afterEach(() => pacer.stop());

  function freed(n: number): Promise<void> {
    free += n;
    pacer.wake();
    return turns();
  }

  const asked = (): number => storage.polls.reduce((sum, { request }) => sum + request.limit, 0);

  it('claims jobs for all free workers', async () => {
    await turns();
    expect(storage.polls.map(({ request }) => request)).toMatchObject([{ limit: 8, types: ['job'] }]);
  });

  it('splits a large claim on a shared storage into two halves while more jobs are waiting than it asks for', async () => {
    storage.capabilities = { ...storage.capabilities, shared: true };
    free = size = 33;
    await turns();
    const [poll] = storage.polls.splice(0);
    expect(poll!.request.limit).toBe(33);
    poll!.answer(Array.from({ length: 33 }, () => job));
    await turns();
    await freed(33);
    expect(storage.polls.map(({ request }) => request.limit)).toEqual([17, 16]);
    for (const { answer } of storage.polls.splice(0)) answer([job]);
    await turns();
    expect(storage.polls.map(({ request }) => request.limit)).toEqual([31]);
  });

  it.each([
    [false, [4]],
    [true, [2, 2]],
  ])('splits a small claim only if the storage pipelines claims (%s)', async (pipelinesClaims, limits) => {
    storage.capabilities = { ...storage.capabilities, shared: true, pipelinesClaims };
    free = size = 4;
    await turns();
    storage.polls.pop()!.answer(Array.from({ length: 4 }, () => job));
    await turns();
    await freed(4);
    expect(storage.polls.map(({ request }) => request.limit)).toEqual(limits);
  });

  it('sends one claim for the workers that become free in one turn', async () => {
    await turns();
    storage.polls.pop()!.answer(Array.from({ length: 8 }, () => job));
    await turns();
    await Promise.all([freed(1), freed(2), freed(3)]);
    expect(storage.polls.map(({ request }) => request.limit)).toEqual([6]);
  });

  it('makes a second claim for workers that become free while a claim is pending', async () => {
    free = 1;
    await turns();
    await freed(2);
    expect(storage.polls.map(({ request }) => request.limit)).toEqual([1, 2]);
  });

  it('never asks for more jobs than there are free workers, across all pending claims', async () => {
    free = 0;
    for (let i = 0; i < 40; i++) {
      await freed(1);
      expect(asked()).toBeLessThanOrEqual(free);
      if (i % 3 === 2) {
        const poll = storage.polls.shift()!;
        poll.answer(Array.from({ length: poll.request.limit }, () => job));
        await turns();
        expect(asked()).toBeLessThanOrEqual(free);
      }
    }
  });

  it('does not keep one poll per worker open on an empty queue', async () => {
    free = 1;
    for (let i = 0; i < 20; i++) await freed(1);
    expect(storage.polls.length).toBe(8);
    for (const poll of storage.polls.splice(0)) poll.answer([job]);
    await turns();
    expect(asked()).toBe(free);
  });

  it('aborts its polls and stops claiming when it is stopped', async () => {
    await turns();
    const [poll] = storage.polls;
    pacer.stop();
    expect(poll!.request.signal?.aborted).toBe(true);
    poll!.answer([job]);
    await turns();
    await freed(1);
    expect(storage.polls).toHaveLength(1);
  });
});
