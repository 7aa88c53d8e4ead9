import { afterEach, beforeEach, describe, expect, it, jest } from '@jest/globals';
import { OrchdError, type JobRecord } from '@orchd/storage';
import { MemoryStorageAdapter } from '@orchd/storage/memory';
import { ManualClock } from '@orchd/storage/testing';
import { HandlerRegistry } from '../handler/handler.registry.js';
import type { JobRequest } from '../job/job-request.js';
import { silentLog } from '../logging/log.js';
import { QueueService } from '../queue.service.js';
import { childId, idPrefix } from '../workflow/saved/child-ids.js';
import { actedOnKey, markChildrenActedOn } from '../workflow/saved/no-retry.js';
import type { BulkFilter, BulkOptions } from './bulk-types.js';

let storage: MemoryStorageAdapter;
let queue: QueueService;
let warnings: string[];

beforeEach(async () => {
  storage = new MemoryStorageAdapter({ clock: new ManualClock() });
  await storage.open();
  warnings = [];
  queue = new QueueService(storage, new HandlerRegistry(), { log: { ...silentLog, warn: (line: string) => warnings.push(line) } });
});
afterEach(() => storage.close());

/** Each job has its id as its type, so that it can be claimed alone. */
const tree = (id: string, ...children: JobRequest[]): JobRequest => ({ id, type: id, ...(children.length > 0 && { children }) });

async function claim(type: string): Promise<JobRecord> {
  return (await storage.claim({ queue: 'default', types: [type], limit: 1, owner: 'test', leaseMs: 60_000, waitMs: 0 }))[0]!;
}

async function kill(...types: string[]): Promise<void> {
  for (const type of types) await storage.nack(await claim(type), { code: 'failed', message: 'down' }, { dead: true });
}

/** Adds the child of a `ctx.children` call. Its type is the name of the call. */
async function addChild(parent: JobRecord, name: string): Promise<string> {
  const id = childId(idPrefix(parent, name), 0);
  await storage.enqueue([{ id, queue: 'default', type: name, payload: 'null', parent: parent.id }], { lease: parent });
  return id;
}

async function retry(filter: BulkFilter = {}, options: BulkOptions = {}) {
  const ids: string[] = [];
  const { skippedBy } = await queue.bulk('retry', filter, { all: true, ...options, onPage: (page) => ids.push(...page) });
  return { ids, ...skippedBy };
}

it('retries children before a parent that was never released', async () => {
  await queue.enqueue(tree('a', tree('b', tree('c'))));
  await kill('c', 'b', 'a');
  expect((await retry()).ids).toEqual(['c', 'b', 'a']);
});

it('reads nothing per job to retry plain jobs and the children of one parent', async () => {
  await queue.enqueueMany([tree('a'), tree('b'), tree('parent', tree('c'), tree('d'))]);
  await kill('a', 'b', 'c', 'd');
  const reads = (['list', 'signals', 'saved'] as const).map((method) => jest.spyOn(storage, method));
  expect(await retry()).toEqual({ ids: ['a', 'b', 'c', 'd'] });
  expect(reads.map(({ mock }) => mock.calls.length)).toEqual([1, 1, 1]);
});

describe('a job that was started over', () => {
  let child: string;
  beforeEach(async () => {
    await queue.enqueue(tree('order'));
    const order = await claim('order');
    child = await addChild(order, 'ship');
    await storage.release(order);
    await kill('ship', 'order');
  });

  it('is skipped with its children, even when the copy and then the job itself are gone', async () => {
    const { id: copy } = await queue.startOver('order');
    await queue.delete(copy);
    expect(await queue.whyNotRetry('order')).toEqual({ reason: 'started_over', copy });
    expect((await queue.timeline('order'))!.entries.map(({ kind }) => kind)).not.toContain('received');
    for (const dryRun of [true, false]) expect(await retry({}, { dryRun })).toEqual({ ids: [], started_over: 2 });
    await queue.delete('order');
    expect(await retry({ parent: 'order' })).toEqual({ ids: [], started_over: 1 });
  });

  it('can be retried by its id or with force, and is still skipped after another death', async () => {
    await queue.delete((await queue.startOver('order')).id);
    await queue.retry('order');
    expect(await queue.whyNotRetry('order')).toBeNull();
    await kill('order');
    expect(await retry()).toEqual({ ids: [], started_over: 2 });
    expect(await retry({}, { force: true })).toEqual({ ids: [child, 'order'] });
  });

  it('is recognized by the key of its copy if the signal was not stored', async () => {
    jest.spyOn(storage, 'signal').mockRejectedValueOnce(new OrchdError('storage_unavailable', 'down'));
    await expect(queue.startOver('order')).rejects.toMatchObject({ code: 'outcome_unknown' });
    expect(await retry()).toEqual({ ids: [], started_over: 2 });
  });

  it('cannot be imitated with a signal', async () => {
    await expect(queue.signal('order', 'orchd:no-retry', {})).rejects.toMatchObject({ field: 'name' });
  });

  it('is skipped if it was cancelled', async () => {
    await queue.retry('order');
    await queue.cancel('order');
    await queue.startOver('order');
    expect(await retry({ states: ['cancelled'] })).toEqual({ ids: [], started_over: 1 });
  });
});

