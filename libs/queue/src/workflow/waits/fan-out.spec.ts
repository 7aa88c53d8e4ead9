import { jest } from '@jest/globals';
import { OrchdError } from '@orchd/storage';
import type { WorkflowContext } from '../../handler/durable-context.js';
import { DiscardJob, SnoozeJob } from '../../handler/thrown-outcomes.js';
import { turns, until } from '../../worker-pool/pool.fixture.js';
import type { ChildRequests } from './children.js';
import { HOUR, Workflow } from '../workflow.fixture.js';

const OPTIONS = { steps: {}, maxAttempts: 2 };
const PART = { type: 'part' };

let w: Workflow;
beforeEach(async () => {
  w = await Workflow.create();
  w.f.registry.register('part', w.work('part'));
});
afterEach(() => w.f.close());

function* rows(failures: number, error?: Error) {
  w.work('read', failures, error)();
  yield PART;
}

const refund = (ctx: WorkflowContext) => async (error: unknown) => {
  await ctx.step('refund', w.work('refund'));
  throw error;
};
const order = (requests: () => ChildRequests) => (ctx: WorkflowContext) => ctx.children('parts', requests()).catch(refund(ctx));

describe('An error in the requests of ctx.children', () => {
  it.each<[string, () => ChildRequests]>([
    ['children[0].priority', () => [{ ...PART, priority: 10 }]],
    ['children[0].payload', () => [{ ...PART, payload: 1n }]],
    ['read is down', () => rows(2)],
  ])('reaches the catch block in the last attempt: %s', async (text, requests) => {
    await w.start(order(requests), OPTIONS);
    expect(await w.finish()).toMatchObject({ state: 'dead', starts: 2, error: { message: expect.stringContaining(text) } });
    expect(w.ran.at(-1)).toBe('refund');
  });

  it.each([
    ['DiscardJob', OPTIONS, new DiscardJob('empty')],
    ['atMostOnce', { steps: {}, atMostOnce: true }, undefined],
  ])('is final at once with %s', async (_, options, error) => {
    await w.start(
      order(() => rows(1, error)),
      options,
    );
    await w.finish();
    expect(w.ran).toEqual(['read', 'refund']);
  });

  it.each([
    [1, new Error('reset')],
    [2, new SnoozeJob(HOUR)],
  ])('is withheld if the job runs again (%#)', async (failures, error) => {
    await w.start(
      order(() => rows(failures, error)),
      { steps: {}, maxAttempts: 3 - failures },
    );
    expect((await w.finish()).state).toBe('done');
    expect(w.ran).not.toContain('refund');
  });

  it('is not final during a shutdown', async () => {
    function* closing() {
      w.f.pool.drain();
      yield* rows(1);
    }
    await w.start(order(closing), { steps: {}, maxAttempts: 1 });
    await until(async () => w.ran.length > 0 && (await w.f.record(w.id)).state !== 'active', 'the delivery to finish');
    expect([(await w.f.record(w.id)).state, w.ran]).toEqual(['ready', ['read']]);
  });

  it('stays failed after the refund, even if the job is retried', async () => {
    await w.start(
      order(() => rows(2)),
      OPTIONS,
    );
    await w.finish();
    await w.f.queue.retry(w.id);
    expect((await w.finish()).state).toBe('dead');
    expect(w.ran).toEqual(['read', 'read', 'refund']);
  });

  it('is forgotten by a retry if no step has followed it', async () => {
    await w.start((ctx) => ctx.children('parts', rows(3)).results(), OPTIONS);
    await w.finish();
    await w.f.queue.retry(w.id);
    expect((await w.finish()).result).toEqual(['part']);
  });

  it('leaves the earlier batches enqueued, and keeps a bulk retry from repeating them', async () => {
    const requests = Array.from({ length: 1001 }, (_, i) => ({ ...PART, delayMs: HOUR, priority: i < 1000 ? 0 : 10 }));
    await w.start(
      order(() => requests),
      { steps: {}, maxAttempts: 1 },
    );
    expect([(await w.settled()).childCounts!.open, w.ran]).toEqual([1000, ['refund']]);
    const { id } = (await w.f.queue.list({ type: 'part', limit: 1 })).jobs[0]!;
    await w.f.queue.cancel(id);
    expect(await w.f.queue.whyNotRetry(id)).toEqual({ reason: 'parent_acted' });
  });

  it.each([false, true])('is withheld once all children have been enqueued (next to a sleep: %s)', async (sleeps) => {
    let reads = 0;
    function* onlyOnce() {
      if (reads++ > 0) throw new Error('the file is gone');
      yield PART;
    }
    await w.start(
      (ctx) => Promise.all([sleeps && ctx.sleep('nap', HOUR), order(onlyOnce)(ctx)]).then(() => ctx.sleep('after', HOUR)),
      OPTIONS,
    );
    expect(await w.finish()).toMatchObject({ state: 'dead', error: { message: 'the file is gone' } });
    expect(w.ran).toEqual(['part']);
  });
});

