import { jest } from '@jest/globals';
import { Test } from '@nestjs/testing';
import { HandlerRegistry } from '../handler/handler.registry.js';
import { RateLimited } from '../handler/thrown-outcomes.js';
import type { JobRequest } from '../job/job-request.js';
import type { Job } from '../job/job.js';
import { silentLog } from '../logging/log.js';
import { JobHandler, OnJobEvent } from '../nest/decorators.js';
import { QueueService } from '../queue.service.js';
import { createQueue, type CreateQueueOptions, type Queue } from '../standalone/create-queue.js';
import { OrchdTesting } from '../testing/orchd-testing.js';
import { OrchdTestingModule } from '../testing/orchd-testing.module.js';
import { JobWaits } from '../results/job-waits.js';
import { ResultTimeoutError } from '../results/results.js';
import { until } from '../worker-pool/pool.fixture.js';

@JobHandler('file.import', { maxAttempts: 2 })
@JobHandler('file.export', { queue: 'exports' })
class Files {
  readonly heard: string[] = [];

  handle({ type }: Job): string {
    return type;
  }

  @OnJobEvent('done', { queue: 'exports' })
  exported({ type }: Job): void {
    this.heard.push(type);
  }
}

@JobHandler('file.scan')
class Scanner extends Files {}

let queue: Queue | undefined;
let warnings: string[];

async function open(options: CreateQueueOptions = {}): Promise<Queue> {
  warnings = [];
  return (queue = await createQueue({ storage: 'memory', log: { ...silentLog, warn: (text) => warnings.push(text) }, ...options }));
}

afterEach(() => queue?.close());

describe('a class with two @JobHandler decorators', () => {
  it('handles both types, and its listener can select a queue', async () => {
    const imports = [OrchdTestingModule.forRoot({ workers: { queues: { default: 1, exports: 1 } } })];
    const app = await (await Test.createTestingModule({ imports, providers: [Files, Scanner] }).compile()).init();
    try {
      expect(Array.from(app.get(HandlerRegistry).all(), ({ type }) => type)).toEqual(['file.import', 'file.export', 'file.scan']);
      await app.get(QueueService).enqueueMany([{ type: 'file.import' }, { type: 'file.export' }]);
      expect(await app.get(OrchdTesting).drain()).toMatchObject({ done: 2 });
      await until(() => app.get(Files).heard.length > 0, 'the listener');
      expect(app.get(Files).heard).toEqual(['file.export']);
    } finally {
      await app.close();
    }
  });

  it('supplies the defaults of both types as a remote handler', async () => {
    const producer = await open({ remoteHandlers: [Files], strict: true });
    await producer.enqueueMany([{ type: 'file.import' }, { type: 'file.export' }]);
    expect((await producer.list()).jobs).toMatchObject([{ maxAttempts: 2 }, { queue: 'exports' }]);
  });
});

it.each<[string, (queue: Queue) => Promise<unknown>]>([
  ['delayMs', (q) => q.enqueue({ type: 'mail' }, { delayMs: 5 } as never)],
  ['atomic', (q) => q.enqueueMany([{ type: 'mail' }], { atomic: true } as never)],
  ['backoff.type', (q) => q.enqueue({ type: 'mail', backoff: { type: 'fixed' } as never })],
  ['backoff', (q) => q.enqueue({ type: 'mail', backoff: 5000 as never })],
  ['jobs[0].children[0].backoff.jitter', (q) => q.enqueueMany([{ type: 'a', children: [{ type: 'b', backoff: { jitter: 1 } }] as never }])],
  ['statuses', (q) => q.list({ statuses: ['dead'] } as never)],
  ['state', (q) => q.get('a', { state: 'dead' } as never)],
  ['recursive', (q) => q.cancel('a', { recursive: true } as never)],
  ['fromStep', (q) => q.retry('a', { fromStep: 'charge' } as never)],
  ['step', (q) => q.previewRetry('a', { step: 'charge' } as never)],
  ['step', (q) => q.saved('a', { of: 'steps', step: 'charge' } as never)],
  ['timeout', (q) => q.waitFor('a', { timeout: 5 } as never)],
  ['options', (q) => q.result('a', '5s' as never)],
  ['options', (q) => q.enqueueAndWait({ type: 'mail' }, '5s' as never)],
  ['timeoutMs', (q) => q.enqueueAndWait({ type: 'mail' }, Date.now())],
  ['options', (q) => q.pause('default', 5000 as never)],
  ['options', (q) => q.pauseGroup('default', 'acme', 5000 as never)],
  ['period', (q) => q.fleet.activity('default', { period: 'day' } as never)],
  ['type', (q) => q.schedules.list({ type: 'mail' } as never)],
  ['payload', (q) => q.schedules.run('nightly', { payload: 1 } as never)],
  ['children', (q) => q.delete(...(['a', { children: true }] as unknown as [string]))],
  ['force', (q) => q.runNow(...(['a', { force: true }] as unknown as [string]))],
  ['force', (q) => q.update(...(['a', { priority: 1 }, { force: true }] as unknown as [string, object]))],
])('rejects the unknown option %s of a call, and changes nothing', async (field, call) => {
  const producer = await open();
  await producer.enqueue({ type: 'mail', id: 'a', delayMs: 3_600_000 });
  await producer.schedules.put('nightly', { type: 'mail', cron: '0 3 * * *' });
  const state = () => Promise.all([producer.list(), producer.queues(), producer.groups('default')]);
  const before = await state();
  await expect(call(producer)).rejects.toMatchObject({ code: 'invalid_argument', field });
  expect(await state()).toEqual(before);
});

