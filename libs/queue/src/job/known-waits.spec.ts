import { jest } from '@jest/globals';
import { OrchdError, type JobRecord, type StorageAdapter } from '@orchd/storage';
import { MemoryStorageAdapter } from '@orchd/storage/memory';
import { ManualClock } from '@orchd/storage/testing';
import { turns, until } from '../worker-pool/pool.fixture.js';
import { FINISHED_CHANNEL, WAITS_CHANNEL } from './id-channel.js';
import { JobPoller } from './job-poller.js';
import { KnownWaits } from './known-waits.js';
import { ackJob } from './settle-job.js';

const HOUR = 3_600_000;

let storage: MemoryStorageAdapter;
/** It only advances when a test relies on polling. */
let clock: ManualClock;
let poller: JobPoller;
let worker: StorageAdapter;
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
  };
  return new Proxy(storage, {
    get(_, name) {
      const value: unknown = Reflect.get(own, name) ?? Reflect.get(storage, name);
      return typeof value === 'function' ? (value.bind(storage) as unknown) : value;
    },
  });
}

beforeEach(async () => {
  storage = new MemoryStorageAdapter();
  await storage.open();
  [clock, lostChannels, sent] = [new ManualClock(), [], []];
  poller = new JobPoller(newProcess(), clock);
  worker = await startWorker();
});

afterEach(async () => {
  poller.close();
  await storage.close();
});

async function startWorker(): Promise<StorageAdapter> {
  const process = newProcess();
  await KnownWaits.of(process).listen();
  await KnownWaits.of(process).idle();
  return process;
}

async function claim(): Promise<JobRecord> {
  return (await storage.claim({ queue: 'default', limit: 1, owner: 'test', leaseMs: HOUR }))[0]!;
}

async function running(removeOnDone = false, id = 'a'): Promise<JobRecord> {
  await storage.enqueue([{ id, queue: 'default', type: 'job', payload: '"secret"', removeOnDone }]);
  return claim();
}

async function finish(job: JobRecord, result: unknown, process = worker): Promise<void> {
  await ackJob(process, { job }, JSON.stringify(result));
  KnownWaits.of(process).finished(job.id);
}

/** Resolves once the wait has read its job and announced it. */
async function startWait(id = 'a'): Promise<{ job: Promise<unknown> }> {
  const job = poller.outcome(id, HOUR).then((outcome) => outcome.job);
  await turns();
  return { job };
}

async function advance(...steps: number[]): Promise<void> {
  for (const ms of steps) {
    clock.advance(ms);
    await turns();
  }
}

describe('a wait for a job of another process', () => {
  it('finishes without polling', async () => {
    const job = await running();
    const wait = await startWait();
    await finish(job, 1);
    expect(await wait.job).toMatchObject({ state: 'done', payload: 'secret', result: 1 });
    expect(await storage.listRecords('outcome')).toEqual([]);
  });

  it('is the only reason for a worker to send or keep anything', async () => {
    sent = [];
    await finish(await running(true), 1);
    await turns();
    expect([sent, await storage.listRecords('outcome')]).toEqual([[], []]);
  });

  it.each([false, true])('is answered if it is announced after the job has finished (removeOnDone: %s)', async (removeOnDone) => {
    const job = await running(removeOnDone);
    lostChannels = [WAITS_CHANNEL];
    const wait = await startWait();
    await finish(job, 1);
    lostChannels = [];
    // The start of a worker makes the process repeat its waits.
    await startWorker();
    expect(await wait.job).toMatchObject({ state: 'done', result: 1 });
  });

  it('gets a large removed result by polling if the worker dies right after the ack', async () => {
    const job = await running(true);
    const wait = await startWait();
    lostChannels = [WAITS_CHANNEL, FINISHED_CHANNEL];
    const result = 'é🙂'.repeat(50_000);
    await ackJob(worker, { job }, JSON.stringify(result));
    await advance(20);
    expect(await wait.job).toMatchObject({ state: 'done', payload: null, result });
  });

  it('asks for a removed result if its announcement was lost', async () => {
    const job = await running(true);
    lostChannels = [WAITS_CHANNEL];
    const wait = await startWait();
    await finish(job, 1);
    lostChannels = [];
    await advance(20);
    expect(await wait.job).toMatchObject({ result: 1 });
  });

  it('polls as before if the worker sends no notifications', async () => {
    const job = await running();
    const wait = await startWait();
    await storage.ack(job, '1');
    await advance(20);
    expect(await wait.job).toMatchObject({ result: 1 });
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
    await advance(20, 1000);
    expect(await wait.job).toBeNull();
  });

  it('finds a job that was removed before its first read only if the id cannot have been reused', async () => {
    await finish(await running(true), 1);
    expect((await poller.outcome('a', HOUR)).job).toBeNull();
    poller.generatedIds.add('a');
    expect((await poller.outcome('a', HOUR)).job).toMatchObject({ result: 1 });
  });

  it('does not get the outcome of an earlier job with the same id', async () => {
    const earlier = await running(true);
    const first = await startWait();
    await finish(earlier, 1);
    await first.job;
    await until(() => Date.now() > earlier.createdAt + 1, 'a later timestamp');
    await storage.enqueue([{ id: 'a', queue: 'default', type: 'job', payload: 'null' }]);
    const second = await startWait();
    await storage.deleteJob('a');
    await advance(20, 1000);
    expect(await second.job).toBeNull();
  });
});