it('withholds an error of the storage in the last attempt of ctx.children', async () => {
  await w.start((ctx) => {
    jest.spyOn(w.f.storage, 'enqueue').mockRejectedValue(new OrchdError('forbidden', 'no'));
    return order(() => [PART])(ctx);
  }, OPTIONS);
  expect([(await w.finish()).state, w.ran]).toEqual(['dead', []]);
});

describe('A parent whose children do not fit in the storage', () => {
  let room: number;
  beforeEach(() => {
    room = 1;
    const enqueue = w.f.storage.enqueue.bind(w.f.storage);
    jest.spyOn(w.f.storage, 'enqueue').mockImplementation((jobs, options) => {
      if (jobs.length > room) return Promise.reject(new OrchdError('storage_full', 'no room'));
      room -= jobs.length;
      return enqueue(jobs, options);
    });
  });

  it.each([{ maxAttempts: 1 }, OPTIONS, { atMostOnce: true }])('backs off, and repeats no work with %j', async (options) => {
    const slowStep = (ctx: WorkflowContext) => ctx.step('charge', () => turns(10).then(w.work('charge')));
    await w.start((ctx) => Promise.all([slowStep(ctx), order(() => [PART])(ctx)]).then(() => null), options);
    expect([await w.skipWait(), await w.skipWait()]).toEqual([500, 1000]);
    room = 1;
    expect(await w.finish()).toMatchObject({ state: 'done', error: null, log: [expect.stringContaining('room for its children')] });
    expect(w.ran).toEqual(['charge', 'part']);
  });

  it('continues after the batches that did fit', async () => {
    room = 1001;
    await w.start(order(() => Array.from({ length: 1002 }, () => PART)));
    await until(() => w.ran.length === 1000, 'the first batch');
    room = 2;
    await w.skipWait();
    await w.f.inState(w.id, 'done');
    expect(w.ran).toHaveLength(1002);
  });

  it('can be cancelled and retried', async () => {
    await w.start(order(() => [PART]));
    await w.settled();
    await w.f.queue.cancel(w.id);
    await w.f.inState(w.id, 'cancelled');
    room = 1;
    await w.f.queue.retry(w.id);
    await w.f.inState(w.id, 'done');
    expect(w.ran).toEqual(['part']);
  });

  it('reads a stream only once with atMostOnce', async () => {
    async function* stream() {
      yield* rows(0);
    }
    await w.start(order(stream), { atMostOnce: true });
    await until(() => w.warnings(/no room/).length > 0, 'the rejection');
    await turns();
    room = 1;
    w.f.clock.advance(1000);
    await w.f.inState(w.id, 'done');
    expect(w.ran).toEqual(['read', 'part']);
  });
});

it.each([{ id: 'a' }, { dedupeKey: 'a' }, { unique: 'a' }, { debounce: { key: 'a', ms: 1 } }])(
  'makes the parent of a child with %j dead at once',
  async (identity) => {
    const { state, starts, error } = await (
      await w.start((ctx) => ctx.children('all', [{ type: 'child', ...(identity as object) }]))
    ).settled();
    expect([state, starts, error!.message]).toEqual([
      'dead',
      1,
      expect.stringContaining(`children[0].${Object.keys(identity)[0]}: cannot be used`),
    ]);
  },
);