it('uses a number in place of the options of a wait as its timeout', async () => {
  const producer = await open();
  const request = { type: 'mail', delayMs: 3_600_000 };
  const { id } = await producer.enqueue(request);
  const forJob = jest.spyOn(JobWaits.prototype, 'forJob');
  const forResult = jest.spyOn(JobWaits.prototype, 'forResult');
  const forRequest = jest.spyOn(JobWaits.prototype, 'forRequest');

  expect(await producer.waitFor(id, 5)).toMatchObject({ state: 'delayed' });
  await expect(producer.result(id, 6)).rejects.toBeInstanceOf(ResultTimeoutError);
  await expect(producer.enqueueAndWait(request, 7)).rejects.toBeInstanceOf(ResultTimeoutError);

  expect([forJob, forResult, forRequest].map(({ mock }) => mock.calls[0]![1])).toEqual([5, 6, 7]);
  jest.restoreAllMocks();
});

it.each<[string, (queue: Queue) => unknown]>([
  ['once', (q) => q.on('done', () => undefined, { once: true } as never)],
  ['count', (q) => q.schedules.preview({ everyMs: 1000 }, { count: 9 } as never)],
  ['queues', () => OrchdTestingModule.forRoot({ queues: {} } as never)],
  ['group', () => new RateLimited(1000, { group: true } as never)],
])('throws for the unknown option %s of a synchronous call', async (field, call) => {
  const producer = await open();
  expect(() => call(producer)).toThrow(expect.objectContaining({ code: 'invalid_argument', field }));
});

it.each<[string, object]>([
  ['schedules', { schedules: 'false' }],
  ['healthCheck', { healthCheck: 'true' }],
  ['autoStart', { autoStart: '0' }],
  ['backoff.delay', { handlers: { mail: { handle: () => null, backoff: { delay: 5000 } } } }],
  ['backoff', { handlers: { mail: { handle: () => null, backoff: 5000 } } }],
  [
    'schedules.often.backoff.delay',
    { handlers: { mail: { handle: () => null, schedules: { often: { everyMs: 1000, backoff: { delay: 5 } } } } } },
  ],
])('does not start with a mistake in %s', async (field, options) => {
  await expect(open(options)).rejects.toMatchObject({ code: 'invalid_argument', field });
});

it('accepts an unknown option without a value, and the index that map passes', async () => {
  const producer = await open({ schedules: null as never });
  await producer.enqueue({ type: 'mail', id: 'a', backoff: { delayMs: undefined } as object }, { delayMs: undefined } as object);
  expect(await Promise.all(['a'].map(producer.get.bind(producer)))).toMatchObject([{ id: 'a' }]);
  expect(await Promise.all(['a'].map(producer.cancel.bind(producer) as (id: string) => unknown))).toMatchObject([{ state: 'cancelled' }]);
});

