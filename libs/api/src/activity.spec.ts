import { expect, it } from '@jest/globals';
import { Activity } from './activity.js';

const MINUTE = 60_000;

it('reports the last sixty minutes, with the current one last', () => {
  let now = 1000 * MINUTE + 5;
  const activity = new Activity(() => now);
  activity.ended('mail', 'done');
  now += 59 * MINUTE;
  activity.ended('mail', 'died');
  activity.waited('mail', 70);
  activity.waited('mail', 30);
  const { from, done, died, longest_wait_ms: waits } = activity.lastHour();
  expect([from, done.length, done[0], died[59], waits[59]]).toEqual([1000 * MINUTE, 60, 1, 1, 70]);
  now += MINUTE;
  expect(activity.lastHour().done).toEqual(new Array(60).fill(0));
  expect(activity.lastHour().died[58]).toBe(1);
});

it('starts over when the clock is set back', () => {
  let now = 1000 * MINUTE;
  const activity = new Activity(() => now);
  activity.ended('mail', 'done');
  now -= 90 * MINUTE;
  activity.ended('mail', 'died');
  expect(activity.lastHour()).toMatchObject({ from: 851 * MINUTE });
  expect(activity.lastHour().died[59]).toBe(1);
  expect(activity.lastHour().done).toEqual(new Array(60).fill(0));
});

it('reports one queue, or all queues combined', () => {
  const activity = new Activity(() => 1000 * MINUTE);
  for (const queue of ['mail', 'mail', 'bills']) activity.ended(queue, 'done');
  expect(['mail', 'bills', 'other', undefined].map((queue) => activity.lastHour(queue).done[59])).toEqual([2, 1, 0, 3]);
});
