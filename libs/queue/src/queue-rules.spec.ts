import { jest } from '@jest/globals';
import { MemoryStorageAdapter } from '@orchd/storage/memory';
import { ManualClock } from '@orchd/storage/testing';
import { defineJob } from './handler/define-job.js';
import type { JobRequest } from './job/job-request.js';
import { RemoteWorkers } from './remote-workers/remote-workers.js';
import { createQueue, type CreateQueueOptions, type Queue } from './standalone/create-queue.js';
import { FaultyStorage, turns } from './worker-pool/pool.fixture.js';

const HOUR_MS = 3_600_000;
let clock: ManualClock;
let storage: MemoryStorageAdapter;
let processes: Queue[];
let warnings: string[];

beforeEach(() => {
  clock = new ManualClock();
  storage = new MemoryStorageAdapter({ clock });
  // The processes share the storage, so it outlives each of them.
  jest.spyOn(storage, 'close').mockResolvedValue();
  processes = [];
  warnings = [];
});

afterEach(async () => {
  for (const queue of processes) await queue.close();
  jest.restoreAllMocks();
  await storage.close();
});

async function start(options: CreateQueueOptions): Promise<Queue> {
  const note = (line: string): void => {
    warnings.push(line);
  };
  const log = { debug: () => undefined, warn: note, error: note };
  processes.push(await createQueue({ adapter: storage, clock, log, random: () => 0, ...options }));
  await turns();
  return processes.at(-1)!;
}

async function pass(ms: number, times = 1): Promise<void> {
  for (let i = 0; i < times; i++) {
    clock.advance(ms);
    await turns();
  }
}

/** Adds dead jobs, whose ids start with their queue. */
async function bury(...ids: string[]): Promise<void> {
  for (const id of ids) {
    const queue = id.split('-')[0]!;
    await storage.enqueue([{ id, queue, type: 'unhandled', payload: 'null' }]);
    const [job] = await storage.claim({ queue, limit: 1, owner: 'spec', leaseMs: 1000 });
    await storage.nack(job!, { code: 'failed', message: 'no' }, { dead: true });
  }
}

const storedIds = async (): Promise<string[]> => (await storage.list()).jobs.map(({ id }) => id);
const storedRules = async (): Promise<string[]> =>
  (await storage.listRecords('queue-retention')).map(({ name, text }) => `${name} ${text}`);

describe('the defaults of a queue', () => {
  const defaults = { priority: 1, maxAttempts: 2, maxRequeues: 3, timeoutMs: 4, backoff: { baseMs: 5 }, removeOnDone: true };
  const handler = { type: 'known', queue: 'mail', maxAttempts: 7, timeoutMs: 8, backoff: { capMs: 9 }, removeOnDone: false };

  it.each<[string, JobRequest, object]>([
    ['apply before the global ones', { type: 'send', queue: 'mail' }, { ...defaults, backoff: { baseMs: 5, capMs: 60 } }],
    ['do not apply to another queue', { type: 'send' }, { priority: 5, maxAttempts: 20, timeoutMs: 0 }],
    ['yield to a handler', { type: 'known' }, { priority: 1, maxAttempts: 7, timeoutMs: 0, backoff: { baseMs: 5, capMs: 9 } }],
    ['yield to a definition', defineJob('defined', { queue: 'mail', priority: 6 }).request(null), { priority: 6, maxAttempts: 2 }],
    ['yield to a request', { type: 'send', queue: 'mail', priority: 0, timeoutMs: 6, removeOnDone: false }, { priority: 0, timeoutMs: 6 }],
  ])('%s, also without workers', async (title, request, expected) => {
    const queue = await start({
      queues: { mail: { defaults } },
      maxAttempts: 20,
      retryBaseMs: 10,
      retryCapMs: 60,
      remoteHandlers: [handler],
    });
    const job = await storage.get((await queue.enqueue(request)).id);
    expect(job).toMatchObject(expected);
    expect(job!.removeOnDone ?? false).toBe(title.includes('global') || title.includes('definition'));
  });

  it.each<[object, string]>([
    [{ keepDead: -1 }, 'queues.mail.keepDead'],
    [{ defaults: 3 }, 'queues.mail.defaults'],
    [{ defaults: { attempts: 3 } }, 'queues.mail.defaults.attempts'],
    [{ defaults: { backoff: { baseMs: '1s' } } }, 'queues.mail.defaults.backoff.baseMs'],
  ])('are checked like its retention: %j is rejected', async (mail, field) => {
    await expect(start({ queues: { mail } })).rejects.toMatchObject({ code: 'invalid_argument', field });
  });
});