it('rejects a transaction in every change that cannot join it', async () => {
  const producer = await open();
  await producer.enqueue({ type: 'mail', id: 'a' });
  const before = await producer.get('a');
  const calls: [target: object, methods: string, ...args: unknown[]][] = [
    [producer, 'cancel delete update retry runNow startOver pause resume', 'a'],
    [producer, 'update startOver', 'a', { payload: 1 }],
    [producer, 'pauseGroup resumeGroup', 'default', 'acme'],
    [producer, 'purge enqueueAndWait', { type: 'mail' }],
    [producer, 'bulk', 'cancel', { type: 'mail' }],
    [producer.schedules, 'put pause resume delete run', 'nightly'],
    [producer.fleet, 'stopClaiming resumeClaiming dismiss overrideQueue resetQueue', 'default'],
  ];
  for (const [target, methods, ...args] of calls) {
    for (const method of methods.split(' ')) {
      const call = (target as Record<string, (...args: unknown[]) => unknown>)[method]!(...args, { transaction: {} });
      await expect(call).rejects.toMatchObject({ code: 'invalid_argument', field: 'transaction' });
    }
  }
  expect(await producer.get('a')).toEqual(before);
  expect(await producer.cancel('a', { transaction: undefined } as object)).toMatchObject({ state: 'cancelled' });
  expect(await Promise.all(['a'].map(producer.delete.bind(producer)))).toEqual([true]);
});

it('applies states and offset to a list and a search', async () => {
  const producer = await open();
  const added = await producer.enqueueMany(
    Array.from({ length: 1010 }, (_, i) => ({ type: 'mail', payload: i, delayMs: (i % 2) * 60_000 })),
  );
  const { id } = await producer.cancel(added[0]!.id);
  const query = { states: ['ready', 'delayed'], offset: 1002, limit: 2 } as const;
  expect((await producer.list(query)).jobs).toMatchObject([{ payload: 1003 }, { payload: 1004 }]);
  expect((await producer.search({ ...query, text: 'mail' })).jobs).toMatchObject([{ payload: 7 }, { payload: 6 }]);
  expect(await producer.search({ states: query.states, text: id })).toMatchObject({ jobs: [], exact: [] });
  expect(await producer.list({ offset: 10_000 })).toEqual({ jobs: [], nextCursor: null });
  for (const invalid of [{ offset: 10_001 }, { offset: -1 }, { cursor: id }, { patienceMs: 5 }]) {
    await expect(producer.list({ ...query, ...invalid })).rejects.toMatchObject({ field: 'offset' });
  }
  expect(warnings).toEqual([]);
});

it('rounds a fractional delay up, and treats a negative one as 0', async () => {
  const producer = await open();
  await producer.enqueueMany([60_000.1, -5].map((delayMs) => ({ type: 'mail', delayMs })));
  expect((await producer.list()).jobs.map(({ runAt, createdAt }) => runAt - createdAt)).toEqual([60_001, 0]);
});

it.each([{ type: 'embed' }, { type: 'embed', queue: 'ai' }])('explains how to enqueue %j for another process', async (request) => {
  const worker = await open({ handlers: { mail: () => undefined } });
  await expect(worker.enqueue(request)).rejects.toThrow("If another process runs 'embed', list it in remoteHandlers");
});

describe('a request that is merged into a running job', () => {
  it.each<[Partial<JobRequest>, string]>([
    [{ unique: { key: 'mailbox' } }, "until: 'started'"],
    [{ id: 'mailbox', delayMs: 1 }, 'its own id'],
  ])('causes a warning if that job has made it with %j', async (options, remedy) => {
    const next = () => queue!.enqueue({ type: 'poll', ...options });
    const worker = await open({ handlers: { poll: () => Promise.resolve().then(next) } });
    expect(await worker.result((await next()).id)).toMatchObject({ created: false });
    expect(warnings).toEqual([expect.stringContaining(remedy)]);
  });

  it.each([{ unique: { key: 'mailbox' } }, { id: 'mailbox' }])('causes no warning if another caller repeats %j', async (options) => {
    let finish: ((result: null) => void) | undefined;
    const worker = await open({ handlers: { poll: () => new Promise((resolve) => (finish = resolve)) } });
    await worker.enqueue({ type: 'poll', ...options });
    await until(() => finish !== undefined, 'the handler');
    expect(await worker.enqueue({ type: 'poll', ...options })).toMatchObject({ created: false, state: 'active' });
    finish!(null);
    expect(warnings).toEqual([]);
  });
});
