import { AsyncResource } from 'node:async_hooks';
import { once } from 'node:events';
import { afterEach, beforeEach, describe, expect, it } from '@jest/globals';
import type { WorkflowContext } from '../../handler/durable-context.js';
import { turns, until } from '../../worker-pool/pool.fixture.js';
import { latch, Workflow } from '../workflow.fixture.js';

type Program = (ctx: WorkflowContext, charge: () => Promise<void>) => unknown;

const read = ({ signal }: { signal: AbortSignal }) => signal.aborted;
const readInCallback = AsyncResource.bind(read);
let w: Workflow;

beforeEach(async () => {
  w = await Workflow.create();
});
afterEach(() => w.f.close());

/** Cancels the job during its charge, lets the charge finish, and retries the job. */
async function countCharges(program: Program): Promise<number> {
  const paid = latch();
  await w.start((ctx) =>
    program(ctx, () => {
      w.ran.push('charge');
      return paid.promise;
    }),
  );
  await until(() => w.ran.length > 0, 'the charge');
  await turns(20);
  await w.f.queue.cancel(w.id);
  await turns(20);
  paid.open();
  expect(await w.finish()).toMatchObject({ state: 'cancelled' });
  await w.f.queue.retry(w.id);
  expect(await w.finish()).toMatchObject({ state: 'done' });
  return w.ran.length;
}

describe('a step that returns after a cancellation', () => {
  it.each<[string, Program]>([
    ['a parallel step has read its own signal', (ctx, charge) => Promise.all([ctx.step('a', charge), ctx.step('b', read)])],
    ["a parallel step has read the job's signal", (ctx, charge) => Promise.all([ctx.step('a', charge), ctx.step('b', () => read(ctx))])],
    [
      'a parallel step has read its signal in a callback',
      (ctx, charge) => Promise.all([ctx.step('a', charge), ctx.step('b', readInCallback)]),
    ],
    [
      'its sibling in an outer step has read a signal',
      (ctx, charge) => ctx.step('outer', () => Promise.all([ctx.step('a', charge), ctx.step('b', read)])),
    ],
    [
      'a parallel step has thrown because of its signal',
      (ctx, charge) =>
        Promise.all([ctx.step('a', charge), ctx.step('b', async ({ signal }) => ctx.epoch > 1 || once(signal, 'never', { signal }))]),
    ],
    ['the handler has read its signal earlier', (ctx, charge) => read(ctx) || ctx.step('a', charge)],
  ])('is saved if %s', async (_, program) => {
    expect(await countCharges(program)).toBe(1);
  });

  it.each<[string, Program]>([
    ['it has read its own signal', (ctx, charge) => ctx.step('a', (step) => charge().then(() => read(step)))],
    ["it has read the job's signal", (ctx, charge) => ctx.step('a', () => charge().then(() => read(ctx)))],
    ['a step inside it has read a signal', (ctx, charge) => ctx.step('a', () => ctx.step('b', read).then(charge))],
    [
      'it has read the signal of its outer step',
      (ctx, charge) => ctx.step('outer', (outer) => ctx.step('a', () => charge().then(() => read(outer)))),
    ],
    ['a callback outside any step has read a signal', (ctx, charge) => ctx.step('a', () => charge().then(() => readInCallback(ctx)))],
  ])('runs again if %s', async (_, program) => {
    expect(await countCharges(program)).toBe(2);
  });

  it("runs again if it has read a signal in the async context of another job's step", async () => {
    const finished = latch();
    const borrowed = new Promise<typeof read>((resolve) => {
      w.f.registry.register('other', (_, ctx) =>
        ctx.step('lend', () => {
          resolve(AsyncResource.bind(read));
          return finished.promise;
        }),
      );
    });
    await w.f.enqueue('other');
    const readThere = await borrowed;
    expect(await countCharges((ctx, charge) => ctx.step('a', () => charge().then(() => readThere(ctx))))).toBe(2);
    finished.open();
  });
});
