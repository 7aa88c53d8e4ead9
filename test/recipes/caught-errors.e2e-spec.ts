import { expect, it } from '@jest/globals';
import { createTestQueue } from 'orchd/testing';
import { Guide } from '../harness/guide.js';

it('a value that a step reads from an error survives a replay', async () => {
  const insertUsers = () => Promise.reject(new Error("Duplicate entry 'ann@example.com' for key 'users.email'"));
  const page = new Guide('reference/handlers.md').section('Reading a value from an error');
  const { signUp } = await page.block<{ signUp: () => unknown }>(0, {}, { insertUsers });
  const queue = await createTestQueue({ handlers: { signUp } });
  const { id } = await queue.enqueue({ type: 'signUp' });
  await queue.advance(120_000);
  expect(await queue.get(id)).toMatchObject({ starts: 2, result: { duplicate: 'ann@example.com' } });
  await queue.close();
});
