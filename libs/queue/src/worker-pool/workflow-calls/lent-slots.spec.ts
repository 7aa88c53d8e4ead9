// A job that polls for other jobs must let them use its slot, or its group would be deadlocked.
import { jest } from '@jest/globals';
import { OrchdError } from '@orchd/storage';
import type { CancelContext, WorkflowContext } from '../../handler/durable-context.js';
import type { JobRequest } from '../../job/job-request.js';
import type { Job } from '../../job/job.js';
import { createTestQueue, type TestQueue, type TestQueueOptions } from '../../testing/create-test-queue.js';
import { ChildStore } from './child-store.js';
import { HOUR } from '../../workflow/workflow.fixture.js';

type Group = JobRequest['group'];

const ORDERED = { key: 'ada', limit: 1 };
const KEPT = { ...ORDERED, keepSlot: true };
const SILENT = { debug: () => undefined, warn: () => undefined, error: () => undefined };

let queue: TestQueue;
let ran: string[];
afterEach(() => {
  jest.restoreAllMocks();
  return queue.close();
});

async function open(handlers: TestQueueOptions['handlers']): Promise<void> {
  ran = [];
  queue = await createTestQueue({ log: SILENT, handlers: { ...handlers, check: () => undefined } });
}

async function currentWaits(id: string): Promise<unknown[]> {
  return (await queue.timeline(id))!.entries.filter(({ status }) => status === 'waiting');
}

describe('A clean-up that waits for a grandchild in its group', () => {
  async function cancelTrip(group: Group): Promise<string> {
    await open({
      trip: {
        handle: (_: Job, ctx: WorkflowContext) => ctx.children('legs', [{ type: 'leg' }]),
        cancelOnFailure: true,
        onCancel: () => ran.push('trip undone'),
      },
      leg: (_: Job, ctx: WorkflowContext) => ctx.children('bookings', [{ type: 'booking', group }]),
      booking: {
        handle: (_: Job, ctx: WorkflowContext) => ctx.children('checks', [{ type: 'check', delayMs: HOUR }]),
        async onCancel(_: Job, ctx: CancelContext) {
          await ctx.sleep('refund', 10_000);
          ran.push('booking undone');
        },
      },
    });
    const { id } = await queue.enqueue({ type: 'trip', group, children: [{ type: 'check' }] });
    await queue.advance(1000);
    await queue.cancel(id);
    return id;
  }

  it('lets the grandchild clean up first', async () => {
    const id = await cancelTrip(ORDERED);
    await queue.advance(60_000);
    expect(await queue.get(id)).toMatchObject({ state: 'cancelled', cleanUp: 'done' });
    expect(ran).toEqual(['booking undone', 'trip undone']);
  });

  it('has one current wait in its timeline, and is run to completion by the test queue', async () => {
    const id = await cancelTrip(ORDERED);
    await queue.drain();
    const { runAt, startedAt } = (await queue.get(id))!;
    expect(await currentWaits(id)).toMatchObject([{ kind: 'children', startedAt, until: runAt }]);
    expect(await queue.runToCompletion(id)).toMatchObject({ cleanUp: 'done' });
  });
});

describe('A parent whose children do not fit in the storage', () => {
  let room: number;

  /** Each import enqueues two rows in separate batches, and the storage has room for one. With `freesRoom`, a row that runs frees it. */
  async function startImports(group: Group, row: Partial<JobRequest>, freesRoom: boolean): Promise<string[]> {
    room = 1;
    const { add } = ChildStore.prototype;
    const added = new Set<string>();
    jest.spyOn(ChildStore.prototype, 'add').mockImplementation(async function (this: ChildStore, parent, batch) {
      if (!added.has(parent.id + batch.name)) {
        if (room === 0) throw new OrchdError('storage_full', 'no room');
        room--;
        added.add(parent.id + batch.name);
      }
      return add.call(this, parent, batch);
    });
    await open({
      async import({ payload }: Job, ctx: WorkflowContext) {
        await ctx.step('start', () => ran.push(`import ${String(payload)}`));
        await ctx.children('first', [{ type: 'row', ...row }], { timeoutMs: 0 });
        await ctx.children('second', [{ type: 'row', ...row }]);
      },
      row: () => (room += Number(freesRoom)),
    });
    const jobs = await queue.enqueueMany(['a', 'b'].map((payload) => ({ type: 'import', payload, group })));
    return jobs.map(({ id }) => id);
  }

  it.each([ORDERED, KEPT])('lets the rows in its group make room with %j', async (group) => {
    const ids = await startImports(group, { group }, true);
    await queue.advance(60_000);
    for (const id of ids) expect(await queue.get(id)).toMatchObject({ state: 'done', log: [expect.stringContaining('room')] });
  });

  it('frees its slot while it has no open child, if it has a limit of 1', async () => {
    const [, second] = await startImports(ORDERED, {}, false);
    await queue.advance(10_000);
    expect(ran).toEqual(['import a', 'import b']);
    expect(await currentWaits(second!)).toMatchObject([{ kind: 'children' }]);
    room = 3;
    expect(await queue.runToCompletion(second!)).toMatchObject({ state: 'done' });
  });

  it('keeps its slot while it has no open child, if it has keepSlot', async () => {
    await startImports(KEPT, { group: KEPT }, false);
    await queue.advance(10_000);
    expect(ran).toEqual(['import a']);
  });

  it('keeps its place in the order while its open children are outside its group', async () => {
    await startImports(ORDERED, { delayMs: HOUR }, true);
    await queue.advance(10_000);
    expect(ran).toEqual(['import a']);
  });
});
