// Polling is turned off, so a wait finishes only if it is notified or if the test calls `poll`.
import { jest } from '@jest/globals';
import { OrchdError, type JobRecord, type NewJob, type StorageAdapter } from '@orchd/storage';
import { newJobId } from '@orchd/storage/internal';
import { MemoryStorageAdapter } from '@orchd/storage/memory';
import { ManualClock } from '@orchd/storage/testing';
import { turns, until } from '../worker-pool/pool.fixture.js';
import { FINISHED_CHANNEL, INTEREST_CHANNEL } from './channels.js';
import { RENEW_MS } from './interest.js';
import { JobWaits, type WaitEnd } from './job-waits.js';
import { markedFields } from './marks.js';
import { OutcomePublisher } from './outcome-publisher.js';

const HOUR = 3_600_000;

let storage: MemoryStorageAdapter;
let clock: ManualClock;
let waits: JobWaits;
let worker: OutcomePublisher;
let lostChannels: string[];
let sent: string[];

/** The storage as one of several processes sees it: shared, and without the events of the others. */
function newProcess(): StorageAdapter {
  const own: Partial<StorageAdapter> = {
    capabilities: { ...storage.capabilities, shared: true, broadcasts: true, records: true },
    subscribe: () => () => undefined,
    async broadcast(channel, text) {
      sent.push(channel);
      if (!lostChannels.includes(channel)) await storage.broadcast(channel, text);
    },
    ack(lease, result, { broadcast, remove } = {}) {
      if (broadcast) sent.push(`ack ${broadcast.channel}`);
      return storage.ack(lease, result, { remove, broadcast: lostChannels.includes(FINISHED_CHANNEL) ? undefined : broadcast });
    },
  };
  return new Proxy(storage, {
    get(_, name) {
      const value: unknown = Reflect.get(own, name) ?? Reflect.get(storage, name);
      return typeof value === 'function' ? (value.bind(storage) as unknown) : value;
    },
  });
}

async function startWorker(): Promise<OutcomePublisher> {
  const publisher = new OutcomePublisher(newProcess(), clock);
  await publisher.interest.listen();
  await turns();
  return publisher;
}

function startWaits(publisher = new OutcomePublisher(newProcess(), clock)): JobWaits {
  const started = new JobWaits(newProcess(), publisher);
  const poll = started.poller.poll.bind(started.poller);
  started.poller.poll = (id, step, signal) => poll(id, step, signal, new ManualClock());
  return started;
}

beforeEach(async () => {
  [clock, lostChannels, sent] = [new ManualClock(), [], []];
  storage = new MemoryStorageAdapter({ clock });
  await storage.open();
  waits = startWaits();
  worker = await startWorker();
});

afterEach(async () => {
  waits.close();
  await storage.close();
});

const claim = async (): Promise<JobRecord> => (await storage.claim({ queue: 'default', limit: 1, owner: 'test', leaseMs: HOUR }))[0]!;
const newJob = (more: Partial<NewJob>): NewJob => ({ id: 'a', queue: 'default', type: 'job', payload: '"secret"', ...more });

async function running(removeOnDone = false, id = 'a'): Promise<JobRecord> {
  await storage.enqueue([newJob({ id, removeOnDone })]);
  return claim();
}

async function finish(job: JobRecord, result: unknown, publisher = worker): Promise<void> {
  await publisher.ack({ job }, JSON.stringify(result));
  publisher.finished(job);
}

/** Resolves once the wait has read its job and announced it. */
async function startWait(id = 'a', timeoutMs = 50_000): Promise<{ job: Promise<unknown> }> {
  const job = waits.forJob(id, timeoutMs);
  await turns();
  return { job };
}

async function advance(...steps: number[]): Promise<void> {
  for (const ms of steps) {
    clock.advance(ms);
    await turns();
  }
}

async function poll(afterMs = 0): Promise<void> {
  clock.advance(afterMs);
  waits.poller.wakeAll();
  await turns();
}

