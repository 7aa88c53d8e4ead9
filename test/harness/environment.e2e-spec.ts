import { expect, it } from '@jest/globals';
import { setTimeout } from 'node:timers/promises';

it.concurrent('lets a test finish while a concurrent test is running', () => Promise.resolve());

it.concurrent('lets a test import a module after a concurrent test has finished', async () => {
  await setTimeout(200);
  expect(await import('./eventually.js')).toHaveProperty('eventually');
});
