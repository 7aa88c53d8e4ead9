import { jest } from '@jest/globals';
import { Test } from '@nestjs/testing';
import { OrchdError, StorageModule } from '@orchd/storage';
import { z } from 'zod';
import type { CancelContext, WorkflowContext } from '../../handler/durable-context.js';
import { DiscardJob } from '../../handler/thrown-outcomes.js';
import type { Job } from '../../job/job.js';
import { JobHandler, OnJobCancel } from '../../nest/decorators.js';
import { QueueModule } from '../../queue.module.js';
import { QueueService } from '../../queue.service.js';
import { RESERVED } from '../../workflow/saved/reserved.js';
import { createTestQueue } from '../../testing/create-test-queue.js';
import { WorkerPoolModule } from '../../worker-pool.module.js';
import { until } from '../pool.fixture.js';
import { SandboxFixture } from '../sandbox/sandbox.fixture.js';
import { HOUR, latch, Workflow } from '../../workflow/workflow.fixture.js';

let w: Workflow;
beforeEach(async () => {
  w = await Workflow.create();
});
afterEach(() => w.f.close());

const onCancel = ({ failure }: Job, ctx: CancelContext) => ctx.step('refund', w.work(`refund ${failure?.code}`));
const options = { cancelOnFailure: true, onCancel, maxAttempts: 1 };
const fail = () => Promise.reject(new Error('no stock'));
const noStock = { message: expect.stringContaining('no stock') };

it.each<[string, Workflow['handler'], string]>([
  ['the last attempt', fail, 'failed'],
  ['a step', (ctx) => ctx.step('ship', fail), 'discarded'],
  ['DiscardJob', () => Promise.reject(new DiscardJob('no stock')), 'discarded'],
])('cleans up after %s, and keeps the failure visible', async (_, handler, code) => {
  const events: string[] = [];
  for (const name of ['failed', 'retry', 'dead', 'cancelled'] as const) w.f.registry.events.on(name, () => events.push(name));
  await w.start(handler, options);
  expect(await w.finish()).toMatchObject({ state: 'cancelled', cleanUp: 'done', failure: noStock, error: noStock });
  expect([w.ran, events]).toEqual([[`refund ${code}`], ['failed', 'cancelled']]);
  await expect(w.f.queue.result(w.id)).rejects.toMatchObject({ ...noStock, job: { failure: { code } } });
  const attempt = { kind: 'attempt', attempt: 1, status: 'failed', error: noStock.message };
  expect((await w.f.queue.timeline(w.id))!.entries).toContainEqual(expect.objectContaining(attempt));
  await expect(w.f.queue.retry(w.id)).rejects.toMatchObject({ code: 'conflict' });
});

it.each([
  ['the job', 0],
  ['its child', 1],
])('cleans up if a restarted service forbids the cancellation of %s until the lease is renewed', async (_, earlierCalls) => {
  const { storage } = w.f;
  const [cancel, extend] = [storage.cancel.bind(storage), jest.spyOn(storage, 'extend')];
  let [calls, renewalsAtRestart] = [0, -1];
  jest.spyOn(storage, 'cancel').mockImplementation((id) => {
    if (calls++ === earlierCalls) renewalsAtRestart = extend.mock.calls.length;
    return extend.mock.calls.length > renewalsAtRestart ? cancel(id) : Promise.reject(new OrchdError('forbidden', 'not held'));
  });
  w.f.registry.register('parcel', () => undefined);
  await w.start((ctx) => ctx.children('ship', [{ type: 'parcel', delayMs: HOUR }], { timeoutMs: 0 }).then(fail), options);
  expect(await w.settled()).toMatchObject({ state: 'cancelled', cleanUp: 'done', childCounts: { cancelled: 1 } });
  expect([w.ran, calls]).toEqual([['refund failed'], 3]);
});

it.each([
  ['timeout', { timeoutMs: 100 }],
  ['hung', { heartbeatTimeoutMs: 100, maxRequeues: 0 }],
])('cleans up after the error %s', async (code, limits) => {
  const late = latch();
  await w.start(() => w.ran.push('start') && late.promise, { ...options, ...limits });
  await until(() => w.ran.length > 0, 'the handler');
  w.f.clock.advance(125);
  await until(() => w.ran.length > 1, 'the clean-up');
  late.open();
  expect([(await w.finish()).state, w.ran]).toEqual(['cancelled', ['start', `refund ${code}`]]);
});

it('does not clean up while attempts are left', async () => {
  await w.start(w.work('read', 1), { ...options, maxAttempts: 2 });
  expect([(await w.finish()).state, w.ran]).toEqual(['done', ['read', 'read']]);
});