describe('the children that a parent has acted on', () => {
  it('are skipped with their descendants, unless the filter has their parent', async () => {
    await queue.enqueue(tree('order', tree('dead', tree('grandchild')), tree('cancelled'), tree('late')));
    await kill('grandchild', 'dead');
    await queue.cancel('cancelled');
    await queue.runNow('order');
    const order = await claim('order');
    const unread = await addChild(order, 'unread');
    await markChildrenActedOn(storage, order, null);
    await storage.ack(order);
    await kill('late', 'unread');
    expect(await retry({ states: ['dead', 'cancelled'] })).toEqual({ ids: [unread], parent_acted: 4 });
    for (const id of ['order', 'dead']) await queue.delete(id);
    expect(await retry()).toEqual({ ids: [], parent_acted: 2 });
    expect(await retry({ parent: 'order' })).toEqual({ ids: ['late'] });
  });

  it('are skipped only if they have saved steps if the parent has stored with-steps, until it acts again', async () => {
    await queue.enqueue(tree('order', tree('plain'), tree('early'), tree('late')));
    const dieAfterStep = async (type: string) => {
      const child = await claim(type);
      await storage.save(child, 'step:reserve', '');
      await storage.nack(child, { code: 'failed', message: 'down' }, { dead: true });
    };
    await kill('plain');
    await dieAfterStep('early');
    await queue.runNow('order');
    const order = await claim('order');
    await storage.save(order, 'orchd:acted-on:request', 'with-steps');
    await dieAfterStep('late');
    expect([await queue.whyNotRetry('plain'), await queue.whyNotRetry('late')]).toEqual([null, { reason: 'parent_acted' }]);
    expect(await retry({}, { dryRun: true })).toEqual({ ids: ['plain'], parent_acted: 2 });
    await markChildrenActedOn(storage, order, null);
    await storage.ack(order, null, { remove: true });
    expect(await retry()).toEqual({ ids: [], parent_acted: 3 });
  });

  it('are marked per call, again after a failure, and with one read after that', async () => {
    await queue.enqueue(tree('order'));
    const order = await claim('order');
    const [, other] = [await addChild(order, 'ship'), await addChild(order, 'mail')];
    await kill('ship', 'mail');
    jest.spyOn(storage, 'signal').mockRejectedValueOnce(new OrchdError('storage_unavailable', 'down'));
    await expect(markChildrenActedOn(storage, order, 'ship')).rejects.toThrow('down');
    await markChildrenActedOn(storage, order, 'ship');
    const saved = jest.spyOn(storage, 'saved');
    await markChildrenActedOn(storage, order, 'ship');
    expect(saved).toHaveBeenCalledTimes(1);
    await storage.ack(order, null, { remove: true });
    expect(await retry()).toEqual({ ids: [other], parent_acted: 1 });
  });
});

describe('parentMovedOn', () => {
  const logged = (jobs: string) => [expect.stringContaining(`${jobs} whose parent has moved on`)];
  let order: JobRecord;
  beforeEach(async () => {
    await queue.enqueueMany([tree('order'), tree('plain')]);
    order = await claim('order');
    for (const name of ['ship', 'mail']) await addChild(order, name);
    await kill('ship', 'mail', 'plain');
  });

  it.each<[string, () => Promise<unknown>, number, string]>([
    ['is done', () => storage.ack(order), 2, '2 jobs'],
    ['is gone', () => storage.ack(order, null, { remove: true }), 2, '2 jobs'],
    ['has stored with-steps for one call', () => storage.save(order, actedOnKey(order, idPrefix(order, 'ship')), 'with-steps'), 1, '1 job'],
  ])('counts the children of a parent that %s, and logs only the real retry', async (_, moveOn, parentMovedOn, jobs) => {
    await moveOn();
    for (const dryRun of [true, false]) {
      expect(await queue.bulk('retry', {}, { all: true, dryRun, onProgress: jest.fn() })).toMatchObject({ count: 3, parentMovedOn });
    }
    expect(warnings).toEqual(logged(jobs));
  });

  it('is absent if the parent only died of its children', async () => {
    await storage.nack(order, { code: 'failed', message: 'down' }, { dead: true });
    expect(await queue.bulk('retry', {}, { all: true })).not.toHaveProperty('parentMovedOn');
    expect(warnings).toEqual([]);
  });

  it('counts marked children only if they are retried', async () => {
    await markChildrenActedOn(storage, order);
    expect(await queue.bulk('retry', {}, { all: true })).not.toHaveProperty('parentMovedOn');
    expect(await queue.bulk('retry', { parent: 'order' }, { limit: 1 })).toMatchObject({ parentMovedOn: 1 });
    expect(await queue.bulk('retry', {}, { all: true, force: true })).toMatchObject({ parentMovedOn: 1 });
  });

  it('is reported and logged if the storage fails part-way', async () => {
    await storage.ack(order);
    jest.spyOn(storage, 'redrive').mockRejectedValueOnce(new OrchdError('storage_unavailable', 'down'));
    await expect(queue.bulk('retry', { parent: 'order' })).rejects.toMatchObject({ report: { parentMovedOn: 1 } });
    expect(warnings).toEqual(logged('1 job'));
  });
});