describe('the retention of a queue', () => {
  it('is applied by a process that does not declare the queue, with the global value for an omitted limit', async () => {
    await (await start({ queues: { quiet: { keepFinished: 5 }, audit: { keepDead: 0 } } })).close();
    await start({ handlers: {}, keepDead: 1 });
    await bury('quiet-1', 'quiet-2', 'audit-1', 'audit-2', 'noisy-1', 'noisy-2');
    await pass(2000);
    expect(await storedIds()).toEqual(['audit-1', 'audit-2', 'noisy-2', 'quiet-2']);
  });

  it.each(['listRecords', 'changeRecord'] as const)('stops all pruning while %s fails', async (method) => {
    const failing = jest.spyOn(storage, method).mockRejectedValue(new Error('no answer'));
    await start({ handlers: {}, keepDead: 1, queues: { quiet: { keepDead: 5 } } });
    await bury('quiet-1', 'noisy-1', 'noisy-2');
    await pass(2000, 2);
    expect(await storedIds()).toHaveLength(3);
    expect(warnings).toContainEqual(expect.stringMatching(/^pruner: .*no answer/));
    failing.mockRestore();
    await pass(2000);
    expect(await storedIds()).toEqual(['noisy-2', 'quiet-1']);
  });

  it('stops all pruning if its record is damaged', async () => {
    await start({ handlers: {}, keepDead: 1 });
    await storage.changeRecord({ kind: 'queue-retention', name: 'quiet', text: '{' });
    await bury('quiet-1', 'noisy-1');
    await pass(2000);
    expect(await storedIds()).toHaveLength(2);
  });

  it('is that of the process that started last, until that process has been gone for a day', async () => {
    await start({ handlers: {}, queues: { mail: { keepDead: 1 } } });
    const later = await start({ handlers: {}, queues: { mail: { keepDead: 2 } } });
    await pass(HOUR_MS, 26);
    expect(await storedRules()).toEqual(['mail {"keepDead":2}']);
    expect(warnings).toContainEqual(expect.stringContaining('a process that started later'));
    await later.close();
    await pass(HOUR_MS, 25);
    expect(await storedRules()).toEqual(['mail {"keepDead":1}']);
  });

  it('is removed a day after its last declaration, but only by a process that lists the queue', async () => {
    await (await start({ queues: { mail: { keepDead: 1 }, audit: { keepDead: 0 } } })).close();
    await start({ handlers: {}, queues: { mail: 1 } });
    await pass(HOUR_MS, 23);
    expect(await storedRules()).toHaveLength(2);
    await pass(HOUR_MS, 2);
    expect(await storedRules()).toEqual(['audit {"keepDead":0}']);
  });

  it.each([{}, undefined])('is rejected by name on a storage that cannot apply it, with the handlers %j', async (handlers) => {
    const adapter = new FaultyStorage();
    adapter.keepOnlyCore();
    const started = start({ adapter, handlers, queues: { mail: { keepDead: 1 } } });
    await expect(started).rejects.toMatchObject({ code: 'invalid_argument', field: 'queues.mail.keepDead' });
  });
});