it('reports no failure after a cancellation', async () => {
  await w.start((ctx) => ctx.sleep('pause', HOUR), options);
  await w.settled();
  await w.f.queue.cancel(w.id);
  expect([(await w.finish()).failure, w.ran]).toEqual([undefined, ['refund undefined']]);
});

it.each([
  ['has finished', onCancel],
  ['was skipped', (_: Job, ctx: CancelContext) => ctx.step('refund', fail)],
])('reports the failure in lists and in the event if the clean-up %s', async (_, cleanUp) => {
  const { queue, registry } = w.f;
  const event = new Promise((resolve) => registry.events.on('cancelled', resolve));
  await w.start(fail, { ...options, onCancel: cleanUp });
  if ((await w.finish()).state === 'dead') await queue.cancel(w.id, { dead: true, force: true });
  const { jobs, exact } = await queue.search({ text: w.id, brief: true });
  const found = [await event, ...jobs, ...exact, ...(await queue.list()).jobs];
  expect(found).toMatchObject(new Array(4).fill({ state: 'cancelled', failure: noStock }));
});

it('gives the clean-up its own attempts, and new ones after a retry', async () => {
  const attempts: number[] = [];
  await w.start(fail, { ...options, onCancel: (_, { attempt }) => attempts.push(attempt) && w.work('read', 4)() });
  expect(await w.finish()).toMatchObject({ state: 'dead', failure: noStock, error: { message: 'read is down' }, earlierErrors: [noStock] });
  await w.f.queue.retry(w.id);
  expect(await w.finish()).toMatchObject({ state: 'cancelled', error: noStock });
  expect(attempts).toEqual([1, 2, 3, 1, 2]);
});

it('waits for the clean-up of a grandchild whose parent has finished, and spares the children of clean-ups', async () => {
  const { registry } = w.f;
  registry.register('notice', ({ payload }) => w.ran.push(String(payload)));
  const notify = (payload: string) => (_: Job, ctx: CancelContext) =>
    ctx.children('undo', [{ type: 'notice', payload, delayMs: payload === 'parcel' ? 5000 : 0 }]);
  registry.register('parcel', (_, ctx) => ctx.sleep('pack', HOUR), { onCancel: notify('parcel') });
  registry.register('shipment', (_, ctx) => ctx.children('parcels', [{ type: 'parcel' }]));
  await w.start((ctx) => ctx.children('ship', [{ type: 'shipment' }], { timeoutMs: 1000 }).then(fail), {
    ...options,
    onCancel: notify('order'),
  });
  await until(async () => (await w.f.queue.list({ state: 'delayed' })).jobs.length === 3, 'the tree');
  await w.finish();
  expect(w.ran).toEqual(['parcel', 'order']);
});

it('waits for the running step of a child', async () => {
  const carrier = latch();
  w.f.registry.register('parcel', (_, ctx) => ctx.step('ship', () => carrier.promise.then(w.work('ship'))), { onCancel: w.work('recall') });
  await w.start((ctx) => ctx.children('ship', [{ type: 'parcel' }], { timeoutMs: 100 }).then(fail), options);
  await w.skipWait();
  expect(await w.settled()).toMatchObject({ cleanUp: 'started', waitsFor: 'children' });
  carrier.open();
  await w.finish();
  expect(w.ran).toEqual(['ship', 'recall', 'refund failed']);
});

it('also stops its children before the clean-up of a cancellation', async () => {
  w.f.registry.register('parcel', (_, ctx) => ctx.sleep('pack', HOUR).then(w.work('ship')), { onCancel: w.work('recall') });
  await w.start((ctx) => ctx.children('ship', [{ type: 'parcel' }]), options);
  await until(async () => (await w.f.queue.list({ state: 'delayed' })).jobs.length === 2, 'the tree');
  await w.f.queue.cancel(w.id);
  await w.finish();
  expect(w.ran).toEqual(['recall', 'refund undefined']);
});

it.each([
  ['saving the failure', 'cancel'],
  ['cancelling the job', 'release'],
  ['the clean-up', 'ack'],
] as const)('never runs the handler again if the process is lost after %s', async (_, next) => {
  const { storage } = w.f;
  jest.spyOn(storage, next).mockImplementationOnce(async (): Promise<never> => {
    await storage.requeue(await w.f.record(w.id), 'lease_expired');
    throw new OrchdError('lease_lost', 'killed');
  });
  await w.start(w.work('check', 1, new DiscardJob('no stock')), { ...options, maxAttempts: 5 });
  expect(await w.finish()).toMatchObject({ state: 'cancelled', requeues: 1, error: noStock });
  expect(w.ran).toEqual(['check', 'refund discarded']);
});