describe('a wait for a job of another process', () => {
  it('is notified by the ack, and by nothing else', async () => {
    const job = await running();
    const wait = await startWait();
    sent = [];
    await finish(job, 1);
    expect(await wait.job).toMatchObject({ state: 'done', payload: 'secret', result: 1 });
    expect([sent, await storage.listRecords('outcome')]).toEqual([[`ack ${FINISHED_CHANNEL}`], []]);
  });

  it('is the only reason for a worker to send or keep anything, and stops being one when it is no longer renewed', async () => {
    const job = await running(true);
    await startWait('a', 1000);
    await advance(1000, RENEW_MS, RENEW_MS, RENEW_MS);
    sent = [];
    await finish(job, 1);
    await finish(await running(true, 'b'), 1);
    await turns();
    expect([sent, await storage.listRecords('outcome')]).toEqual([[], []]);
  });

  it('is renewed, which makes up for a lost announcement', async () => {
    const job = await running();
    lostChannels = [INTEREST_CHANNEL];
    const wait = await startWait();
    lostChannels = [];
    await advance(RENEW_MS, RENEW_MS, RENEW_MS, RENEW_MS);
    await finish(job, 1);
    expect(await wait.job).toMatchObject({ result: 1 });
  });

  it('is announced and answered together with more waits than one broadcast can hold', async () => {
    const jobs: JobRecord[] = [];
    for (let i = 0; i < 200; i++) jobs.push(await running(false, `${i}`.padStart(100, 'x')));
    const waiting = jobs.map(({ id }) => waits.forJob(id, HOUR));
    await turns();
    await Promise.all(jobs.map((job) => worker.nack({ job }, { code: 'discarded', message: 'no' }, { dead: true })));
    for (const job of jobs) worker.finished(job);
    expect((await Promise.all(waiting)).map((job) => job?.state)).toEqual(jobs.map(() => 'dead'));
  });

  it.each([false, true])('is answered if it is announced after the job has finished (removeOnDone: %s)', async (removeOnDone) => {
    const job = await running(removeOnDone);
    lostChannels = [INTEREST_CHANNEL];
    const wait = await startWait();
    await finish(job, 1);
    lostChannels = [];
    // The start of a worker makes the process repeat its waits.
    await startWorker();
    expect(await wait.job).toMatchObject({ state: 'done', result: 1 });
  });

  it('gets a large removed result if it is cut off for most of its timeout, and the worker has exited', async () => {
    const job = await running(true);
    const wait = await startWait('a', HOUR);
    lostChannels = [INTEREST_CHANNEL, FINISHED_CHANNEL];
    const result = 'é🙂'.repeat(50_000);
    await advance(HOUR / 4);
    await worker.ack({ job }, JSON.stringify(result));
    await poll(HOUR / 2);
    expect(await wait.job).toMatchObject({ state: 'done', payload: null, result });
  });

  it('puts off the removal three times if the storage does not take the outcome, and gets the result after that', async () => {
    const job = await running(true);
    const wait = await startWait();
    const write = jest.spyOn(storage, 'changeRecord').mockRejectedValue(new OrchdError('outcome_unknown', 'the command timed out'));
    for (let i = 0; i < 3; i++) await expect(finish(job, 1)).rejects.toMatchObject({ code: 'storage_unavailable' });
    expect(await storage.get('a')).toMatchObject({ state: 'active' });
    lostChannels = [INTEREST_CHANNEL];
    await worker.ack({ job }, '1');
    write.mockRestore();
    worker.finished(job);
    expect(await wait.job).toMatchObject({ result: 1 });
  });

  it('does not put off the removal if the disk is full', async () => {
    const job = await running(true);
    await startWait();
    jest.spyOn(storage, 'changeRecord').mockRejectedValue(new OrchdError('storage_full', 'the disk is full'));
    await finish(job, 1);
    expect(await storage.get('a')).toBeNull();
  });

  it('gives a busy worker several seconds to answer if it has never seen the job, unless this process has deleted the job', async () => {
    waits.enqueued({ id: 'a', created: true, state: 'ready', queue: 'default', type: 'job' }, clock.monoMs(), false);
    await finish(await running(true), 1);
    lostChannels = [INTEREST_CHANNEL];
    const wait = await startWait();
    await poll(4000);
    lostChannels = [];
    await poll(500);
    expect(await wait.job).toMatchObject({ result: 1 });
    waits.forget('a');
    expect(await waits.forJob('a', HOUR)).toBeNull();
  });

  it('asks for a removed result if its announcement was lost', async () => {
    const job = await running(true);
    lostChannels = [INTEREST_CHANNEL];
    const wait = await startWait();
    await finish(job, 1);
    lostChannels = [];
    await poll();
    expect(await wait.job).toMatchObject({ result: 1 });
  });

  it('does not report a removed job as missing if it is closed before it can get the outcome', async () => {
    const job = await running(true);
    lostChannels = [INTEREST_CHANNEL];
    const wait = await startWait();
    await finish(job, 1);
    waits.close();
    expect(await wait.job).toMatchObject({ id: 'a', state: 'active' });
  });

  it('gets the error of a removed job that has died without a worker', async () => {
    await storage.enqueue([newJob({ removeOnDead: true, maxRequeues: 0 })]);
    const job = await claim();
    const wait = await startWait();
    await storage.requeue(job, 'lease_expired');
    worker.finished({ ...job, state: 'dead', error: { code: 'lease_expired', message: 'lost', at: 1 } });
    expect(await wait.job).toMatchObject({ state: 'dead', payload: null, error: { message: 'lost' } });
  });

  it('gets the result of the delivery that replaced a lost one', async () => {
    const lost = await running(true);
    const wait = await startWait();
    jest.spyOn(storage, 'ack').mockRejectedValueOnce(new OrchdError('outcome_unknown', 'the connection was lost'));
    await expect(finish(lost, 'lost')).rejects.toThrow('the connection was lost');
    await storage.requeue(lost, 'hung', 'its worker is lost');
    await finish(await claim(), 'stored', await startWorker());
    expect(await wait.job).toMatchObject({ result: 'stored' });
  });

  it('does not get an outcome that the storage rejected, when the job is cancelled and deleted', async () => {
    const job = await running(true);
    const wait = await startWait();
    await storage.release(job);
    await storage.cancel('a');
    await expect(finish(job, 1)).rejects.toMatchObject({ code: 'lease_lost' });
    await until(async () => (await storage.listRecords('outcome')).length === 0, 'the outcome to be withdrawn');
    await storage.deleteJob('a');
    await poll();
    await poll(1000);
    expect(await wait.job).toBeNull();
  });

  it('finds a job with a generated id after its removal', async () => {
    const id = newJobId();
    await finish(await running(true, id), 1);
    waits.enqueued({ id, created: true, state: 'ready', queue: 'default', type: 'job' }, clock.monoMs(), false);
    clock.advance(30_000);
    expect(await waits.forJob(id, HOUR)).toMatchObject({ result: 1 });
  });

  it('finds a job with another id after its removal only if this process has enqueued it', async () => {
    const id = 'a';
    const sentAtMs = clock.monoMs();
    await finish(await running(true, id), 1);
    clock.advance(30_000);
    expect(await waits.forJob(id, HOUR)).toBeNull();
    waits.enqueued({ id, created: true, state: 'ready', queue: 'default', type: 'job' }, sentAtMs, false);
    expect(await waits.forJob(id, HOUR)).toMatchObject({ result: 1 });
  });
});

