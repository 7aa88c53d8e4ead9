import { jest } from '@jest/globals';
import { OrchdError } from '@orchd/storage/core';
import type { ChildOutcome } from '../../handler/durable-context.js';
import { until } from '../pool.fixture.js';
import { SandboxFixture } from '../sandbox/sandbox.fixture.js';
import { Workflow } from '../../workflow/workflow.fixture.js';

let w: Workflow;
let seen: ChildOutcome[];
beforeEach(async () => {
  w = await Workflow.create();
  seen = [];
});
afterEach(() => w.f.close());

const CANCELLED = { id: 'parcel', state: 'cancelled', result: null, error: null };
const SHIPPED = { ...CANCELLED, cleanUpResult: 'shipped' };

/** Cancels the child of a parent that reads its outcome after the signal `read`, and replays that after the signal `replay`. */
async function cancelChild(value: unknown, otherSignals = 0): Promise<void> {
  w.f.registry.register('child', (_, ctx) => ctx.waitForSignal('packed'), { onCancel: () => value });
  await w.start(
    async (ctx) => {
      await ctx.waitForSignal('read');
      for await (const outcome of ctx.outcomes()) seen.push(outcome);
      await ctx.waitForSignal('replay');
    },
    { steps: {} },
    { children: [{ type: 'child', id: 'parcel' }] },
  );
  for (let i = 0; i < otherSignals; i++) await w.f.queue.signal(w.id, 'other');
  await until(async () => (await w.f.record('parcel')).waitsFor === 'signal', 'the wait');
  await w.f.queue.cancel('parcel');
  await until(async () => (await w.f.record('parcel')).cleanUp === 'done', 'the clean-up');
}

async function resume(signal: string): Promise<ChildOutcome | undefined> {
  seen = [];
  await w.f.queue.signal(w.id, signal);
  await w.settled();
  return seen[0];
}

it.each([{ shipped: true }, false, ''])('gives %j to a parent that reads it only after the child was deleted', async (cleanUpResult) => {
  await cancelChild(cleanUpResult);
  await w.f.queue.delete('parcel');
  for (const signal of ['read', 'replay']) expect(await resume(signal)).toEqual({ ...CANCELLED, cleanUpResult });
  expect(JSON.stringify(await w.f.queue.timeline(w.id))).not.toContain('orchd:');
});

it.each([
  ['shipped', SHIPPED],
  [undefined, CANCELLED],
])('leaves room for other signals, and keeps %j once the parent has read it', async (value, outcome) => {
  await cancelChild(value, 500);
  expect(await w.f.storage.signals(w.id, { name: 'orchd:cleanup-result' })).toEqual([]);
  expect(await resume('read')).toEqual(outcome);
  await w.f.queue.delete('parcel');
  expect(await resume('replay')).toEqual(outcome);
});

it('reports a result that was deleted before it could be copied', async () => {
  await cancelChild('shipped', 500);
  await w.f.queue.delete('parcel');
  for (const signal of ['read', 'replay']) expect(await resume(signal)).toEqual({ ...CANCELLED, omitted: true });
});

it('reads the result from the child if the service rejects the signal', async () => {
  jest.spyOn(w.f.storage, 'signal').mockRejectedValueOnce(new OrchdError('forbidden', 'no'));
  await cancelChild('shipped');
  expect(await resume('read')).toEqual(SHIPPED);
});

it.each([
  ['NaN', NaN],
  ['exceeds 65536 bytes', 'é'.repeat(40_000)],
])('finishes a clean-up whose result cannot be stored (%s)', async (reason, value) => {
  await cancelChild(value);
  expect(await resume('read')).toEqual(CANCELLED);
  expect(w.warnings(/onCancel returned/)).toEqual([expect.stringContaining(reason)]);
});

it.each(['thread', 'process'] as const)('passes the result on in a %s', async (runIn) => {
  const f = await SandboxFixture.create({}, runIn);
  try {
    const source = `export const options = { onCancel: () => 'shipped' };
      export async function handle(job, ctx) {
        if (job.parent) await ctx.waitForSignal('packed');
        for await (const outcome of ctx.outcomes()) return outcome;
      }`;
    f.handler('main', source);
    const { id } = await f.queue.enqueue({ type: 'main', children: [{ type: 'main', id: 'parcel' }] });
    await f.inState('parcel', 'delayed');
    await f.queue.cancel('parcel');
    await f.inState(id, 'done');
    expect((await f.queue.get(id))!.result).toEqual(SHIPPED);
    expect(f.logged.join()).not.toContain('onCancel');
  } finally {
    await f.close();
  }
});