it('does not cancel a later job with the same id after it has lost its lease', async () => {
  const { storage, pool } = w.f;
  const save = storage.save.bind(storage);
  const [saved, reply] = [latch(), latch()];
  const slowSave = jest.spyOn(storage, 'save').mockImplementation(async (lease, name, ...rest) => {
    await save(lease, name, ...rest);
    if (name !== RESERVED.failure) return;
    slowSave.mockRestore();
    saved.open();
    await reply.promise;
  });
  await w.start(fail, options);
  await saved.promise;
  await storage.requeue(await w.f.record(w.id), 'lease_expired');
  await w.f.inState(w.id, 'cancelled');
  await storage.forget(w.id);
  await w.f.enqueueRaw({ id: w.id, delayMs: HOUR });
  reply.open();
  await until(() => pool.isQuiet, 'the first delivery to settle');
  expect((await w.f.record(w.id)).state).toBe('delayed');
});

it('leaves a job dead that could not ask for a clean-up', async () => {
  const save = jest
    .spyOn(w.f.storage, 'save')
    .mockImplementationOnce(() => Promise.reject(new OrchdError('invalid_argument', 'old schema')));
  await w.start(w.work('charge'), options);
  expect([(await w.finish()).state, w.ran, save.mock.calls.map(([, name]) => name)]).toEqual(['dead', [], [RESERVED.cleanUp]]);
});

it('leaves a job dead that cannot be cancelled, and cleans it up after a retry', async () => {
  const forbidden = new OrchdError('forbidden', 'no scope');
  jest.spyOn(w.f.storage, 'cancel').mockRejectedValueOnce(forbidden).mockRejectedValueOnce(forbidden);
  await w.start(w.work('check', 1), options);
  expect(await w.finish()).toMatchObject({ state: 'dead', error: { message: 'check is down' } });
  await w.f.queue.retry(w.id);
  expect([(await w.finish()).state, w.ran]).toEqual(['cancelled', ['check', 'refund failed']]);
});

it('leaves a job with an invalid payload dead, so that it can be corrected', async () => {
  await w.start(w.work('charge'), { ...options, payload: z.unknown().refine(() => w.id === undefined) });
  const { state, cleanUp } = await w.finish();
  expect([state, cleanUp, w.ran]).toEqual(['dead', undefined, []]);
});

it.each([{ onCancel: undefined }, { cancelOnFailure: 'yes' as never }])('rejects %p', async (change) => {
  await expect(w.start(fail, { ...options, ...change })).rejects.toMatchObject({ field: 'cancelOnFailure' });
});

it('works in the test queue', async () => {
  const queue = await createTestQueue({
    log: { debug: () => undefined, warn: () => undefined, error: () => undefined },
    handlers: { order: { ...options, handle: fail } },
  });
  const { id } = await queue.enqueue({ type: 'order', removeOnDead: true });
  expect(await queue.runToCompletion(id).finally(() => queue.close())).toMatchObject({ state: 'cancelled', failure: noStock });
});

it('calls the method with @OnJobCancel', async () => {
  @JobHandler('order', { cancelOnFailure: true, maxAttempts: 1 })
  class Orders {
    handle = (_: unknown, ctx: WorkflowContext) => ctx.step('ship', fail);
    @OnJobCancel()
    undo(job: Job, ctx: CancelContext) {
      return onCancel(job, ctx);
    }
  }
  const imports = [StorageModule.forRoot({ storage: 'memory' }), QueueModule.forRoot(), WorkerPoolModule.forRoot()];
  const app = await (await Test.createTestingModule({ imports, providers: [Orders] }).compile()).init();
  const waiting = app.get(QueueService).enqueueAndWait({ type: 'order' });
  await expect(waiting.finally(() => app.close())).rejects.toMatchObject(noStock);
  expect(w.ran).toEqual(['refund discarded']);
});

it.each([
  ['thread', "ctx.step('ship', () => Promise.reject(new Error('down')))", 'discarded'],
  ['process', 'process.exit(1)', 'crashed'],
] as const)('applies the option of a module in a %s', async (runIn, body, code) => {
  const f = await SandboxFixture.create({}, runIn);
  try {
    const source = `export const options = { cancelOnFailure: true, onCancel: (job, ctx) => ctx.log(job.failure.code) };
      export const handle = (job, ctx) => ${body};`;
    f.handler('main', source, { maxAttempts: 1 });
    expect((await f.inState(await f.enqueue('main'), 'cancelled')).log).toContain(code);
  } finally {
    await f.close();
  }
});
