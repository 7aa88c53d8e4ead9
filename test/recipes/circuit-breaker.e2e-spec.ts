import { afterEach, beforeEach, expect, it } from '@jest/globals';
import * as orchd from 'orchd';
import { createTestQueue, type TestQueue } from 'orchd/testing';
import { Guide } from '../harness/guide.js';

const HOUR = 3_600_000;
const log = { debug: () => undefined, warn: () => undefined, error: () => undefined };
let queue: TestQueue;
let sent: string[];
let calls: number;
let isDown: boolean;

async function send(to: string): Promise<void> {
  calls++;
  if (isDown || to === 'poison') throw new Error('503');
  if (to.startsWith('invalid')) throw new Error('400');
  sent.push(to);
}

beforeEach(async () => {
  [sent, calls, isDown] = [[], 0, false];
  const isOutage = (error: Error) => error.message === '503';
  const { handler } = await new Guide('recipes/circuit-breaker.md').block<{ handler: never }>(0, { orchd }, { send, isOutage });
  queue = await createTestQueue({ handlers: [handler], queues: { mail: 2 }, log });
});
afterEach(() => queue.close());

const enqueue = (recipients: string[]) => queue.enqueueMany(recipients.map((to) => ({ type: 'mail.send', payload: { to } })));

it('sends every mail once after an outage that outlasts the attempts, and spares the provider meanwhile', async () => {
  isDown = true;
  const recipients = Array.from({ length: 200 }, (_, i) => `user-${i}`);
  await enqueue(recipients);
  await queue.advance(2 * HOUR);
  expect((await queue.counts('mail')).dead).toBe(0);
  expect(calls).toBeLessThan(600);
  isDown = false;
  expect(await queue.drain({ delayed: true })).toMatchObject({ done: 200, dead: 0 });
  expect(sent.toSorted()).toEqual(recipients.toSorted());
});

it('does not open for one job that keeps failing, or for errors that are no outage', async () => {
  await enqueue(['poison', ...Array.from({ length: 10 }, (_, i) => `invalid-${i}`)]);
  expect(await queue.drain({ delayed: true })).toMatchObject({ dead: 11 });
});

it("leaves an operator's pause in place", async () => {
  isDown = true;
  await enqueue(Array.from('abcdefgh'));
  await queue.advance(1000);
  await queue.pause('mail');
  isDown = false;
  await queue.advance(HOUR);
  expect(sent).toEqual([]);
});