describe('a wait for the result of a job that this process has just created', () => {
  async function resultAndReads(id: string, result: unknown, isIdGiven: boolean): Promise<[unknown, number]> {
    await waits.interest.listen();
    const job = await running(false, id);
    waits.enqueued({ id, created: true, state: 'ready', queue: 'default', type: 'job' }, clock.monoMs(), false, isIdGiven);
    const get = jest.spyOn(storage, 'get');
    const waiting = waits.forResult(id, HOUR);
    await turns();
    await finish(job, result);
    return [await waiting, get.mock.calls.length];
  }

  it.each([{ text: 'two words' }, null])('takes the result %j from the notice, without a read', async (result) => {
    expect(await resultAndReads(newJobId(), result, false)).toEqual([{ result }, 0]);
  });

  it('takes the result from the notice if a busy worker receives the announcement during its ack', async () => {
    await running(false, 'other');
    await startWait('other');
    const id = newJobId();
    const job = await running(false, id);
    waits.enqueued({ id, created: true, state: 'ready', queue: 'default', type: 'job' }, clock.monoMs(), false);
    const ack = storage.ack.bind(storage);
    jest.spyOn(storage, 'ack').mockImplementation((...args) => turns().then(() => ack(...args)));
    const finishing = finish(job, 1);
    expect(await waits.forResult(id, HOUR)).toEqual({ result: 1 });
    await finishing;
  });

  it('takes the result from the ack if this process runs the job', async () => {
    waits.close();
    waits = startWaits(worker);
    expect(await resultAndReads(newJobId(), 1, false)).toEqual([{ result: 1 }, 0]);
  });

  it('reads a large result', async () => {
    const result = 'x'.repeat(2000);
    expect(await resultAndReads(newJobId(), result, false)).toMatchObject([{ state: 'done', result }, 1]);
  });

  it.each(['a', newJobId()])('reads the job if the caller has chosen its id, which may have been used before (%#)', async (id) => {
    expect(await resultAndReads(id, 1, true)).toMatchObject([{ state: 'done', result: 1 }, 2]);
  });
});

