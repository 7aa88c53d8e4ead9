import { expect, it } from '@jest/globals';
import type { Job, WorkflowContext } from 'orchd';
import { CALLS } from '../../libs/storage/src/remote-protocol/protocol.js';
import { describeWith } from '../harness/index.js';
import { HISTORY, LAST_RELEASE } from '../harness/releases.js';
import { loadVersions, type Version } from './version.js';

type Methods = Record<string, (...args: unknown[]) => unknown>;

/** The date and the Buffer are lookalikes. */
const ROW = { id: 7, paidUntil: '2027-02-01T00:00:00.000Z', pdf: { type: 'Buffer', data: [1] }, note: 'ends with\n \t', coupon: null };
/** The test queue polls with `get`, and the other two describe the process. */
const UNCOMPARED = ['get', 'claim', 'changeRecord'];
const ignore = (): void => undefined;
const log = { debug: ignore, warn: ignore, error: ignore };

async function order(_: Job, ctx: WorkflowContext): Promise<unknown> {
  const row = await ctx.step('load', () => ROW);
  await ctx.step('größe', () => [1, 'a']);
  await ctx.step('mail', ignore);
  await ctx.step('charge', ({ attempt }) => (attempt > 1 ? 'paid' : Promise.reject(new Error('503'))), { maxAttempts: 2 });
  if ((await ctx.cursor()) === undefined) await ctx.save({ after: row.paidUntil });
  await ctx.sleep('cool-off', 60_000);
  const parcels = await ctx.children('pack', [{ type: 'parcel', payload: row, delayMs: 1000 }]).results();
  return { row, parcels, approval: await ctx.waitForSignal('approval') };
}

/** A lease is passed as the whole record that was claimed, which contains the random name of the process. */
function briefLease(_: string, value: unknown): unknown {
  const { type, epoch, owner } = Object(value) as Record<string, unknown>;
  return owner === undefined ? value : { type, epoch };
}

/** Resolves with the storage calls for the workflow and its child, on a manual clock. */
async function callsOf({ createTestQueue }: Version): Promise<string[]> {
  const queue = await createTestQueue({ log, handlers: { order, parcel: ({ payload }: Job) => payload } });
  const storage = queue.internals.storage as unknown as Methods;
  const calls: string[] = [];
  for (const name of Object.keys(CALLS).filter((each) => !UNCOMPARED.includes(each))) {
    const method = storage[name];
    storage[name] = (...args: unknown[]) => {
      const call = `${name} ${JSON.stringify(args, briefLease)}`;
      if (/"order|"parcel/.test(call)) calls.push(call);
      return method!.apply(storage, args);
    };
  }
  try {
    await queue.enqueue({ id: 'order', type: 'order' });
    await queue.runUntilSignal('order');
    await queue.signal('order', 'approval', { by: 'ada' });
    expect(await queue.runToCompletion('order')).toMatchObject({ state: 'done' });
    return [...calls];
  } finally {
    await queue.close();
  }
}

describeWith([HISTORY], 'a workflow whose values are plain JSON', () => {
  it(`makes the same storage calls as in ${LAST_RELEASE}, with the same arguments`, async () => {
    const [released, current] = await loadVersions();
    const calls = await callsOf(current);
    expect(calls.filter((call) => call.startsWith('save ')).length).toBeGreaterThanOrEqual(9);
    expect(calls).toEqual(await callsOf(released));
  });
});
