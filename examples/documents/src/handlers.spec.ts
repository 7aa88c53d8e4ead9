import { afterEach, beforeEach, expect, it, jest } from '@jest/globals';
import { createTestQueue, type TestQueue } from 'orchd/testing';
import { jobOptions, type Services } from './handlers.ts';
import { approval, review } from './jobs.ts';

const callModel = jest.fn<Services['callModel']>();
const publish = jest.fn<Services['publish']>();
const summarize: Services['callModel'] = (_customer, text) => Promise.resolve(new Response(text.toUpperCase()));
// Some tests cause failures on purpose, so the warnings about them are not printed.
const log = { debug: jest.fn(), warn: jest.fn(), error: console.error };
let queue: TestQueue;

beforeEach(async () => {
  callModel.mockReset().mockImplementation(summarize);
  publish.mockReset();
  queue = await createTestQueue({ ...jobOptions({ callModel, publish }), log });
});
afterEach(() => queue.close());

async function submit(customer: string, pages: string[]): Promise<string> {
  const { id } = await queue.enqueue(review.request({ customer, pages }));
  await queue.drain();
  return id;
}

it('publishes the summaries after the approval', async () => {
  const id = await submit('acme', ['one', 'two']);
  expect(publish).not.toHaveBeenCalled();
  await queue.signal(id, approval, { by: 'ada' });
  expect(await queue.runToCompletion(id)).toMatchObject({ result: 'published' });
  expect(publish.mock.calls).toEqual([[['ONE', 'TWO'], 'ada', expect.any(AbortSignal)]]);
});

it('keeps waiting after an approval without a name', async () => {
  const id = await submit('acme', ['one']);
  await queue.signal(id, 'approval'); // This is what the dashboard sends if its form is left empty.
  await queue.drain();
  expect(await queue.get(id)).toMatchObject({ waitsFor: 'signal' });
  await queue.signal(id, approval, { by: 'ada' });
  expect(await queue.runToCompletion(id)).toMatchObject({ result: 'published' });
});

it('tries to publish eight times, and continues with that step when the dead job is retried', async () => {
  publish.mockImplementation(() => Promise.reject(new Error('the site is down')));
  const id = await submit('acme', ['one']);
  await queue.signal(id, approval, { by: 'ada' });
  const dead = await queue.runToCompletion(id);
  expect(dead).toMatchObject({ state: 'dead', error: { message: expect.stringContaining("step 'publish' failed after 8 attempts") } });
  expect(publish).toHaveBeenCalledTimes(8);

  publish.mockReset();
  await queue.retry(id);
  expect(await queue.runToCompletion(id)).toMatchObject({ result: 'published' });
  expect(callModel).toHaveBeenCalledTimes(1);
});

it('expires after a day without an approval', async () => {
  const id = await submit('acme', ['one']);
  await queue.advance(86_400_000);
  expect(await queue.get(id)).toMatchObject({ result: 'expired' });
  expect(publish).not.toHaveBeenCalled();
});

it('reads 30 pages at once, and then three per second', async () => {
  await submit('acme', new Array<string>(50).fill('page'));
  expect(callModel).toHaveBeenCalledTimes(30);
  await queue.advance(5100);
  expect(callModel).toHaveBeenCalledTimes(45);
});

it('holds only the customer who got a 429, for as long as the model asks', async () => {
  callModel.mockResolvedValueOnce(new Response(null, { status: 429, headers: { 'retry-after': '60' } }));
  const held = await submit('trial', ['one']);
  expect(await queue.get(await submit('acme', ['one']))).toMatchObject({ waitsFor: 'signal' });
  await queue.advance(59_000);
  expect(await queue.get(held)).toMatchObject({ waitsFor: 'children' });
  await queue.advance(1000);
  expect(await queue.get(held)).toMatchObject({ waitsFor: 'signal' });
});

it('retries a page after an error of the model', async () => {
  callModel.mockResolvedValueOnce(new Response('overloaded', { status: 500 }));
  const id = await submit('acme', ['one']);
  await queue.signal(id, approval, { by: 'ada' });
  await queue.runToCompletion(id);
  expect(publish).toHaveBeenCalledWith(['ONE'], 'ada', expect.any(AbortSignal));
});