describe('if an id is reused, a wait', () => {
  it.each(['the same', 'another'])('does not get the outcome of the earlier job, which %s process has run', async (where) => {
    const earlier = await running(true);
    const first = await startWait();
    await finish(earlier, 1);
    await first.job;
    if (where === 'the same') {
      waits.close();
      waits = startWaits(worker);
    }
    clock.advance(5);
    const later = await running(true);
    const second = await startWait();
    await storage.ack(later, '2', { remove: true });
    await poll();
    await poll(1000);
    expect(await second.job).toBeNull();
    expect(await waits.forJob('a', HOUR)).toBeNull();
  });

  it('does not take the outcome of the earlier job for a recent one because the storage replies slowly', async () => {
    const earlier = await running(true);
    const first = await startWait();
    await finish(earlier, 1);
    await first.job;
    clock.advance(5);
    waits.enqueued({ id: 'a', created: true, state: 'ready', queue: 'default', type: 'job' }, clock.monoMs(), false);
    await storage.ack(await running(true), '2');
    const list = storage.listRecords.bind(storage);
    jest.spyOn(storage, 'listRecords').mockImplementation((...args) => list(...args).finally(() => clock.advance(10)));
    const second = await startWait();
    await poll(5000);
    expect(await second.job).toBeNull();
  });

  it('does not move on to the later job', async () => {
    const earlier = await running(true);
    const wait = await startWait();
    lostChannels = [FINISHED_CHANNEL];
    await finish(earlier, 1);
    clock.advance(5);
    await finish(await running(false), 2);
    await poll();
    expect(await wait.job).toMatchObject({ result: 1 });
  });
});

describe('a wait for a marked job', () => {
  /** @param beforeReply runs after the job is stored, and before the caller learns of that */
  async function startCall(more: Partial<NewJob> = {}, beforeReply?: () => Promise<void>): Promise<{ end: Promise<WaitEnd> }> {
    await waits.interest.listen();
    const enqueue: Parameters<JobWaits['forRequest']>[0]['enqueue'] = async (mark) => {
      const job = newJob(more);
      const [outcome] = await storage.enqueue([{ ...job, ...markedFields(job, mark, waits.storage.capabilities) }]);
      await beforeReply?.();
      return outcome!;
    };
    sent = [];
    const end = waits.forRequest({ enqueue, mayLoseMark: false, warn: () => undefined }, HOUR);
    await turns();
    return { end };
  }

  it.each([false, true])('needs neither an announcement nor a read (the ack overtakes the enqueue: %s)', async (overtakes) => {
    const get = jest.spyOn(storage, 'get');
    const run = async (): Promise<void> => finish(await claim(), 'a b');
    const call = await startCall({}, overtakes ? run : undefined);
    if (!overtakes) await run();
    expect(await call.end).toEqual({ enqueued: expect.objectContaining({ id: 'a' }), result: 'a b' });
    expect([sent, get.mock.calls]).toEqual([[`ack ${FINISHED_CHANNEL}`], []]);
  });

  it('reads a large result from the outcome of a job that its worker has removed', async () => {
    const call = await startCall({ removeOnDone: true });
    await finish(await claim(), 'x'.repeat(10_000));
    expect(await storage.get('a')).toBeNull();
    expect(await call.end).toMatchObject({ job: { result: 'x'.repeat(10_000) } });
  });

  it('gets its own outcome if the id has been reused before its first read', async () => {
    const call = await startCall({ removeOnDone: true });
    lostChannels = [FINISHED_CHANNEL];
    await finish(await claim(), 1);
    clock.advance(5);
    await finish(await running(), 2);
    await poll();
    expect(await call.end).toMatchObject({ job: { result: 1 } });
  });

  it('deletes the job itself if its worker cannot keep the outcome in a shared record', async () => {
    Object.assign(waits.storage.capabilities, { records: false });
    const call = await startCall({ removeOnDone: true });
    await finish(await claim(), 1);
    expect(await storage.get('a')).toMatchObject({ state: 'done' });
    await poll();
    expect(await call.end).toMatchObject({ job: { result: 1 } });
    expect(await storage.get('a')).toBeNull();
  });
});

it.each([undefined, null, 5])('rejects the id %s without announcing it, which would terminate the process', async (id) => {
  await turns();
  sent = [];
  await expect(waits.forJob(id as never, HOUR)).rejects.toMatchObject({ code: 'invalid_argument', field: 'id' });
  await turns();
  expect(sent).toEqual([]);
});
