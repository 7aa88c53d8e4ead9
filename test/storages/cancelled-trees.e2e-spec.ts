// A cancellation frees slots, for which other jobs of the same cancellation wait. None of those jobs may become ready.
import { afterEach, expect, it, jest } from '@jest/globals';
import type { StorageSettings } from '@orchd/storage';
import type { JobRequest } from '../../libs/queue/src/job/job-request.js';
import { createQueue, type Queue } from '../../libs/queue/src/standalone/index.js';
import { describeQueues } from '../harness/every-storage.js';
import { eventually, ServiceFixture } from '../harness/index.js';

jest.setTimeout(300_000);

/** A page of children has 100 jobs, and a page of a bulk action has 500. */
const [ROWS, JOBS] = [110, 510];
const KEPT = { key: 'acme', limit: 2, keepSlot: true };
const ORDERED = { key: 'ada', limit: 1 };
const ignore = (): void => undefined;

let queue: Queue;
// Hooks run in the order of their definition, and the queue must close before the fixture deletes its directory.
afterEach(async () => {
  jest.restoreAllMocks();
  await queue.close();
});
const orchd = new ServiceFixture();

const times = (length: number, request: JobRequest): JobRequest[] => Array.from({ length }, () => request);
const row = (group: JobRequest['group']): JobRequest => ({ type: 'row', group });
const parent = (children: JobRequest[], group?: JobRequest['group']): JobRequest => ({ type: 'parent', payload: children, group });

async function open(settings: StorageSettings): Promise<void> {
  queue = await createQueue({
    ...settings,
    queues: { default: 8, failing: 1 },
    shutdownGraceMs: 0,
    log: { error: ignore, warn: ignore, debug: ignore },
    handlers: {
      row: (_, ctx) => ctx.waitForSignal('confirmed'),
      parent: ({ payload }, ctx) => ctx.children('parts', payload as JobRequest[]),
      undoing: { handle: ({ payload }, ctx) => ctx.children('parts', payload as JobRequest[]), onCancel: ignore },
      async sleeper(_, ctx) {
        await ctx.children('reminders', [{ type: 'row' }], { timeoutMs: 0 });
        await ctx.sleep('next-day', 86_400_000);
      },
      failing: {
        queue: 'failing',
        maxAttempts: 1,
        cancelOnFailure: true,
        onCancel: ignore,
        async handle({ payload }, ctx) {
          await ctx.race([ctx.children('parts', payload as JobRequest[]), ctx.waitForSignal('fail')]);
          throw new Error('declined');
        },
      },
    },
  });
}

/** Resolves with the first job's id when every job waits. */
async function start(...requests: JobRequest[]): Promise<string> {
  const [first] = await queue.enqueueMany(requests);
  await queue.untilEmpty();
  return first!.id;
}

/** Pauses the queue, and checks for ready jobs whenever the action lists a page of jobs or children. */
async function expectNoStart(action: () => Promise<unknown>): Promise<void> {
  await queue.pause('default');
  const { storage } = queue.internals;
  const [list, saved] = [storage.list.bind(storage), storage.saved.bind(storage)];
  const ready = new Set<string>();
  async function noteReady(): Promise<void> {
    for (const { id } of (await list({ queue: 'default', state: 'ready', brief: true })).jobs) ready.add(id);
  }
  jest.spyOn(storage, 'list').mockImplementation((query) => noteReady().then(() => list(query)));
  jest.spyOn(storage, 'saved').mockImplementation((id, query) => noteReady().then(() => saved(id, query)));
  await action();
  expect([[...ready], await queue.counts('default', ['delayed', 'ready'])]).toEqual([[], { delayed: 0, ready: 0 }]);
}

const TREES: [string, JobRequest[]][] = [
  ['rows that keep their slots', times(ROWS, row(KEPT))],
  ['rows of one group under several parents', times(3, parent(times(3, row(KEPT))))],
  ['parents that lend their slots', times(4, parent(times(3, row(KEPT)), KEPT))],
  ['rows under the holder of another slot', [row(ORDERED), parent(times(3, row(ORDERED)), KEPT)]],
];

describeQueues(orchd, (place) => {
  it.each(TREES)('cancel with children starts none of the %s', async (_, children) => {
    await open(await place());
    const id = await start(parent(children));
    await expectNoStart(() => queue.cancel(id, { children: true }));
  });

  it.each(TREES)('a failed job stops, and does not start, the %s', async (_, children) => {
    await open(await place());
    const id = await start({ type: 'failing', payload: children });
    await expectNoStart(async () => {
      await queue.signal(id, 'fail');
      await eventually('the clean-up', async () => (await queue.get(id))?.cleanUp === 'done');
    });
  });

  it.each([
    ['cancel', ORDERED],
    ['cancel', { ...KEPT, limit: 1 }],
    ['a bulk cancel', ORDERED],
    ['a bulk cancel', { ...KEPT, limit: 1 }],
  ])('%s of a job with cancelOnFailure stops the rows that hold its slot in %j', async (action, group) => {
    await open(await place());
    const id = await start({ type: 'failing', payload: times(3, { ...row(group), queue: 'failing' }), group });
    await queue.pause('failing');
    await (action === 'cancel' ? queue.cancel(id) : queue.bulk('cancel', { type: 'failing' }));
    expect(await queue.counts('failing', ['cancelled'])).toEqual({ cancelled: 3 });
    await queue.resume('failing');
    expect(await queue.waitFor(id)).toMatchObject({ state: 'cancelled', cleanUp: 'done' });
  });

  it('cancel leaves the rows of a job without cancelOnFailure alone, although it waits for their slot', async () => {
    await open(await place());
    const id = await start({ type: 'undoing', payload: times(3, row(ORDERED)), group: ORDERED });
    expect(await queue.cancel(id)).toMatchObject({ cleanUp: 'started', waitsFor: 'group' });
    expect(await queue.counts('default', ['cancelled'])).toEqual({ cancelled: 0 });
  });

  it.each([
    ['lend their slots to children', times(2, parent([row(KEPT)], KEPT)), row(KEPT)],
    ['have a child with a slot', [parent([row(ORDERED)])], row(ORDERED)],
  ])('a bulk cancel with children postpones parents that %s', async (_, parents, waiting) => {
    await open(await place());
    const meta = { user: 'ada' };
    await start(...parents.map((request) => ({ ...request, meta })));
    await start(...times(JOBS, { ...waiting, meta }));
    await expectNoStart(() => queue.bulk('cancel', { meta }, { children: true }));
  });

  it.each(['cancel', 'delete'] as const)('a bulk %s postpones the child of a selected holder', async (action) => {
    await open(await place());
    await start({ type: 'sleeper', group: ORDERED });
    await start(...times(JOBS, row(ORDERED)));
    await expectNoStart(() => queue.bulk(action, { states: ['delayed'] }));
  });

  it('a bulk cancel with children starts no job of the same page', async () => {
    await open(await place());
    await start(parent([row(ORDERED)]));
    await start(...times(3, row(ORDERED)));
    await expectNoStart(() => queue.bulk('cancel', { states: ['delayed'] }, { children: true }));
  });
});