describe('a global limit above the default', () => {
  const WEEK = { keepFinishedMs: 7 * 24 * HOUR_MS };

  async function finish(id: string): Promise<void> {
    await storage.enqueue([{ id, queue: 'mail', type: 'unhandled', payload: 'null' }]);
    await storage.cancel(id);
  }

  it.each([{}, undefined])('applies in other processes until its own has been gone for a day (handlers: %j)', async (handlers) => {
    const application = await start({ handlers, ...WEEK });
    await start({ handlers: {}, queues: { mail: { keepDead: 1 } } });
    await finish('a');
    await pass(HOUR_MS, 48);
    await application.close();
    await pass(HOUR_MS, 23);
    expect(await storedIds()).toEqual(['a']);
    await pass(HOUR_MS, 2);
    expect(await storedIds()).toEqual([]);
  });

  it.each<[CreateQueueOptions, object]>([
    [{}, { ...WEEK, keepFinished: 0 }],
    [{ keepFinishedMs: 24 * HOUR_MS }, { keepFinishedMs: 24 * HOUR_MS, keepFinished: 0 }],
    [{ keepFinished: 100_000 }, { ...WEEK, keepFinished: 100_000 }],
  ])('yields only to a more generous or an explicit one: a process with %j prunes by %j', async (own, policy) => {
    for (const limits of [
      { ...WEEK, keepFinished: 200_000 },
      { keepFinishedMs: 48 * HOUR_MS, keepFinished: 0 },
    ])
      await start(limits);
    const prune = jest.spyOn(storage, 'prune');
    await start({ handlers: {}, ...own });
    await pass(2000);
    expect(prune).toHaveBeenLastCalledWith(expect.objectContaining(policy));
  });

  it('is the only kind of global limit that is stored', async () => {
    await start({ handlers: {}, keepFinishedMs: 1000, keepFinished: 100_000 });
    await start({ handlers: {}, ...WEEK });
    expect(await storage.listRecords('global-retention')).toMatchObject([
      { name: 'keepFinishedMs-604800000', text: '{"keepFinishedMs":604800000}' },
    ]);
  });

  it('does not stop the pruning of a full storage, and is stored as soon as there is room', async () => {
    const failing = jest.spyOn(storage, 'changeRecord').mockRejectedValue(new Error('full'));
    await start({ handlers: {}, ...WEEK, keepDead: 1 });
    await bury('mail-1', 'mail-2');
    await pass(2000);
    expect(await storedIds()).toEqual(['mail-2']);
    failing.mockRestore();
    await pass(2000);
    expect(await storage.listRecords('global-retention')).toHaveLength(1);
  });

  it('stops the pruning of a process that depends on its record if that is damaged', async () => {
    await start({ handlers: {} });
    await storage.changeRecord({ kind: 'global-retention', name: 'keepFinishedMs-0', text: '{' });
    await finish('a');
    await pass(HOUR_MS, 25);
    expect(await storedIds()).toEqual(['a']);
  });

  it('is stored by a process that waits for its first remote worker', async () => {
    const queue = await start({});
    const workers = new RemoteWorkers(storage, queue.registry, queue, null, WEEK);
    workers.start();
    await workers.stop();
    expect(await storage.listRecords('global-retention')).toHaveLength(1);
  });
});

describe('a schedule in a queue whose defaults remove jobs', () => {
  it.each(['declared', 'stored'])('does not repeat a run for a process whose clock is behind (%s)', async (kind) => {
    const runs: string[] = [];
    const timing = { everyMs: 60_000 };
    const handle = ({ id }: { id: string }): number => runs.push(id);
    const handlers = { tick: { handle, ...(kind === 'declared' && { schedules: { often: timing } }) } };
    const options = { queues: { default: { defaults: { removeOnDone: true } } }, handlers };
    const first = await start(options);
    if (kind === 'stored') await first.schedules.put('often', { type: 'tick', ...timing });
    const [before] = await storage.schedules({});
    await pass(10_000, 6);
    expect(runs).toHaveLength(1);

    // The first process may also have crashed before it advanced the stored schedule.
    const [after] = await storage.schedules({});
    if (before) await storage.changeSchedule({ name: 'often', expected: after!.text, next: { text: before.text, dueAt: before.dueAt } });
    await start({ ...options, clock: new ManualClock(clock.wallMs() - 1000) });
    await pass(10_000, 3);
    expect(runs).toHaveLength(1);
  });
});
