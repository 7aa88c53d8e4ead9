import { afterEach, beforeEach, expect, it } from '@jest/globals';
import * as orchd from 'orchd';
import { createTestQueue, type TestQueue } from 'orchd/testing';
import { z } from 'zod';
import { Guide } from '../harness/guide.js';

const guide = new Guide('guides/groups.md');
const log = { debug: () => undefined, warn: () => undefined, error: () => undefined };
let queue: TestQueue;
let open: Set<string>;
let peak: number;

beforeEach(async () => {
  [open, peak] = [new Set(), 0];
  let tasks = 0;
  const failed = new Set<string>();
  const provider = {
    async submit(): Promise<string> {
      peak = Math.max(peak, open.add(`task-${++tasks}`).size);
      return `task-${tasks}`;
    },
    // The first download of each task fails, so every job also has a backoff.
    async download(task: string): Promise<void> {
      if (failed.size < failed.add(task).size) throw new Error('503');
      open.delete(task);
    },
  };
  const { handler } = await guide
    .section('Limiting the workflows in progress')
    .block<{ handler: never }>(0, { orchd, zod: { z } }, { provider });
  queue = await createTestQueue({ handlers: [handler], log });
  await queue.enqueueMany(Array.from({ length: 40 }, () => ({ type: 'video.render', payload: { customer: 'acme' } })));
});
afterEach(() => queue.close());

it('opens at most three tasks at the provider, through sleeps and failed attempts', async () => {
  expect(await queue.drain({ delayed: true })).toMatchObject({ done: 40 });
  expect([peak, open.size]).toEqual([3, 0]);
});

it('applies a larger plan to the jobs that already wait, until the override is removed', async () => {
  const section = guide.section("Changing a tenant's limit or rate");
  await queue.drain();
  await section.block(0, {}, { queue });
  await queue.drain();
  expect(open.size).toBe(10);
  await section.block(1, {}, { queue });
  await queue.advance(30 * 60_000);
  expect(open.size).toBe(3);
});
