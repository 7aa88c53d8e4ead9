// The manual's advice on parents and children, when a child is late, fails or is cancelled.
import { afterEach, describe, expect, it } from '@jest/globals';
import * as orchd from 'orchd';
import { createTestQueue, type TestQueue } from 'orchd/testing';
import { Guide } from '../harness/guide.js';

const HOUR = 3_600_000;
const guide = new Guide('reference/waits.md');
const log = { debug: () => undefined, warn: () => undefined, error: () => undefined };
let queue: TestQueue;
afterEach(() => queue.close());

describe('stopping a child after a timeout', () => {
  it.each([
    ['is in time', 1000, false, ['courier']],
    ['is late', HOUR, false, ['stopped', 'post']],
    ['fails', 1000, true, ['post']],
  ])('ships once if the child %s, also after a bulk retry', async (_, takesMs, isDown, expected) => {
    const calls: string[] = [];
    const section = guide.section('Stopping a child after a timeout');
    const { handlers } = await section.block<{ handlers: [] }>(0, { orchd }, { shipByPost: () => calls.push('post') });
    const book = orchd.defineJob('courier.book').handler(
      async (_job, ctx) => {
        await ctx.sleep('queueing', takesMs);
        if (isDown) throw new orchd.DiscardJob('no courier');
        await ctx.step('book', () => calls.push('courier'));
      },
      { onCancel: (_job, ctx) => ctx.sleep('stopping', 1000).then(() => calls.push('stopped')) },
    );
    queue = await createTestQueue({ handlers: [...handlers, book], log });
    const { id } = await queue.enqueue({ type: 'order.ship', payload: '7' });
    await queue.advance(62_000);
    expect(await queue.get(id)).toMatchObject({ state: 'done' });
    isDown = false;
    await queue.bulk('retry', { queue: 'default' });
    await queue.drain({ delayed: true });
    expect(calls).toEqual(expected);
  });

  it('does not fall back if an operator deletes the middle job, whose child continues', async () => {
    const calls: string[] = [];
    const section = guide.section('Stopping a child after a timeout');
    const { handlers } = await section.block<{ handlers: [] }>(0, { orchd }, { shipByPost: () => calls.push('post') });
    const book = orchd.defineJob('courier.book').handler((_job, ctx) => ctx.sleep('queueing', 1000).then(() => calls.push('courier')));
    queue = await createTestQueue({ handlers: [...handlers, book], log });
    await queue.enqueue({ type: 'order.ship', payload: '7', maxAttempts: 1 });
    await queue.drain();
    await queue.delete(queue.enqueued('courier.try')[0]!.id);
    expect(await queue.drain({ delayed: true })).toMatchObject({ dead: 1 });
    expect(calls).toEqual(['courier']);
  });
});

it.each([
  ['was enqueued with its children', { children: [{ type: 'parcel' }] }],
  ['shares a group with its child', { group: { key: 'ada', limit: 1 } }],
])('cancelling a parent that %s stops the child', async (_, request) => {
  const option = guide.section('Following and cancelling').quote(/`queue\.cancel\(id, \{ (\w+): true/);
  const options = { cancelOnFailure: true, onCancel: () => undefined };
  const order = orchd.defineJob('order').handler(({ group }, ctx) => ctx.children('ship', [{ type: 'parcel', group }]).results(), options);
  const parcel = orchd.defineJob('parcel').handler((_job, ctx) => ctx.sleep('packing', HOUR), options);
  queue = await createTestQueue({ handlers: [order, parcel], log });
  const { id } = await queue.enqueue({ type: 'order', ...request });
  await queue.drain();
  await queue.cancel(id, { [option]: true });
  expect(await queue.drain({ delayed: true })).toMatchObject({ cancelled: 2, done: 0 });
});

it('a race of a signal and children is won by the children', async () => {
  const race = orchd
    .defineJob('race')
    .handler((_job, ctx) => Promise.race([ctx.waitForSignal('go'), ctx.children('all', [{ type: 'quick' }]).results()]));
  queue = await createTestQueue({ handlers: [race, orchd.defineJob('quick').handler(() => null)], log });
  const { id } = await queue.enqueue({ type: 'race' });
  await queue.advance(HOUR);
  expect(await queue.get(id)).toMatchObject({ state: 'done', result: [null] });
});
